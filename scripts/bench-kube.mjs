/**
 * `npm run bench:kube`: runs the Kubernetes benchmarks with this checkout's image. `--contexts A,B` uses existing
 * clusters, and `npm run bench:kube -- kube-3` runs only the named benchmark.
 */
import { parseArgs } from 'node:util'
import { buildRelease } from './build.mjs'
import { prepareClusters } from './kube-clusters.mjs'
import { ensurePackages } from './packages.mjs'
import { runPinnedNode } from './processes.mjs'

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: { contexts: { type: 'string' } },
})
await ensurePackages()
const clusters = await prepareClusters(options.contexts)
if (clusters.problem) {
  process.stderr.write(`cannot run the benchmarks: ${clusters.problem}\nhint: ${clusters.hint}\n`)
  process.exit(1)
}
// The benchmarks need the `hanse` command to clean up the clusters.
await buildRelease()
const names = positionals.length > 0 ? positionals : ['kube-3', 'kube-mesh', 'kube-injection']
const code = await runPinnedNode(['bench/run.ts', ...names])
await clusters.end()
process.exit(code)
