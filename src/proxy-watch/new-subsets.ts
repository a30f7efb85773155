/**
 * Decides how long proxies keep an upstream's previous discovery chain, so that they send no SNI of a new subset to
 * another datacenter's gateways before those know it. retained-subsets.ts covers the removal of a subset.
 */
import type { CompiledDiscoveryChain, DiscoveryTarget } from '#codec'
import { publishedSubsetName, routeToTarget } from '#mesh'
import type { ReadTx } from '#state'

/** The longest wait for a datacenter to publish a subset. An unreachable datacenter must not block changes for good. */
export const MAX_SUBSET_WAIT_MS = 30_000
/** The time allowed for replication to a datacenter whose subsets are not published, such as a Consul datacenter. */
export const UNPUBLISHED_SUBSET_WAIT_MS = 3_000

const remoteSubsets = ({ Targets }: CompiledDiscoveryChain, here: string): DiscoveryTarget[] =>
  Object.values(Targets ?? {}).flatMap((target) =>
    target?.ServiceSubset && routeToTarget(target, here).mode !== 'none' ? [target] : [],
  )

/** Returns how long to keep `previous`, counted from when it became outdated; 0 if `next` can be used now. */
export function newSubsetWaitMs(
  tx: ReadTx,
  here: string,
  previous: CompiledDiscoveryChain,
  next: CompiledDiscoveryChain,
): number {
  // The destination changes its protocol without delay.
  if (previous.Protocol !== next.Protocol) return 0
  const inUse = new Set(remoteSubsets(previous, here).map(({ ID }) => ID))
  const waits = remoteSubsets(next, here).map(({ ID, Datacenter, Service, ServiceSubset }) => {
    if (inUse.has(ID)) return 0
    const { MeshGateways, GatewayRoutes } = tx.federationStates.get(Datacenter) ?? {}
    if (!MeshGateways?.length) return 0
    if (!GatewayRoutes) return UNPUBLISHED_SUBSET_WAIT_MS
    return GatewayRoutes.Subsets?.includes(publishedSubsetName(Service, ServiceSubset)) ? 0 : MAX_SUBSET_WAIT_MS
  })
  return Math.max(0, ...waits)
}
