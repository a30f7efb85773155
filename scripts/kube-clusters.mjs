/**
 * Provides Kubernetes clusters with this checkout's image for `npm run test:kube`, `test:conformance` and `bench:kube`.
 *
 * By default, the harness in `KUBE_HARNESS` creates the clusters, and they are deleted afterwards. `--contexts a,b`
 * uses two existing clusters from the user's kubeconfig and needs no harness. Clusters that the harness did not create
 * must have the image or be able to pull it.
 */
import { existsSync, readFileSync } from 'node:fs'
import { delimiter, join, resolve } from 'node:path'
import { capture, isInPath, root, run } from './processes.mjs'

export const HARNESS_VARIABLE = 'KUBE_HARNESS'
const HARNESS_FOLDER = '../shared/kube'
/** The chart's default image. */
const IMAGE = `hanse:${JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).version}`
const ENVOY = 'envoyproxy/envoy:v1.40.2'
/** The long test run adds a second secondary datacenter. */
const NAMES = process.env.HANSE_LONG === '1' ? ['dc1', 'dc2', 'dc3'] : ['dc1', 'dc2']

/**
 * Tests that need the harness: they partition or create clusters, kill containers, build images, run its CoreDNS, or
 * follow a guide stored next to it.
 */
const OF_THE_HARNESS = [
  'test/kube/changes.test.ts',
  'test/kube/guide.test.ts',
  'test/kube/login.test.ts',
  'test/kube/coredns.test.ts',
  'test/kube/unchanged.test.ts',
  'test/kube/migration.test.ts',
  'test/kube/trust.test.ts',
  'test/kube/trust-guide.test.ts',
]

/** Tests that use a single cluster and can run in parallel. The slowest come first, to shorten the total time. */
export const OF_ONE_CLUSTER = [
  'growth',
  'values',
  'gateway-api',
  'security',
  'neighbours',
  'strict-namespace',
  'login',
  'rendering',
  'coredns',
].map((name) => `test/kube/${name}.test.ts`)

export function harnessFolder() {
  return resolve(root, process.env[HARNESS_VARIABLE] || HARNESS_FOLDER)
}

/** Runs the one-time setup of `prepareClusters()` ahead of time. @returns {Promise<number>} an exit code */
export async function installHarness() {
  const harness = harnessFolder()
  const image = join(harness, 'image')
  return (await run(join(harness, 'install'), [])) || run('flock', [image, image, 'base'])
}

/**
 * Installs the harness, starts the clusters, and sets KUBECONFIG, PATH and HANSE_KUBE_CONTEXTS (the context names) for
 * the tests.
 *
 * The first run downloads and compiles for several minutes and prints its progress. Later runs only verify the
 * installation.
 *
 * @param {string | undefined} contexts - comma-separated contexts of existing clusters
 * @param {string[]} [created] - the clusters to create if `contexts` is not given
 * @returns {Promise<{ problem?: string, hint?: string, leftOut?: string[], end: () => Promise<unknown> }>} `end`
 *   deletes the clusters that were created; `leftOut` lists the test files that cannot run on these clusters
 */
export async function prepareClusters(contexts, created = NAMES) {
  const harness = harnessFolder()
  process.env[HARNESS_VARIABLE] = harness
  const end = async () => {}
  if (!existsSync(join(harness, 'install'))) {
    if (contexts !== undefined) return foreignClusters(contexts, end)
    const hint = `set ${HARNESS_VARIABLE} to the directory with the harness's "install", "up" and "down" scripts, or use two existing clusters: -- --contexts a,b`
    return { problem: `no Kubernetes test harness found in "${harness}"`, hint, end }
  }
  const code = await run(join(harness, 'install'), [])
  if (code !== 0) {
    const hint = `run "${join(harness, 'install')}" to see the error`
    return { problem: `the harness installer exited with code ${code}`, hint, end }
  }
  const names = contexts === undefined ? created : contexts.split(',')
  process.env.HANSE_KUBE_CONTEXTS = names.join()
  if (contexts !== undefined) {
    const loaded = await loadImage(harness, names)
    if (loaded !== 0)
      process.stdout.write(`Failed to load the images: the clusters must already have ${IMAGE} and ${ENVOY}\n`)
    return { end }
  }
  // `up` prints shell export statements.
  const script = 'set -e; exports=$("$0" "$@"); eval "$exports"; printf "%s\\n%s" "$KUBECONFIG" "$PATH"'
  const up = await capture('bash', ['-c', script, join(harness, 'up'), ...names])
  const down = () => run(join(harness, 'down'), names)
  const [path = '', kubeconfig = ''] = up.output.split('\n').reverse()
  if (up.code !== 0 || !existsSync(kubeconfig)) {
    await down()
    return { problem: `the clusters did not start: ${up.output}`, hint: 'check the log files named in the output', end }
  }
  process.env.KUBECONFIG = kubeconfig
  process.env.PATH = [...new Set(path.split(delimiter))].join(delimiter)
  if ((await loadImage(harness, names)) !== 0) {
    await down()
    return { problem: 'failed to build or load the image', hint: 'see the output above', end }
  }
  return { end: down }
}

/** Uses existing clusters on a machine without the harness. */
function foreignClusters(contexts, end) {
  const missing = ['kubectl', 'helm'].filter((program) => !isInPath(program))
  if (missing.length > 0)
    return { problem: `not found in PATH: ${missing.join(', ')}`, hint: 'install the missing tools and try again', end }
  process.env.HANSE_KUBE_CONTEXTS = contexts
  process.stdout.write(
    `The clusters must have the images ${IMAGE} and ${ENVOY}, or be able to pull them. Skipping: ${OF_THE_HARNESS.join(', ')}\n`,
  )
  return { leftOut: OF_THE_HARNESS, end }
}

/**
 * Builds the image from the Dockerfile and loads it into the harness's clusters. Prints the build output only on
 * failure.
 */
async function loadImage(harness, names) {
  const image = join(harness, 'image')
  // Concurrent runs on one machine use the same tag, so hold the lock until the image is loaded.
  const script = `set -e; "$0" base; "$0" tag envoyproxy/envoy:latest ${ENVOY}; "$0" build -t ${IMAGE} ${root}
    "$0" load "$@" -- ${IMAGE} ${ENVOY}`
  const { code, output } = await capture('flock', [image, 'bash', '-c', script, image, ...names])
  if (code !== 0) process.stdout.write(output)
  return code
}
