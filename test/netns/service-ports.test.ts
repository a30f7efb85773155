/**
 * Runs service-ports-scenario.ts in a network namespace of its own, where the scenario can redirect its own connections.
 */
import { test } from 'node:test'
import { runScenario } from './scenario.ts'

test('transparent sidecars route the addresses and ports of Kubernetes Services', async ({ signal }) => {
  await runScenario('service-ports-scenario.ts', signal)
})
