/**
 * Switch for tests that have a short default form and a long form (`HANSE_LONG=1`).
 */

import { env } from 'node:process'
import { type TestContext, test } from 'node:test'

export const LONG = env['HANSE_LONG'] === '1'

/** Picks the iteration count for the short or long form. */
export function rounds(short: number, long: number): number {
  return LONG ? long : short
}

/** Declares a test only in the long form. The runner would count a skipped test as failed. */
export function longTest(name: string, run: (t: TestContext) => unknown, timeout?: number): void {
  if (LONG) test(name, { timeout }, async (t) => void (await run(t)))
}
