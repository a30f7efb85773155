/**
 * Runs mesh-addresses-scenario.ts in a network namespace of its own.
 */
import { test } from 'node:test'
import { runScenario } from './scenario.ts'

test('transparent sidecars route or close every address of the mesh', async ({ signal }) => {
  await runScenario('mesh-addresses-scenario.ts', signal)
})
