/**
 * Runs a few quick faults of faults-scenario.ts. all-faults.test.ts runs all of them.
 */
import { test } from 'node:test'
import { runScenario } from './scenario.ts'

const QUICK_FAULTS = 'registration-token-deleted,intention-missing'

test('quick faults are tolerated or named, and leave no alarm', async (context) => {
  context.diagnostic(await runScenario('faults-scenario.ts', context.signal, { HANSE_FAULTS: QUICK_FAULTS }))
})
