/**
 * `npm run test:platforms -- [--keep] [PAIR…]`: installs and verifies Hanse on pairs of clusters that resemble other
 * platforms. Each pair has a file in test/platforms.
 */
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { installBuild, newestHelm } from './go-builds.mjs'
import { CLUSTERS, HARNESS, prepareClusters } from './kube-clusters.mjs'
import { ensurePackages } from './packages.mjs'
import { exitAfterOutput, run } from './processes.mjs'
import { runTests } from './test-runs.mjs'

/** The flags of the harness's `up` for each cluster. */
const PAIRS = {
  networks: {
    dc1: '--ip-families ipv4,ipv6 --kube-proxy nftables --network-policies --workers 2',
    dc2: '--ip-families ipv6 --locked-dns',
  },
  restrictions: {
    dc1: '--kubernetes 1.25 --no-load-balancer --socket-balancer',
    dc2: '--pod-security restricted --quotas --idle-timeout 60',
  },
}

const { values, positionals } = parseArgs({ allowPositionals: true, options: { keep: { type: 'boolean' } } })
const unknown = positionals.find((name) => !Object.hasOwn(PAIRS, name))
if (unknown !== undefined) {
  process.stderr.write(`unknown pair "${unknown}": choose from ${Object.keys(PAIRS).join(', ')}\n`)
  process.exit(2)
}

await ensurePackages()
const helm = await installBuild('Helm 4', newestHelm(4), (line) => process.stdout.write(`${line}\n`))
if (helm.problem) throw new Error(`${helm.problem}: ${helm.hint}`)
process.env.HANSE_HELM4 = helm.path
let [passed, failed] = [0, 0]
for (const name of positionals.length > 0 ? positionals : Object.keys(PAIRS)) {
  // A cluster that already runs would keep its own options.
  await run(join(HARNESS, 'down'), CLUSTERS)
  const { problem, hint, end } = await prepareClusters(undefined, CLUSTERS, { flags: PAIRS[name] })
  if (problem) process.stderr.write(`cannot run the pair "${name}": ${problem}\nhint: ${hint}\n`)
  const counts = problem
    ? { passed: 0, failed: 1 }
    : await runTests([[`test/platforms/${name}.test.ts`]], { concurrency: 1 })
  if (!values.keep) await end()
  if (counts.failed > 0) process.stdout.write(`failed; rerun with: npm run test:platforms -- --keep ${name}\n`)
  passed += counts.passed
  failed += counts.failed
}
process.stdout.write(`${passed} passed, ${failed} failed\n`)
await exitAfterOutput(failed === 0 && passed > 0 ? 0 : 1)
