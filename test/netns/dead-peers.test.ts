/**
 * Runs the dead peer scenarios, each in a network namespace of its own, where it can drop packets.
 */
import { test } from 'node:test'
import { LONG } from '../support/long.ts'
import { runScenario } from './scenario.ts'

test('sidecars close the connections of a dead peer, and keep those of a slow one', async (context) => {
  context.diagnostic(await runScenario('dead-peers-scenario.ts', context.signal))
})

test('Envoy leaves a silent xDS server, and stays through an interruption', async (context) => {
  context.diagnostic(await runScenario('silent-server-scenario.ts', context.signal))
})

if (LONG) {
  test('the built-in proxies close the connections of a dead peer, and keep idle and slow ones', async (context) => {
    context.diagnostic(await runScenario('built-in-dead-peers-scenario.ts', context.signal))
  })
}
