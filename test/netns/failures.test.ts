/**
 * Runs the failure scenario in a network namespace of its own.
 */
import { test } from 'node:test'
import { runScenario } from './scenario.ts'

test('a failure costs no call that a healthy instance could have answered', async (context) => {
  context.diagnostic(await runScenario('failures-scenario.ts', context.signal))
})
