/**
 * How a secondary's CA reaches the primary's CA, and the loop that watches the primary's roots.
 */
import { type Logger, type RetryDependencies, RetryLoop, type RetryPolicy } from '#base'
import type { IndexedCARoots } from '#codec'
import { netError } from '#net'
import type { State } from '#state'

/**
 * Backoff for retrying the query for the primary's roots. The maximum is short, because a root rotation in the primary
 * must reach this datacenter soon after connectivity returns.
 */
const ROOTS_RETRY: RetryPolicy = { name: 'primary_roots', minMs: 250, maxMs: 10_000 }

/** The calls that a secondary makes to the primary datacenter's CA. */
export interface PrimaryCAClient {
  /** ConnectCA.Roots, as a blocking query until the index exceeds `minIndex`. */
  roots(minIndex: number, signal: AbortSignal): Promise<IndexedCARoots>
  /** ConnectCA.SignIntermediate. */
  signIntermediate(csr: string): Promise<string>
}

/** Watches the primary's roots from a secondary, until the signal aborts. */
export async function watchPrimaryRoots(
  primary: PrimaryCAClient,
  onRoots: (roots: IndexedCARoots) => Promise<void>,
  signal: AbortSignal,
  dependencies: RetryDependencies & { readonly state: State; readonly log: Logger },
): Promise<void> {
  const { state, log } = dependencies
  let index = 0
  const loop = new RetryLoop(ROOTS_RETRY, dependencies)
  let stopWaking = () => {}
  const attempt = async () => {
    // A new trust record shows that the primary is back. With outdated roots, the CA would use up its intermediates.
    stopWaking()
    stopWaking = state.read((tx) => tx.federationTrust()).watch.onFire(() => loop.wake())
    // After a restore, the primary's roots are fetched again and compared with the local roots immediately.
    const refetch = new AbortController()
    const cancel = state.onRestored(() => refetch.abort(new Error('the local roots were restored from a snapshot')))
    try {
      const roots = await primary.roots(index, AbortSignal.any([signal, refetch.signal]))
      // A primary whose CA is not initialized yet returns no roots.
      if (roots.ActiveRootID !== '' && !signal.aborted) await onRoots(roots)
      index = roots.Index < index || refetch.signal.aborted ? 0 : roots.Index
    } catch (error) {
      index = 0
      if (!refetch.signal.aborted) throw error
    } finally {
      cancel()
    }
    return 0
  }
  await loop.run(signal, attempt, ({ error, reason, count }) => {
    if (count > 1 || netError.is(error, 'REMOTE_DC_UNREACHABLE')) return
    log.warn('failed to read the roots of the primary datacenter, retrying', { error: reason })
  })
  stopWaking()
}
