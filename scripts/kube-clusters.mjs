/**
 * Provides Kubernetes clusters with this checkout's image for `npm run test:kube`, `test:conformance`,
 * `test:resilience`, `test:applications`, `test:platforms` and `bench:kube`.
 *
 * By default, the harness in `test/harness` creates the clusters, and they are deleted afterwards. `--contexts a,b`
 * uses existing clusters from the user's kubeconfig. Clusters that the harness did not create need neither the harness
 * nor root, but must have the images or be able to pull them.
 */
import { existsSync, readFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { capture, isInPath, root, run } from './processes.mjs'

export const HARNESS = join(root, 'test', 'harness')
/** The chart's default image. */
const IMAGE = `hanse:${JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).version}`
const ENVOY = 'envoyproxy/envoy:v1.40.2'

export const CLUSTERS = ['dc1', 'dc2']

const kubeTests = (...names) => names.map((name) => `test/kube/${name}.test.ts`)

/** Tests that need the harness: they partition or create clusters, kill containers, build images or run its programs. */
export const OF_THE_HARNESS = kubeTests(
  'admission',
  'newest-kubernetes',
  'autonomy',
  'changes',
  'client-agents',
  'client-agents-external',
  'login',
  'mesh',
  'coredns',
  'egress',
  'catalog-sync',
  'platform-values',
  'readme',
  'unchanged',
  'guide-upgrade',
  'migration',
  'from-consul',
  'helm-versions',
  'upgrade-command',
  'machines',
  'manual-replica',
  'own-pki',
  'recovery',
  'trust',
  'trust-guide',
)

/** Tests that use a single cluster and can run in parallel. The slowest come first, to shorten the total time. */
export const OF_ONE_CLUSTER = kubeTests(
  'missing-objects',
  'manual-automated-canary',
  'client-agents',
  'client-agents-external',
  'own-pki',
  'growth',
  'guards',
  'values',
  'gateway-api',
  'security',
  'neighbours',
  'strict-namespace',
  'login',
)

/** Tests that need no cluster. */
export const OF_NO_CLUSTER = kubeTests(
  'admission',
  'newest-kubernetes',
  'credential-plugins',
  'helm-versions',
  'upgrade-command',
  'rendering',
  'coredns',
  'catalog-sync',
  'api-gateway-values',
  'access-values',
  'client-values',
  'defaults-values',
  'shorthand-values',
  'switch-values',
  'namespace-values',
  'traffic-values',
  'tunnel-values',
  'kept-image-values',
  'member-values',
  'workload-values',
  'network-policy-values',
  'monitor-values',
  'guard-values',
  'pki-values',
  'memory-values',
  'server-values',
  'external-values',
  'platform-values',
  'peering-values',
)

/** Tests that need a third cluster. It runs only while they do, because even an idle cluster slows the others. */
export const OF_THREE_CLUSTERS = kubeTests('two-secondaries')

/** Tests of clusters that share a datacenter. They get new clusters with the flags `ROUTED_FLAGS`. */
export const OF_ROUTED_CLUSTERS = kubeTests('external-servers')
export const ROUTED_FLAGS = Object.fromEntries(CLUSTERS.map((name) => [name, '--routed-pods --identical']))

/** Installs the harness and its base images. @returns {Promise<{ problem?: string, hint?: string }>} */
export async function installHarness() {
  if (process.getuid?.() !== 0) {
    const hint = 'run the command with sudo, or use existing clusters: -- --contexts a,b'
    return { problem: 'creating clusters needs root', hint }
  }
  const code = (await run(join(HARNESS, 'install'), [])) || (await run(join(HARNESS, 'image'), ['base']))
  if (code === 0) return {}
  return { problem: `the installer of the harness exited with code ${code}`, hint: 'see the output above' }
}

/** Installs the harness's programs, such as Helm and kube-apiserver, and returns a PATH with them in `path`. */
export async function installHarnessPrograms() {
  const code = await run(join(HARNESS, 'install'), [])
  if (code !== 0)
    return { problem: `the installer of the harness exited with code ${code}`, hint: 'see the output above' }
  const { output } = await capture('bash', ['-c', 'here=$0; . "$here/lib/common.sh"; printf %s "$PATH"', HARNESS])
  return { path: output }
}

/**
 * Starts the clusters if necessary, and sets KUBECONFIG, PATH, KUBE_HARNESS and HANSE_KUBE_CONTEXTS (the context names)
 * for the tests. The first run downloads and compiles for several minutes.
 *
 * @param {string | undefined} contexts - comma-separated contexts of existing clusters
 * @param {string[]} [created] - the clusters to create if `contexts` is not given
 * @param {{ flags?: Record<string, string>, hasImage?: boolean }} [options] - `flags` are those of the harness's `up`,
 *   by cluster; with `hasImage`, running clusters keep the image that they have
 * @returns {Promise<{ problem?: string, hint?: string, names: string[], isHarness?: boolean, end: () => Promise<unknown> }>}
 *   `end` deletes the clusters that were created
 */
export async function prepareClusters(contexts, created = CLUSTERS, { flags = {}, hasImage = false } = {}) {
  const names = contexts?.split(',') ?? created
  process.env.KUBE_HARNESS = HARNESS
  process.env.HANSE_ENVOY_IMAGE = ENVOY
  process.env.HANSE_KUBE_CONTEXTS = names.join()
  const clusters = {
    names,
    end: async () => {},
    ...(await (contexts === undefined ? create(names, flags) : find(names))),
  }
  if (clusters.isHarness && !hasImage && (await loadImage(names)) !== 0) {
    Object.assign(clusters, { problem: 'failed to build or load the image', hint: 'see the output above' })
  }
  if (clusters.problem) await clusters.end()
  return clusters
}

async function create(names, flags) {
  const installed = await installHarness()
  if (installed.problem) return installed
  // `up` prints shell export statements.
  const script = 'set -e; exports=$("$0" "$@"); eval "$exports"; printf "%s\\n%s" "$KUBECONFIG" "$PATH"'
  const args = names.flatMap((name) => ['--reset', ...(flags[name]?.split(' ') ?? []), name])
  const up = await capture('bash', ['-c', script, join(HARNESS, 'up'), ...args])
  const end = () => run(join(HARNESS, 'down'), names)
  const [path = '', kubeconfig = ''] = up.output.split('\n').reverse()
  if (up.code !== 0 || !existsSync(kubeconfig)) {
    const hint = `run "test/harness/up ${args.join(' ')}", and check the log files that it names`
    return { problem: `the clusters did not start: ${up.output}`, hint, end }
  }
  process.env.KUBECONFIG = kubeconfig
  process.env.PATH = [...new Set(path.split(delimiter))].join(delimiter)
  return { isHarness: true, end }
}

async function find(names) {
  const missing = ['kubectl', 'helm'].filter((program) => !isInPath(program))
  if (missing.length > 0) {
    return { problem: `not found in PATH: ${missing.join(', ')}`, hint: 'install the missing tools and try again' }
  }
  if (names.length < 2 || names.includes('') || new Set(names).size < names.length) {
    return { problem: '--contexts must name at least two different contexts', hint: 'for example: --contexts a,b' }
  }
  let isHarness = true
  for (const name of names) {
    const { code, output } = await capture('kubectl', ['--context', name, 'get', 'nodes', '--output', 'name'])
    if (code !== 0) {
      return { problem: `cannot list the nodes of context "${name}": ${output.trim()}`, hint: 'check KUBECONFIG' }
    }
    isHarness &&=
      output.includes(`node/${name}-node\n`) && (await capture(join(HARNESS, 'enter'), [name, 'true'])).code === 0
  }
  if (!isHarness) process.stdout.write(`The clusters must have ${IMAGE} and ${ENVOY}, or be able to pull them\n`)
  return { isHarness }
}

/**
 * Builds the image from the Dockerfile and loads it into the named clusters, if any. Prints the build output only on
 * failure.
 */
export async function loadImage(names) {
  const image = join(HARNESS, 'image')
  // Concurrent runs use the same tag, so hold the lock until the image is loaded.
  const script = `set -e; "$0" base; "$0" tag envoyproxy/envoy:latest ${ENVOY}
    "$0" build -t ${IMAGE} .
    [ $# = 0 ] || "$0" load "$@" -- ${IMAGE} ${ENVOY}`
  const { code, output } = await capture('flock', [image, 'bash', '-c', script, image, ...names])
  if (code !== 0) process.stdout.write(output)
  return code
}
