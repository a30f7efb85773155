/**
 * Writes replicated records in batches. A batch that the store rejects is split down to single records, so that one bad
 * record does not block the others.
 */
import { codeOf, type ErrorCode } from '#base'
import type { codecError } from '#codec'
import type { State, stateError, WriteTx } from '#state'
import { storeError } from '#store'
import { federationError } from '../errors.ts'
import type { Copied, Round } from './replication.ts'

/** Error codes caused by a single record rather than by the store. */
const OF_THE_RECORD: ReadonlySet<string> = new Set<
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
const FEW = 16

/** One record to write or delete. */
export interface CopyChange {
  /** The primary's version, or the local version for a deletion. */
  readonly record: Copied
  readonly write: (tx: WriteTx) => void
}

/** Creates one change per record. */
export function changes<T extends Copied>(
  records: readonly T[],
  write: (tx: WriteTx, record: T) => void,
): CopyChange[] {
  return records.map((record) => ({ record, write: (tx) => write(tx, record) }))
}

/**
 * Applies changes in order, `perCommit` per transaction. Records that the store rejects are passed to
 * `round.onUnreadable`.
 *
 * @throws REPLICATED_ELSEWHERE if another server has taken over replication since the round began; PRIMARY_REPLACED if
 *   a different primary has been detected since; the abort reason of the round; store errors
 */
export async function writeCopies(
  state: State,
  all: readonly CopyChange[],
  perCommit: number,
  round: Round,
): Promise<void> {
  for (let from = 0; from < all.length; from += perCommit) {
    const some = all.slice(from, from + perCommit)
    try {
      await state.write((tx) => {
        round.signal.throwIfAborted()
        if (tx.copyingSince() !== round.since) throw federationError('REPLICATED_ELSEWHERE', {})
        requireNoOtherPrimary(tx)
        for (const { write } of some) write(tx)
      })
    } catch (error) {
      const [only] = some
      const isContended = some.length > FEW && storeError.is(error, 'STORE_CONTENDED')
      if (!isContended && !OF_THE_RECORD.has(codeOf(error) ?? '')) throw error
      if (some.length === 1) round.onUnreadable(only?.record, error)
      else await writeCopies(state, some, isContended ? FEW : Math.ceil(some.length / 2), round)
    }
  }
}

/**
 * While a different primary awaits a decision, new tokens link to this datacenter's own policies, which a late round
 * would delete.
 */
function requireNoOtherPrimary(tx: WriteTx): void {
  const followed = tx.followedPrimary()
  if (!followed?.Offered) return
  const { Datacenter: datacenter, ClusterID, Offered: found } = followed
  throw federationError('PRIMARY_REPLACED', { datacenter, known: ClusterID === found ? '' : ClusterID, found })
}
