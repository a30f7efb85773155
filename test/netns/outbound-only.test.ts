/**
 * Runs outbound-only/calls-scenario.ts in namespaces of its own, where the scenario is the internet.
 */
import { test } from 'node:test'
import { runScenario } from './scenario.ts'

test('two datacenters behind NAT and an HTTP proxy join a hub, and call each other', async (context) => {
  context.diagnostic(await runScenario('outbound-only/calls-scenario.ts', context.signal))
})
