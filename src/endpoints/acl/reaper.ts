/**
 * Garbage collection of expired ACL tokens. A token is rejected as soon as it expires and is deleted shortly
 * afterwards.
 *
 * The primary deletes global tokens, and replication propagates the deletion.
 */
import { isTokenExpired } from '#acl'
import { type Clock, errorMessageOf, type Logger } from '#base'
import type { State } from '#state'

const REAP_INTERVAL_MS = 5_000
/** Tokens deleted per transaction. */
const REAP_BATCH_SIZE = 48

/** Deletes expired tokens every few seconds. @returns a function that stops the reaper */
export function startExpiredTokenReaper(
  state: State,
  { clock, log }: { readonly clock: Clock; readonly log: Logger },
  { primary }: { readonly primary: boolean },
): () => void {
  const reap = async () => {
    try {
      await state.write((tx) => {
        const ended = tx.aclTokens
          .all()
          .filter((token) => (primary || token.Local) && isTokenExpired(token, clock.wallMs()))
        for (const { AccessorID } of ended.slice(0, REAP_BATCH_SIZE)) tx.deleteAclToken(AccessorID)
      })
    } catch (error) {
      log.debug('failed to delete expired tokens', { error: errorMessageOf(error) })
    }
  }
  const timer = clock.every(REAP_INTERVAL_MS, () => void reap())
  return () => timer.cancel()
}
