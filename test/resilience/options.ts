/**
 * The command-line options, which `scripts/resilience.mjs` passes to the test process.
 */
import assert from 'node:assert/strict'

interface Options {
  seed: number
  events: string[]
  /** Each cluster has one node, one server and one mesh gateway. */
  short: boolean
  /** The secondary joins with the federation secret, so the federation has had no invitation. */
  secret: boolean
  /** The secondary drops all inbound connections. Each cluster has two mesh gateways, also in the short form. */
  outboundOnly: boolean
  /** The federation starts with the previous release. */
  previousRelease: boolean
  reuse: boolean
}

/** The options of this run. */
export const options: Options = JSON.parse(
  process.env.HANSE_RESILIENCE ?? assert.fail('HANSE_RESILIENCE is not set: run "npm run test:resilience"'),
)
