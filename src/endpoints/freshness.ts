/**
 * Consul's consistency modes, implemented over in-memory tables that replicate a store.
 *
 * - `consistent`: includes every write that any server acknowledged earlier. Always makes a round trip to the store.
 * - default: served from memory if memory is known to be at most two seconds old, otherwise like `consistent`. If the
 *   store does not respond, the read is served from memory anyway, and the response reports how old the data may be and
 *   that no leader is known.
 * - `stale`: served from memory at any age. If memory is older than a given `max_stale`, like `consistent`.
 *
 * With a single-process store, memory is never stale and none of this has any cost.
 */
import { type Clock, NS_PER_MS, parseDuration, sleep } from '#base'
import type { QueryMeta, RaftStats } from '#codec'
import type { State } from '#state'
import type { AclSettingsAndTokens } from './acl-settings.ts'
import { endpointError } from './errors.ts'
import type { ReadOperationArgs } from './operation.ts'
import type { OperationDependencies, StalenessReporter } from './operation-dependencies.ts'

/** Maximum staleness of a read in the default consistency mode. */
export const DEFAULT_MODE_MAX_STALENESS_MS = 2_000
/** Reads in the default consistency mode stop waiting for the store once it has been unresponsive for this long. */
export const STORE_UNRESPONSIVE_AFTER_MS = 5_000

type Mode = Pick<ReadOperationArgs, 'RequireConsistent' | 'AllowStale' | 'MaxStaleDuration'>

/** Whether the store has not responded for so long that memory may lack any number of writes. */
export function hasLostStore(freshness: StalenessReporter | undefined): boolean {
  return (freshness?.lastContactMs() ?? 0) >= STORE_UNRESPONSIVE_AFTER_MS
}

/** Returns the staleness that another server reports. */
export const reportedLastContactMs = ({ LastContact }: RaftStats): number =>
  (parseDuration(LastContact) ?? 0) / NS_PER_MS

/** Like `hasLostStore()`, for another server. */
export const reportsLostStore = (stats: RaftStats): boolean =>
  reportedLastContactMs(stats) >= STORE_UNRESPONSIVE_AFTER_MS

/**
 * Checks that a token may obtain a certificate, which outlives its revocation. Without the store, the tokens in memory
 * are a cache: `acl.down_policy` decides, unless another server is known to have newer ones.
 *
 * @throws TOKEN_NOT_FRESH
 */
export function requireTrustedTokens(
  { enabled, downPolicy }: Pick<AclSettingsAndTokens, 'enabled' | 'downPolicy'>,
  { freshness, isBehind }: Pick<OperationDependencies, 'freshness' | 'isBehind'>,
): void {
  if (enabled && hasLostStore(freshness) && (downPolicy === 'deny' || isBehind?.())) {
    throw endpointError('TOKEN_NOT_FRESH', {})
  }
}

/** Returns whether in-memory state is fresh enough for the consistency mode. */
export function satisfiesConsistencyMode(freshness: StalenessReporter | undefined, mode: Mode): boolean {
  if (mode.RequireConsistent) return false
  if (!freshness) return true
  const limitMs = mode.AllowStale
    ? mode.MaxStaleDuration > 0
      ? mode.MaxStaleDuration / NS_PER_MS
      : Number.POSITIVE_INFINITY
    : DEFAULT_MODE_MAX_STALENESS_MS
  return freshness.lastContactMs() <= limitMs
}

/**
 * Catches in-memory state up with the store, for a read that needs fresher data.
 *
 * @returns false if the store did not respond, and the read may use memory anyway
 * @throws NO_CLUSTER_LEADER if the store does not respond and the consistency mode allows no fallback
 */
export async function catchUpWithStore(
  {
    state,
    freshness,
    clock,
  }: {
    readonly state: Pick<State, 'consistent'>
    readonly freshness: StalenessReporter | undefined
    readonly clock: Clock
  },
  mode: Mode,
): Promise<boolean> {
  if (mode.RequireConsistent || mode.AllowStale) {
    await state.consistent().catch((error: unknown) => {
      throw endpointError('NO_CLUSTER_LEADER', {}, error)
    })
    return true
  }
  const waitMs = STORE_UNRESPONSIVE_AFTER_MS - (freshness?.lastContactMs() ?? 0)
  // The store watcher is already retrying. If every read sent another request to the store, those requests would only
  // pile up.
  if (waitMs <= 0) return false
  const done = new AbortController()
  const answered = state.consistent().then(
    () => true,
    () => false,
  )
  const isCaughtUp = await Promise.race([answered, sleep(clock, waitMs, done.signal).catch(() => {})])
  done.abort()
  return isCaughtUp === true
}

/** The freshness metadata of a response: known leader and last contact. */
export interface LeaderContact {
  readonly knownLeader: boolean
  /** The time since local state was last known to be current, in whole milliseconds. */
  readonly lastContactMs: number
}

export function toLeaderContact(freshness: StalenessReporter | undefined): LeaderContact {
  if (!freshness) return UP_TO_DATE_LEADER_CONTACT
  const knownLeader = freshness.knownLeader()
  const lastContactMs = Math.round(freshness.lastContactMs())
  return knownLeader && lastContactMs === 0 ? UP_TO_DATE_LEADER_CONTACT : { knownLeader, lastContactMs }
}

/**
 * The freshness metadata of a server that is fully up to date. Cached results always contain these values. The object
 * is a singleton, so that it can be compared by identity.
 */
export const UP_TO_DATE_LEADER_CONTACT: LeaderContact = { knownLeader: true, lastContactMs: 0 }

/** Adds freshness metadata to a reply. */
export function withLeaderContact<R extends QueryMeta>(reply: R, contact: LeaderContact): R {
  if (contact === UP_TO_DATE_LEADER_CONTACT) return reply
  return { ...reply, KnownLeader: contact.knownLeader, LastContact: contact.lastContactMs * NS_PER_MS }
}
