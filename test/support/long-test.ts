/**
 * Declares tests that run only in `.ci/long`. The runner counts a skipped test as failed, so they cannot use `skip`.
 */
import { type TestContext, test } from 'node:test'

/** Like `test`, but declares nothing unless HANSE_LONG is 1. */
export function longTest(name: string, run: (t: TestContext) => unknown, timeout?: number): void {
  if (process.env.HANSE_LONG === '1') test(name, { timeout }, async (t) => void (await run(t)))
}
