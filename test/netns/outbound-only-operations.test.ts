/**
 * Runs outbound-only/operations-scenario.ts in namespaces of its own, where the scenario is the internet.
 */
import { test } from 'node:test'
import { MINUTE_MS } from '#base'
import { runScenario } from './scenario.ts'

test('outbound-only datacenters outlast rollouts, rotations, lost tunnels and a promotion', {
  timeout: 20 * MINUTE_MS,
}, async (context) => {
  context.diagnostic(await runScenario('outbound-only/operations-scenario.ts', context.signal))
})
