/**
 * In the primary, deletes the federation states of decommissioned datacenters.
 *
 * A datacenter counts as decommissioned once it has left the WAN pool, or once gossip has reaped its servers after a
 * long failure. If a datacenter has not been seen since this server became leader, the datacenter's federation state is
 * retained for ABSENT_DATACENTER_RETENTION_MS, because the gateway addresses in that state are the only way to reach the
 * datacenter.
 */
import { type Clock, errorMessageOf, HOUR_MS, type Logger } from '#base'
import type { FederationState } from '#codec'
import type { State } from '#state'

/** How often the WAN pool is polled. */
export const WAN_POOL_POLL_INTERVAL_MS = 60_000
/** Number of polls between cleanup rounds. */
const POLLS_PER_CLEANUP = 60
/**
 * A datacenter that has not been in the WAN pool for this long counts as decommissioned. Gossip reaps failed members
 * after the same time.
 */
export const ABSENT_DATACENTER_RETENTION_MS = 72 * HOUR_MS

export interface DatacenterReaperDependencies {
  readonly state: State
  /** The datacenters in the WAN pool, including this one. */
  readonly datacenters: () => readonly string[]
  readonly remove: (entry: FederationState) => Promise<void>
  readonly clock: Clock
  readonly log: Logger
}

/**
 * Starts the cleanup; runs on the primary's leader.
 * @returns a function that stops it
 */
export function startDatacenterReaper({
  state,
  datacenters,
  remove,
  clock,
  log,
}: DatacenterReaperDependencies): () => void {
  const seen = new Set<string>()
  const sinceMs = clock.nowMs()
  let polls = 0
  const forget = async (known: ReadonlySet<string>) => {
    const isOver = clock.nowMs() - sinceMs >= ABSENT_DATACENTER_RETENTION_MS
    for (const entry of state.read((tx) => tx.federationStates.all()).value) {
      const { Datacenter: datacenter } = entry
      if (known.has(datacenter) || !(isOver || seen.has(datacenter))) continue
      try {
        await remove(entry)
        log.info('deleted the federation state of a departed datacenter', { datacenter })
      } catch (error) {
        const facts = { datacenter, error: errorMessageOf(error) }
        log.warn('failed to delete the federation state of a departed datacenter', facts)
      }
    }
  }
  const timer = clock.every(WAN_POOL_POLL_INTERVAL_MS, () => {
    const known = new Set(datacenters())
    for (const datacenter of known) seen.add(datacenter)
    if (++polls % POLLS_PER_CLEANUP === 0) void forget(known)
  })
  return () => timer.cancel()
}
