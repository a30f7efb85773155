/**
 * Runs egress-scenario.ts in a network namespace of its own.
 */
import { test } from 'node:test'
import { runScenario } from './scenario.ts'

test('a namespace audits and enforces its egress, to every form of Destination', async ({ signal }) => {
  await runScenario('egress-scenario.ts', signal)
})
