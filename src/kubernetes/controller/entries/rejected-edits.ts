/**
 * Handles an edit that the servers reject. The stored entry keeps serving, but must not keep admitting a caller that the
 * edit was meant to shut out.
 */
import { errorMessageOf } from '#base'
import { clientError } from '#client'
import type { ConfigEntry } from '#codec'
import { narrowedStoredIntentions } from '#mesh'

/**
 * Writes an entry over the stored one.
 *
 * @param narrows - whether to apply the restrictions of intentions that are rejected
 * @throws the error of `write`, which then also says what remains in effect
 */
export async function writeOrKeepLastGood(
  entry: ConfigEntry,
  stored: ConfigEntry | undefined,
  narrows: boolean,
  write: (entry: ConfigEntry) => Promise<unknown>,
): Promise<void> {
  try {
    await write(entry)
  } catch (error) {
    const isRejected = clientError.is(error, 'API_STATUS') && error.facts['statusCode'] !== 403
    if (stored === undefined || !isRejected) throw error
    const kept = `${errorMessageOf(error)}; the last accepted version stays in effect`
    if (!narrows || stored.Kind !== 'service-intentions' || entry.Kind !== stored.Kind)
      throw new Error(kept, { cause: error })
    const stricter = narrowedStoredIntentions(stored, entry)
    const succeeds = (version: ConfigEntry) =>
      write(version).then(
        () => true,
        () => false,
      )
    // A rejection has the same status code as a transient failure, so confirm it before shutting callers out.
    if (stricter !== undefined && (await succeeds(entry))) return
    const isNarrowed = stricter === undefined || (await succeeds(stricter))
    throw new Error(isNarrowed ? `${kept}, except for the sources that this version denies or omits` : kept, {
      cause: error,
    })
  }
}
