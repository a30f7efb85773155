/**
 * Polls until a condition holds, and reports the last failure on timeout.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { errorMessageOf } from '#base'

const POLL_MS = 25
/** Generous, because a busy machine may need most of it. */
const DEFAULT_TIMEOUT_MS = 60_000

/**
 * Calls `attempt` until it neither throws nor returns `false`.
 *
 * @param what - completes the sentence "wait until …"
 * @returns elapsed milliseconds
 */
export async function eventually(
  what: string,
  attempt: () => unknown,
  { timeoutMs = DEFAULT_TIMEOUT_MS, pollMs = POLL_MS } = {},
): Promise<number> {
  const startedMs = performance.now()
  for (;;) {
    try {
      if ((await attempt()) === false) throw new Error('the condition is false')
      return performance.now() - startedMs
    } catch (error) {
      if (performance.now() - startedMs > timeoutMs) {
        throw new Error(`wait until ${what}: timed out after ${timeoutMs / 1000} s: ${errorMessageOf(error)}`, {
          cause: error,
        })
      }
    }
    await delay(pollMs)
  }
}

/** Formats a duration as seconds with two decimals, for test output. */
export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(2)} s`
}
