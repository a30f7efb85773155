/**
 * The contract of engine.ts as a test suite: `engineContract(name, open)` runs the same tests against every engine.
 *
 * Each engine's test file calls it. An engine may be shared with other writers and may not start at revision 0, so the
 * tests compare revisions instead of expecting fixed numbers.
 */
import { test } from 'node:test'
import type { Check, EngineUnderTest } from './contract-fixture.ts'
import { checkClosing, checkLeases, checkRejections } from './contract-limits.ts'
import { checkReplacements } from './contract-replacement.ts'
import { checkStream } from './contract-stream.ts'
import { checkExpectations, checkTransactions } from './contract-transactions.ts'

export function engineContract(name: string, open: () => Promise<EngineUnderTest>): void {
  const check: Check = (criterion, body) =>
    test(`${name}: ${criterion}`, async () => {
      const under = await open()
      try {
        await body(under.engine, under)
      } finally {
        await under.dispose()
      }
    })
  checkTransactions(check)
  checkExpectations(check)
  checkStream(check)
  checkReplacements(check)
  checkRejections(check)
  checkLeases(check)
  checkClosing(check)
}
