/**
 * Runs all faults of faults-scenario.ts, or those in `HANSE_FAULTS`.
 */
import { test } from 'node:test'
import { runScenario } from './scenario.ts'

const TIMEOUT_MS = 3_600_000

test('every fault is tolerated or named, and leaves no alarm', { timeout: TIMEOUT_MS }, async (context) => {
  context.diagnostic(await runScenario('faults-scenario.ts', context.signal))
})
