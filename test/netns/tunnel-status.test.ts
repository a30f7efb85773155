/**
 * Runs the scenario of the tunnels' diagnostics in a network namespace of its own, where it can cut a link.
 */
import { test } from 'node:test'
import { runScenario } from './scenario.ts'

test('the diagnostics show a tunnel, and name the hop that failed', async (context) => {
  context.diagnostic(await runScenario('tunnel-status-scenario.ts', context.signal))
})
