/**
 * Runs dead-peers-scenario.ts in a network namespace of its own, where the scenario can drop packets.
 */
import { test } from 'node:test'
import { runScenario } from './scenario.ts'

test('sidecars close the connections of a dead peer, and keep those of a slow one', async (context) => {
  context.diagnostic(await runScenario('dead-peers-scenario.ts', context.signal))
})
