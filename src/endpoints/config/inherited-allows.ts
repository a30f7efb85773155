/**
 * Makes a Service without intentions an upstream of the callers whose allows it may inherit
 * (mesh/proxy-config/port-intentions.ts). The destination's sidecar still decides each call.
 */
import { foldCase } from '#base'
import type { ReadTx } from '#state'
import { remoteKubernetesServices } from '../catalog/kubernetes-virtual-ips.ts'

type Predicate = (destination: string) => boolean

/** Extends a predicate for callable services. The records of all datacenters count, because a call may fail over. */
export function withInheritedAllows(tx: ReadTx, isCallable: Predicate): Predicate {
  const remote = tx.federationStates.all().flatMap((state) => [...remoteKubernetesServices(state).values()])
  const sharing = [...tx.kubernetesServices.all(), ...remote].filter(({ SharesIntentionsWith }) => SharesIntentionsWith)
  if (sharing.length === 0) return isCallable
  const byName = Map.groupBy(sharing, ({ Service }) => foldCase(Service))
  const inherits = (name: string) =>
    byName
      .get(foldCase(name))
      ?.some(({ SharesIntentionsWith }) => SharesIntentionsWith?.some((each) => isCallable(each))) === true &&
    !tx.configEntries.get('service-intentions', name)?.Sources?.length &&
    // An external destination captures addresses in the caller's sidecar, which another datacenter must not cause.
    !tx.configEntries.get('service-defaults', name)?.Destination
  return (destination) => isCallable(destination) || inherits(destination)
}
