/**
 * Builds the conformance suites and the images of their pods, and loads the images into the harness's clusters under
 * the names that the suites' manifests use.
 */
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { installBuild, UNOPTIMIZED } from './go-builds.mjs'
import { HARNESS } from './kube-clusters.mjs'
import { capture, root } from './processes.mjs'

const MODULE = 'test/conformance'
const suite = (folder, variable) => ({
  from: MODULE,
  package: folder,
  command: ['test', '-c', '-vet=off', ...UNOPTIMIZED],
  variable,
})
const program = (name) => ({ from: MODULE, package: name, command: ['build', ...UNOPTIMIZED] })

const SUITES = {
  'the Gateway API suite': suite('./gateway', 'HANSE_GATEWAY_SUITE'),
  'the Multi-Cluster Services suite': suite('./mcs', 'HANSE_MCS_SUITE'),
}
const POD_PROGRAMS = {
  'echo-basic': program('sigs.k8s.io/gateway-api-conformance-images/echo-basic'),
  'echo-advanced': program('./echo-advanced'),
}

/** The names of each target of the module's Dockerfile. */
const IMAGES = {
  'echo-basic': ['v0.1.0', 'v0.2.0'].map((tag) => `registry.k8s.io/gateway-api/conformance/echo-basic:${tag}`),
  'echo-advanced': ['registry.k8s.io/gateway-api/conformance/echo-advanced:v0.1.0'],
  'network-tools': ['docker.io/alpine/socat:1.7.4.4', 'docker.io/nicolaka/netshoot:v0.15'],
}

/**
 * Builds whatever is not cached, and sets the environment variables that hold the paths of the suites.
 *
 * @param {(line: string) => void} say
 * @returns {Promise<{ problem?: string, hint?: string }>}
 */
export async function buildSuites(say) {
  for (const [name, build] of Object.entries(SUITES)) {
    const { path, problem, hint } = await installBuild(name, build, say)
    if (problem) return { problem: `failed to build ${name}: ${problem}`, hint }
    process.env[build.variable] = path
  }
  return {}
}

/**
 * Builds the images of the suites' pods. The harness must be installed.
 *
 * @param {(line: string) => void} say
 * @returns {Promise<{ problem?: string, hint?: string }>}
 */
export async function buildImages(say) {
  const context = mkdtempSync(join(tmpdir(), 'hanse-conformance-'))
  try {
    for (const [name, build] of Object.entries(POD_PROGRAMS)) {
      const { path, problem, hint } = await installBuild(name, build, say)
      if (problem) return { problem: `failed to build ${name}: ${problem}`, hint }
      copyFileSync(path, join(context, name))
    }
    const image = join(HARNESS, 'image')
    for (const [target, [name]] of Object.entries(IMAGES)) {
      const args = ['build', '-t', name, '-f', join(root, MODULE, 'Dockerfile'), '--target', target, context]
      const { code, output } = await capture('flock', [image, image, ...args])
      if (code !== 0) return { problem: `failed to build the image ${name}: ${output}`, hint: 'see the output above' }
    }
    return {}
  } finally {
    rmSync(context, { recursive: true, force: true })
  }
}

/**
 * Loads each image once, and adds its other names inside the clusters.
 *
 * @param {string[]} clusters
 * @returns {Promise<{ problem?: string, hint?: string }>}
 */
export async function loadImages(clusters) {
  const images = Object.values(IMAGES)
  const tag = ['ctr', '--namespace', 'k8s.io', 'images', 'tag', '--force']
  const commands = [
    ['image', 'load', ...clusters, '--', ...images.map(([name]) => name)],
    ...clusters.flatMap((cluster) =>
      images.filter((names) => names.length > 1).map((names) => ['enter', cluster, ...tag, ...names]),
    ),
  ]
  for (const [command, ...args] of commands) {
    const { code, output } = await capture(join(HARNESS, command), args)
    if (code !== 0) return { problem: `failed to load the images: ${output}`, hint: 'see the output above' }
  }
  return {}
}
