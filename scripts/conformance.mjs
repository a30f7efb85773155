/**
 * `npm run test:conformance`: runs the official conformance suites of the Gateway API and of Multi-Cluster Services on
 * two clusters of the Kubernetes test harness, and writes their reports to `.hanse/conformance/`.
 *
 * `--short` runs a few tests of each suite. `gateway`, `mesh` or `mcs` runs only that suite. `--prepare` only builds
 * the suites and their images.
 */
import { existsSync, mkdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { buildRelease } from './build.mjs'
import { buildPrograms, loadImages } from './conformance-programs.mjs'
import { HARNESS_VARIABLE, harnessFolder, installHarness, prepareClusters } from './kube-clusters.mjs'
import { ensurePackages } from './packages.mjs'
import { root, runPinnedNodeInGroup } from './processes.mjs'

const REPORTS = join(root, '.hanse', 'conformance')
const CLUSTERS = ['dc1', 'dc2']

const { values: options, positionals: suites } = parseArgs({
  allowPositionals: true,
  options: { short: { type: 'boolean' }, prepare: { type: 'boolean' } },
})
const say = (line) => process.stdout.write(`${line}\n`)
let clusters

if (process.getuid?.() !== 0) await stopAt({ problem: 'it needs root', hint: 'run "sudo npm run test:conformance"' })
if ((await installHarness()) !== 0) {
  const hint = `set ${HARNESS_VARIABLE} to the directory with the harness's "install", "up" and "down" scripts`
  await stopAt({ problem: `failed to install the Kubernetes test harness in "${harnessFolder()}"`, hint })
}
await stopAt(await buildPrograms(say))
if (options.prepare) process.exit(0)

await ensurePackages()
await buildRelease()
clusters = await prepareClusters(undefined, CLUSTERS)
await stopAt(clusters)
await stopAt(await loadImages(CLUSTERS))
rmSync(REPORTS, { recursive: true, force: true })
mkdirSync(REPORTS, { recursive: true })
const form = options.short ? ['--short'] : []
const code = await runPinnedNodeInGroup([join(root, 'test/conformance/run.ts'), REPORTS, ...form, ...suites])
const summary = join(REPORTS, 'summary.txt')
if (!existsSync(summary)) await stopAt({ problem: `the run exited with code ${code}`, hint: 'see the output above' })
await clusters.end()
say(`\nThe reports are in ${REPORTS}\n${readFileSync(summary, 'utf8').trimEnd()}`)
process.exit(code)

/** If a step reports a problem, deletes the clusters and exits. */
async function stopAt({ problem, hint }) {
  if (!problem) return
  await clusters?.end()
  process.stderr.write(`cannot run the conformance suites: ${problem}\nhint: ${hint}\n`)
  say('0 passed, 1 failed')
  process.exit(1)
}
