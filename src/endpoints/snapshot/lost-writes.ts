/**
 * Estimates how far a lost store got after a snapshot. Clients remember its indexes and virtual IPs, so the store that
 * takes over must continue beyond them. The estimates grow with time, because that store may be lost and rebuilt too.
 */
import { MINUTE_MS } from '#base'
import { type ArchiveMeta, snapshotWallMs } from '#snapshot'

/**
 * Consul's agents ignore a result whose index has not grown, so a new store must start above the store that it replaces.
 * An index that follows the clock does so, unless that store averaged more writes than this per millisecond.
 */
const INDEXES_PER_MS = 10
/** No datacenter whose indexes do not follow the clock gets this far. */
const LOWEST_CLOCK_INDEX = 2 ** 40
const WRITES_PER_VIRTUAL_IP = 1_000

/** Returns the index that follows the clock. It needs more than 32 bits. */
export const clockBasedIndex = (wallMs: number): number => Math.floor(wallMs) * INDEXES_PER_MS

/**
 * Returns more writes than a datacenter makes after a snapshot: 19 million in an hour, and 93 million in a day. The
 * square root keeps small indexes within 31 bits for a year. The added minute covers a difference between clocks.
 */
export function lostWrites(meta: ArchiveMeta, wallMs: number): number {
  const ageMs = Math.max(0, wallMs - (snapshotWallMs(meta) ?? wallMs))
  return Math.ceil(10_000 * Math.sqrt(ageMs + MINUTE_MS))
}

/** Returns more virtual IPs than a datacenter allocates after a snapshot. */
export const lostVirtualIps = (meta: ArchiveMeta, wallMs: number): number =>
  Math.ceil(lostWrites(meta, wallMs) / WRITES_PER_VIRTUAL_IP)

/**
 * Returns an index above all that a snapshot's store has issued.
 *
 * @param liveIndex - the index of the store that takes over
 */
export function indexAfterLoss(meta: ArchiveMeta, liveIndex: number, wallMs: number): number {
  // An index ahead of the clock would exceed the first index of a later store.
  const followsClock = Math.max(meta.Index, liveIndex) >= LOWEST_CLOCK_INDEX
  return followsClock ? Math.max(meta.Index, clockBasedIndex(wallMs)) : meta.Index + lostWrites(meta, wallMs)
}
