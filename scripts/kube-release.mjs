/**
 * Gives the cluster tests what an operator has: a release whose image and chart are in a registry, and its installed npm
 * package. HANSE_INSTALLED names the package's `bin` directory, HANSE_RELEASE_IMAGE the image, and
 * HANSE_RELEASE_FILES the directory with the release's files.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { HARNESS } from './kube-clusters.mjs'
import { root } from './processes.mjs'
import { pushChart, writeFiles } from './release/files.mjs'
import { succeed } from './release/steps.mjs'

/** The host's address in the harness. Its nodes pull from this port without TLS. */
const HOST = '172.30.0.1:5000'
const REGISTRY = `${HOST}/mesh`

/**
 * Pushes the image that the harness has built, and installs the package. The registry runs until this process exits.
 *
 * @returns {Promise<{ problem?: string, hint?: string }>}
 */
export async function provideRelease() {
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const image = `${REGISTRY}/hanse:${version}`
  const out = mkdtempSync(join(tmpdir(), 'hanse-release-'))
  const config = join(out, 'registry.json')
  const storage = { filesystem: { rootdirectory: join(out, 'blobs') } }
  writeFileSync(config, JSON.stringify({ version: '0.1', storage, http: { addr: HOST } }))
  const registry = spawn('setpriv', ['--pdeathsig', 'KILL', 'docker-registry', 'serve', config], { stdio: 'ignore' })
  registry.unref()
  process.once('exit', () => rmSync(out, { recursive: true, force: true }))
  try {
    const { chart, files } = await writeFiles({ out, helm: 'helm', image, architectures: [] })
    if (registry.exitCode !== null) throw new Error(`the registry cannot listen on ${HOST}`)
    await Promise.all([
      succeed(join(HARNESS, 'buildah'), ['push', '--tls-verify=false', `hanse:${version}`, `docker://${image}`]),
      pushChart({ helm: 'helm', chart, registry: REGISTRY, isPlainHttp: true }),
      succeed('npm', ['install', '--global', '--prefer-offline', '--prefix', join(out, 'npm'), files[0]]),
    ])
  } catch (error) {
    return { problem: `cannot provide a release: ${error.message}`, hint: `stop any other registry at ${HOST}` }
  }
  process.env.HANSE_INSTALLED = join(out, 'npm', 'bin')
  process.env.HANSE_RELEASE_IMAGE = image
  process.env.HANSE_RELEASE_FILES = out
  return {}
}
