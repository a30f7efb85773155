/**
 * Writes copies in batches, down to single records where the store refuses some: a bad record keeps no other from being copied.
 */
import { codeOf, type ErrorCode } from '#base'
import type { codecError } from '#codec'
import type { State, stateError, WriteTx } from '#state'
import { storeError } from '#store'
import { federationError } from '../errors.ts'
import type { Copied, Round } from './replication.ts'

/** Codes of errors that concern one record, and not the store. */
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

/** Changes in each transaction where larger ones do not get through, because other servers write all the time. */
const FEW = 16

/** One record that is written or deleted. */
export interface CopyChange {
  /** As the primary has it, or, where it is deleted, as it was here. */
  readonly record: Copied
  readonly write: (tx: WriteTx) => void
}

/** Makes a change of each record. */
export function changes<T extends Copied>(
  records: readonly T[],
  write: (tx: WriteTx, record: T) => void,
): CopyChange[] {
  return records.map((record) => ({ record, write: (tx) => write(tx, record) }))
}

/**
 * Makes changes in their order, so many in each transaction.
 *
 * @throws REPLICATED_ELSEWHERE where another server has begun to copy since the round began; PRIMARY_REPLACED where another
 *   primary has been noticed since; the reason of an aborted round, errors of the store itself. Records that it refuses go to
 *   `round.onUnreadable`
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

/** While another primary waits for a decision, new tokens link to this datacenter's own policies, which a late round would delete. */
function requireNoOtherPrimary(tx: WriteTx): void {
  const followed = tx.followedPrimary()
  if (!followed?.Offered) return
  const { Datacenter: datacenter, ClusterID, Offered: found } = followed
  throw federationError('PRIMARY_REPLACED', { datacenter, known: ClusterID === found ? '' : ClusterID, found })
}
