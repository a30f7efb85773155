/**
 * Runs virtual-ips-scenario.ts in a network namespace of its own.
 */
import { test } from 'node:test'
import { runScenario } from './scenario.ts'

test('a call to a virtual IP that no intention allows does not leave the pod', async ({ signal }) => {
  await runScenario('virtual-ips-scenario.ts', signal)
})
