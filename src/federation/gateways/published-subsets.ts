/**
 * Selects the subsets that a datacenter publishes in its federation state as known to its mesh gateways. Callers in
 * other datacenters wait for them (proxy-watch/new-subsets.ts).
 */

import { intentionNamespace } from '#base'
import type { FederationState, ServiceResolver } from '#codec'
import { configEntrySourceForReads } from '#endpoints'
import { publishedSubsetName } from '#mesh'
import type { ReadTx } from '#state'

/**
 * The time that the gateways get to apply a new subset before it is published. It outlasts a leader election, during
 * which a gateway's server can lag behind the leader.
 */
export const SUBSET_SETTLE_MS = 10_000
/** Size limit of the list. Above it, no list is published, and callers wait for a fixed time. */
const MAX_SUBSET_BYTES = 32 * 1024

const subsetsOf = ({ Name, Subsets }: ServiceResolver): readonly string[] =>
  Object.keys(Subsets ?? {}).map((subset) => publishedSubsetName(Name, subset))

/** Lists the federation's subsets, and the local ones that fit. The namespaces with the most are left out first. */
function subsetsToPublish(tx: ReadTx): string[] {
  const shared = new Set(tx.federationEntries.ofKind('service-resolver').flatMap(subsetsOf))
  const applied = configEntrySourceForReads(tx).all('service-resolver')
  const names = applied.flatMap(subsetsOf).filter((name) => shared.has(name))
  const local = Array.from(Map.groupBy(applied, ({ Name }) => intentionNamespace(Name)).values(), (resolvers) =>
    resolvers.flatMap(subsetsOf).filter((name) => !shared.has(name)),
  )
  const sizeOf = (list: readonly string[]) => list.reduce((sum, name) => sum + name.length + 1, 0)
  let bytes = sizeOf(names)
  for (const own of local.sort((a, b) => sizeOf(a) - sizeOf(b))) {
    bytes += sizeOf(own)
    if (bytes <= MAX_SUBSET_BYTES) names.push(...own)
  }
  return names
}

/** Tracks when each subset arrived in this datacenter. */
export class PublishedSubsets {
  #readyAtMs: ReadonlyMap<string, number> | undefined

  /** Returns the routes to publish, and the time at which the next subset becomes ready; Infinity if none is waiting. */
  read(
    tx: ReadTx,
    datacenter: string,
    nowMs: number,
  ): { readonly routes: FederationState['GatewayRoutes']; readonly nextMs: number } {
    const names = subsetsToPublish(tx)
    if (names.join().length > MAX_SUBSET_BYTES) return { routes: null, nextMs: Number.POSITIVE_INFINITY }
    // A new leader starts from what its predecessor published.
    const known =
      this.#readyAtMs ??
      new Map(tx.federationStates.get(datacenter)?.GatewayRoutes?.Subsets?.map((name) => [name, nowMs]))
    const all = names.sort().map((name) => [name, known.get(name) ?? nowMs + SUBSET_SETTLE_MS] as const)
    this.#readyAtMs = new Map(all)
    return {
      routes: { Subsets: all.flatMap(([name, atMs]) => (atMs <= nowMs ? [name] : [])) },
      nextMs: Math.min(...all.flatMap(([, atMs]) => (atMs > nowMs ? [atMs] : []))),
    }
  }
}
