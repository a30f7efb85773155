/**
 * Runs cluster-set-scenario.ts in a network namespace of its own, where the scenario can cut off a datacenter.
 */
import { test } from 'node:test'
import { runScenario } from './scenario.ts'

test('a ServiceImport reaches its exporters in three datacenters, and outlasts one of them', async (context) => {
  context.diagnostic(await runScenario('cluster-set-scenario.ts', context.signal))
})
