/**
 * `npm run test:applications -- [--all] [--compare] [--keep] [--reuse] [PROGRAM…]`: takes real databases
 * and brokers into the mesh and out again, in two clusters of the harness.
 * docs/internals/test-procedures.md describes the options.
 */
import { dirname } from 'node:path'
import { parseArgs } from 'node:util'
import { installConda, MONGODB } from './conda.mjs'
import { CLUSTERS, prepareClusters } from './kube-clusters.mjs'
import { ensurePackages } from './packages.mjs'
import { exitAfterOutput } from './processes.mjs'
import { runTests, testFiles } from './test-runs.mjs'

const ALL = testFiles('test/applications/programs', { ending: '.ts' }).map((file) => file.replace(/.*\/|\.ts$/g, ''))
const USUAL = ['redis-cluster', 'postgresql']

const flag = { type: 'boolean', default: false }
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { all: flag, compare: flag, keep: flag, reuse: flag, list: flag },
})
const { keep, reuse } = values
const isLong = process.env.HANSE_LONG === '1'
const compare = values.compare || isLong
const programs = positionals.length > 0 ? [...new Set(positionals)] : values.all || isLong ? ALL : USUAL
const unknown = programs.find((name) => !ALL.includes(name))
if (unknown !== undefined) stopAt({ problem: `unknown program "${unknown}"`, hint: `choose from ${ALL.join(', ')}` })
if (values.list) {
  say(programs.join('\n'))
  process.exit(0)
}

if (programs.some((name) => !USUAL.includes(name))) {
  const mongod = await installConda(MONGODB, say)
  stopAt(mongod)
  process.env.HANSE_MONGODB_PREFIX = dirname(dirname(mongod.path))
}

await ensurePackages()
const clusters = await prepareClusters(undefined, CLUSTERS, { hasImage: reuse })
stopAt(clusters)
process.env.HANSE_APPLICATIONS = JSON.stringify({ programs, compare, reuse })
const { passed, failed } = await runTests([['test/applications/programs.test.ts']], { concurrency: 1 })
if (!keep && !reuse) await clusters.end()
if (failed > 0) say(`failed; rerun with: npm run test:applications -- --keep ${programs.join(' ')}`)
say(`${passed} passed, ${failed} failed`)
await exitAfterOutput(failed === 0 && passed > 0 ? 0 : 1)

function say(line) {
  process.stdout.write(`${line}\n`)
}

function stopAt({ problem, hint }) {
  if (!problem) return
  process.stderr.write(`cannot run suite "applications": ${problem}\nhint: ${hint}\n`)
  say('0 passed, 1 failed')
  process.exit(1)
}
