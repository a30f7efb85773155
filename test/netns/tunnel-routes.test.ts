/**
 * Runs tunnel-routes-scenario.ts in namespaces of its own.
 */
import { test } from 'node:test'
import { runScenario } from './scenario.ts'

test('sidecars in the mode remote call into and out of an outbound-only datacenter', async (context) => {
  context.diagnostic(await runScenario('tunnel-routes-scenario.ts', context.signal))
})
