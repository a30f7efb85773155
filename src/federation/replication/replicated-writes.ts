/**
 * Writes replicated records in batches. A batch that the store rejects is split down to single records, so that one bad
 * record does not block the others.
 */
import { type ErrorCode, errorCodeOf } from '#base'
import type { codecError } from '#codec'
import type { State, stateError, WriteTx } from '#state'
import { storeError } from '#store'
import { federationError } from '../errors.ts'
import type { ReplicatedRecord, ReplicationRound } from './replication.ts'

/** Error codes caused by a single record rather than by the store. */
const RECORD_ERROR_CODES: ReadonlySet<string> = new Set<
  ErrorCode<typeof stateError | typeof storeError | typeof codecError>
>([
  'STATE_KEY_INVALID',
  'STORE_TRANSACTION_TOO_LARGE',
  'STORE_TRANSACTION_INVALID',
  'MSGPACK_TRUNCATED',
  'MSGPACK_TYPE',
  'MSGPACK_LIMIT',
  'TIME_TEXT',
])

/** Fallback batch size when larger transactions keep conflicting with other servers' writes. */
const CONTENDED_BATCH_SIZE = 16

/** One record to write or delete. */
export interface ReplicaChange {
  /** The record as it is in the primary or, for a deletion, as it is stored locally. */
  readonly record: ReplicatedRecord
  readonly write: (tx: WriteTx) => void
}

/** Creates one change per record. */
export function toReplicaChanges<T extends ReplicatedRecord>(
  records: readonly T[],
  write: (tx: WriteTx, record: T) => void,
): ReplicaChange[] {
  return records.map((record) => ({ record, write: (tx) => write(tx, record) }))
}

/**
 * Applies changes in order, `perCommit` per transaction. Records that the store rejects are passed to
 * `round.onUnreadable`.
 *
 * @throws REPLICATED_ELSEWHERE if another server has taken over replication since the round began; PRIMARY_REPLACED if
 *   a different primary has been detected since; the abort reason of the round; store errors
 */
export async function applyReplicaChanges(
  state: State,
  all: readonly ReplicaChange[],
  perCommit: number,
  round: ReplicationRound,
): Promise<void> {
  for (let from = 0; from < all.length; from += perCommit) {
    const some = all.slice(from, from + perCommit)
    try {
      await state.write((tx) => {
        round.signal.throwIfAborted()
        if (tx.replicationTermIndex() !== round.since) throw federationError('REPLICATED_ELSEWHERE', {})
        requireNoOtherPrimary(tx)
        for (const { write } of some) write(tx)
      })
    } catch (error) {
      const [only] = some
      const isContended = some.length > CONTENDED_BATCH_SIZE && storeError.is(error, 'STORE_CONTENDED')
      if (!isContended && !RECORD_ERROR_CODES.has(errorCodeOf(error) ?? '')) throw error
      if (some.length === 1) round.onUnreadable(only?.record, error)
      else
        await applyReplicaChanges(state, some, isContended ? CONTENDED_BATCH_SIZE : Math.ceil(some.length / 2), round)
    }
  }
}

/**
 * Rejects the write while a different primary is waiting for an operator to accept it. During that time, new tokens
 * link to this datacenter's own policies, and a replication round that is still in flight would delete those policies.
 */
function requireNoOtherPrimary(tx: WriteTx): void {
  const followed = tx.followedPrimary()
  if (!followed?.Offered) return
  const { Datacenter: datacenter, ClusterID, Offered: found } = followed
  throw federationError('PRIMARY_REPLACED', { datacenter, known: ClusterID === found ? '' : ClusterID, found })
}
