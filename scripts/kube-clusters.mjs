/**
 * Kubernetes clusters for `npm run test:kube` and `npm run bench:kube`, with this checkout's image in them.
 *
 * Without more they are made by the harness in `KUBE_HARNESS` and removed at the end. `--contexts a,b` takes any two clusters of the
 * own kubeconfig instead, with or without a harness; those that it did not make must be able to pull the image, or have it.
 */
import { existsSync, readFileSync } from 'node:fs'
import { delimiter, join, resolve } from 'node:path'
import { capture, isInPath, root, run } from './processes.mjs'

export const HARNESS_VARIABLE = 'KUBE_HARNESS'
const HARNESS_FOLDER = '../shared/kube'
/** What the chart installs when nothing else is said. */
const IMAGE = `hanse:${JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).version}`
const ENVOY = 'envoyproxy/envoy:v1.40.2'
/** The long form of the tests also has a second secondary. */
const NAMES = process.env.HANSE_LONG === '1' ? ['dc1', 'dc2', 'dc3'] : ['dc1', 'dc2']

/** Tests that need the harness: they cut clusters off, make further ones, run its CoreDNS, or follow a page that is beside it. */
const OF_THE_HARNESS = [
  'test/kube/changes.test.ts',
  'test/kube/guide.test.ts',
  'test/kube/login.test.ts',
  'test/kube/coredns.test.ts',
]

/** Tests that leave the other clusters to others of their kind. The longest come first, so that none is left to run alone. */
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

/** Makes what `prepareClusters()` would have to make the first time. @returns {Promise<number>} an exit code */
export async function installHarness() {
  const harness = harnessFolder()
  const image = join(harness, 'image')
  return (await run(join(harness, 'install'), [])) || run('flock', [image, image, 'base'])
}

/**
 * Installs the harness, starts clusters, and tells the tests in the environment: KUBECONFIG, PATH and
 * HANSE_KUBE_CONTEXTS, the names of the clusters' contexts.
 *
 * The first time it fetches and compiles for minutes, and says what; after that it only looks.
 *
 * @param {string | undefined} contexts - names with commas between them, of clusters that are there already
 * @returns {Promise<{ problem?: string, hint?: string, leftOut?: string[], end: () => Promise<unknown> }>} `end` removes what was made;
 *   `leftOut`: files that cannot run on these clusters
 */
export async function prepareClusters(contexts) {
  const harness = harnessFolder()
  process.env[HARNESS_VARIABLE] = harness
  const end = async () => {}
  if (!existsSync(join(harness, 'install'))) {
    if (contexts !== undefined) return foreignClusters(contexts, end)
    const hint = `set ${HARNESS_VARIABLE} to the folder that has its "install", "up" and "down", or name two clusters of your own: -- --contexts a,b`
    return { problem: `there is no harness of Kubernetes clusters in "${harness}"`, hint, end }
  }
  const code = await run(join(harness, 'install'), [])
  if (code !== 0) {
    const hint = `run "${join(harness, 'install')}" and see what it says`
    return { problem: `installing the harness ended with ${code}`, hint, end }
  }
  const names = contexts === undefined ? NAMES : contexts.split(',')
  process.env.HANSE_KUBE_CONTEXTS = names.join()
  if (contexts !== undefined) {
    const loaded = await loadImage(harness, names)
    if (loaded !== 0) process.stdout.write(`The image was not loaded: the clusters must have ${IMAGE} and ${ENVOY}\n`)
    return { end }
  }
  // What it prints is for a shell.
  const script = 'set -e; exports=$("$0" "$@"); eval "$exports"; printf "%s\\n%s" "$KUBECONFIG" "$PATH"'
  const up = await capture('bash', ['-c', script, join(harness, 'up'), ...names])
  const down = () => run(join(harness, 'down'), names)
  const [path = '', kubeconfig = ''] = up.output.split('\n').reverse()
  if (up.code !== 0 || !existsSync(kubeconfig)) {
    await down()
    return { problem: `the clusters did not start: ${up.output}`, hint: 'look into the logs that are named there', end }
  }
  process.env.KUBECONFIG = kubeconfig
  process.env.PATH = [...new Set(path.split(delimiter))].join(delimiter)
  if ((await loadImage(harness, names)) !== 0) {
    await down()
    return { problem: 'the image could not be built and loaded', hint: 'see above what it says', end }
  }
  return { end: down }
}

/** Clusters that there are, on a machine without a harness. */
function foreignClusters(contexts, end) {
  const missing = ['kubectl', 'helm'].filter((program) => !isInPath(program))
  if (missing.length > 0)
    return { problem: `there is no ${missing.join(' and no ')}`, hint: 'install it and try again', end }
  process.env.HANSE_KUBE_CONTEXTS = contexts
  process.stdout.write(
    `The clusters must have the images ${IMAGE} and ${ENVOY}, or be able to pull them. Left out: ${OF_THE_HARNESS.join(', ')}\n`,
  )
  return { leftOut: OF_THE_HARNESS, end }
}

/** Builds the image as `docker build` would, and brings it into clusters of the harness. Its output is shown when it fails. */
async function loadImage(harness, names) {
  const image = join(harness, 'image')
  // Several runs on one machine use the same tag: what was built is loaded before the next one builds.
  const script = `set -e; "$0" base; "$0" tag envoyproxy/envoy:latest ${ENVOY}; "$0" build -t ${IMAGE} ${root}
    "$0" load "$@" -- ${IMAGE} ${ENVOY}`
  const { code, output } = await capture('flock', [image, 'bash', '-c', script, image, ...names])
  if (code !== 0) process.stdout.write(output)
  return code
}
