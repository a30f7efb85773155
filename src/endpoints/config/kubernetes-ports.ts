/**
 * Reads the ports of the federation's Kubernetes Services, whose protocols make routers and L7 intentions valid.
 */
import { foldCase } from '#base'
import type { KubernetesService } from '#codec'
import type { ConfigEntrySource } from '#mesh'
import type { ReadTx } from '#state'
import { remoteKubernetesServices } from '../catalog/kubernetes-virtual-ips.ts'

const hasPortNames = ({ Ports }: KubernetesService) => Ports?.some(({ PortName }) => PortName !== '')

/** Reads nothing until it is asked. Lists whole tables, because a write may have only few preconditions. */
export function kubernetesPortsIn(tx: ReadTx): NonNullable<ConfigEntrySource['kubernetes']> {
  let known: ReadonlyMap<string, readonly KubernetesService[]> | undefined
  const records = () => {
    known ??= Map.groupBy(
      [
        ...tx.kubernetesServices.all(),
        ...tx.federationStates.all().flatMap((state) => [...remoteKubernetesServices(state).values()]),
      ],
      ({ Service }) => foldCase(Service),
    )
    return known
  }
  return {
    portsOf: (service) => (records().get(foldCase(service)) ?? []).flatMap(({ Ports }) => Ports ?? []),
    readsPortNames: () => [...records().values()].some((each) => each.some(hasPortNames)),
  }
}
