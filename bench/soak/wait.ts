/**
 * Waiting in a benchmark that may share its machine with others.
 */
import { MINUTE_MS } from '#base'
import { eventually } from '../../test/support/eventually.ts'

/** Like eventually(), but polls less often and for longer. */
export const until = (what: string, attempt: () => unknown): Promise<number> =>
  eventually(what, attempt, { timeoutMs: 5 * MINUTE_MS, pollMs: 200 })

/** Returns the result of the first attempt that does not throw. */
export async function retried<T>(what: string, attempt: () => T | Promise<T>): Promise<T> {
  let result!: T
  await until(what, async () => {
    result = await attempt()
  })
  return result
}
