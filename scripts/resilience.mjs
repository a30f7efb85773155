/**
 * `npm run test:resilience -- [--short] [--secret | --outbound-only | --previous-release] [--seed N] [--keep] [--reuse]
 * [EVENT…]`: applies events to two clusters of the harness under load.
 * docs/internals/test-procedures.md describes the options.
 */
import { randomInt } from 'node:crypto'
import { parseArgs } from 'node:util'
import { CLUSTERS, prepareClusters } from './kube-clusters.mjs'
import { ensurePackages } from './packages.mjs'
import { exitAfterOutput } from './processes.mjs'
import { runTests } from './test-runs.mjs'

const flag = { type: 'boolean', default: false }
const { values, positionals: events } = parseArgs({
  allowPositionals: true,
  options: {
    short: flag,
    secret: flag,
    'outbound-only': flag,
    'previous-release': flag,
    keep: flag,
    reuse: flag,
    seed: { type: 'string' },
  },
})
const { short, secret, 'outbound-only': outboundOnly, 'previous-release': previousRelease, keep, reuse } = values
const seed = Number(values.seed ?? (short ? 1 : randomInt(1_000_000)))
if (!Number.isSafeInteger(seed)) stop({ problem: `invalid seed "${values.seed}"`, hint: 'pass an integer' })
if ([secret, outboundOnly, previousRelease].filter(Boolean).length > 1)
  stop({ problem: 'the options conflict', hint: 'pass only one of --secret, --outbound-only and --previous-release' })

await ensurePackages()
const clusters = await prepareClusters(undefined, CLUSTERS, {
  flags: { ...(!short && { dc1: '--workers 3' }), ...(outboundOnly && { dc2: '--no-inbound' }) },
  hasImage: reuse,
})
if (clusters.problem) stop(clusters)
say(`The clusters are ready after ${Math.round(process.uptime())} s. The seed is ${seed}`)
process.env.HANSE_RESILIENCE = JSON.stringify({ seed, events, short, secret, outboundOnly, previousRelease, reuse })
const { passed, failed } = await runTests([['test/resilience/events.test.ts']], { concurrency: 1 })
if (!keep && !reuse) await clusters.end()
const forms = ['short', 'secret', 'outbound-only', 'previous-release'].filter((name) => values[name])
const args = [...forms.map((name) => `--${name}`), '--seed', seed, ...events]
if (failed > 0) say(`failed; rerun with: npm run test:resilience -- ${args.join(' ')}`)
say(`${passed} passed, ${failed} failed`)
await exitAfterOutput(failed === 0 && passed > 0 ? 0 : 1)

function say(line) {
  process.stdout.write(`${line}\n`)
}

function stop({ problem, hint }) {
  process.stderr.write(`cannot run suite "resilience": ${problem}\nhint: ${hint}\n`)
  say('0 passed, 1 failed')
  process.exit(1)
}
