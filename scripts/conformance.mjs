/**
 * `npm run test:conformance`: runs the official conformance suites of the Gateway API and of Multi-Cluster Services on
 * two clusters, and writes their reports to `.hanse/conformance/`.
 *
 * `--short` runs a few tests of each suite. `gateway`, `mesh` or `mcs` runs only that suite, and `--tests A,B` only
 * those of its tests.
 * `--contexts a,b` uses existing clusters instead of creating two. There, the test of static
 * addresses runs only with `--usable-address IP`, a free address of the first cluster's load balancer.
 */
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { buildRelease } from './build.mjs'
import { buildImages, buildSuites, loadImages } from './conformance-programs.mjs'
import { installHarness, prepareClusters } from './kube-clusters.mjs'
import { ensurePackages } from './packages.mjs'
import { exitAfterOutput, root, runPinnedNodeInGroup } from './processes.mjs'

const REPORTS = join(root, '.hanse', 'conformance')

const { values: options, positionals: suites } = parseArgs({
  allowPositionals: true,
  options: {
    short: { type: 'boolean' },
    tests: { type: 'string' },
    contexts: { type: 'string' },
    'usable-address': { type: 'string' },
  },
})
const say = (line) => process.stdout.write(`${line}\n`)
let clusters

if (options.contexts === undefined) await stopAt(await installHarness())
await stopAt(await buildSuites(say))

await ensurePackages()
process.env.HANSE_PROGRAM ??= await buildRelease()
clusters = await prepareClusters(options.contexts)
await stopAt(clusters)
// Other clusters pull the suites' published images.
if (clusters.isHarness) {
  await stopAt(await buildImages(say))
  await stopAt(await loadImages(clusters.names))
}
rmSync(REPORTS, { recursive: true, force: true })
mkdirSync(REPORTS, { recursive: true })
const flags = options.short ? ['--short'] : []
if (options.tests) flags.push('--tests', options.tests)
if (options['usable-address']) flags.push('--usable-address', options['usable-address'])
const code = await runPinnedNodeInGroup([join(root, 'test/conformance/run.ts'), REPORTS, ...flags, ...suites])
const summary = join(REPORTS, 'summary.txt')
if (!existsSync(summary)) await stopAt({ problem: `the run exited with code ${code}`, hint: 'see the output above' })
await clusters.end()
say(`\nThe reports are in ${REPORTS}\n${readFileSync(summary, 'utf8').trimEnd()}`)
await exitAfterOutput(code)

/** If a step reports a problem, deletes the clusters and exits. */
async function stopAt({ problem, hint }) {
  if (!problem) return
  if (!clusters?.problem) await clusters?.end()
  process.stderr.write(`cannot run the conformance suites: ${problem}\nhint: ${hint}\n`)
  say('0 passed, 1 failed')
  process.exit(1)
}
