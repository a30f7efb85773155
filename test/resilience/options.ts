/**
 * The command-line options, which `scripts/resilience.mjs` passes to the test process.
 */
import assert from 'node:assert/strict'

/** With `short`, each cluster has one node, one server and one mesh gateway. */
export const options: { seed: number; events: string[]; short?: boolean; reuse?: boolean } = JSON.parse(
  process.env.HANSE_RESILIENCE ?? assert.fail('HANSE_RESILIENCE is not set: run "npm run test:resilience"'),
)
