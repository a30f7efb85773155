/**
 * The addresses of Kubernetes Services and pods that a transparent proxy routes or blocks, apart from those of its
 * upstreams. See docs/decisions/0027-mesh-addresses.md.
 */
import type { KubernetesService } from '#codec'
import { clusterIpsOf, externalDestinationsOf } from './implicit-routes.ts'
import type { PodPort } from './pods.ts'
import type { AddressPort, DeniedAddress } from './types.ts'

/** The part of the datacenter's addresses that concerns one caller. */
export interface CallerAddresses {
  /** The pods of the services that the caller may call, by service name. */
  readonly pods: ReadonlyMap<string, readonly PodPort[]>
  /** The destinations of other services that the caller's sidecar closes. Port 0 matches any port. */
  readonly denied: readonly DeniedAddress[]
  /** The addresses of the nodes, if one of these services has a node port. */
  readonly nodes?: readonly string[]
  /** The CIDRs of the datacenter's virtual IPs. Set with the option `closesVirtualIps`. */
  readonly virtualRanges?: readonly string[]
}

/** Returns the destinations at which kube-proxy would lead a connection to a Service's sidecars. */
export function guardedAddressesOf(record: KubernetesService): readonly AddressPort[] {
  const ports = (record.Ports ?? []).map(({ Port }) => Port).filter((port) => !record.ExcludedPorts?.includes(port))
  const atPorts = (Address: string) => ports.map((Port) => ({ Address, Port }))
  return [
    ...clusterIpsOf(record).flatMap((Address) =>
      record.ExcludedPorts?.length ? atPorts(Address) : { Address, Port: 0 },
    ),
    ...ports.flatMap((port) => externalDestinationsOf(record, port)),
  ]
}
