/**
 * Writes the archive of a release for one architecture, with the pinned Node.
 */
import { createHash } from 'node:crypto'
import { chmodSync, cpSync, existsSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../processes.mjs'
import { inTemporaryFolder, succeed } from './steps.mjs'

const NODE_FILES = ['bin/node', 'LICENSE']

/**
 * @param {string} release - the output of `buildRelease`
 * @param {string} arch - Node's name of the architecture: x64 or arm64
 * @param {string} out - the directory for the archive
 * @returns {Promise<string>} the path of the archive
 */
export async function writeArchive(release, arch, out) {
  const { name, version } = JSON.parse(readFileSync(join(release, 'package.json'), 'utf8'))
  const folder = `${name}-${version}`
  const archive = join(out, `${folder}-linux-${arch}.tar.gz`)
  await inTemporaryFolder(async (staging) => {
    cpSync(release, join(staging, folder), { recursive: true })
    // A temporary directory is private to its owner.
    chmodSync(join(staging, folder), 0o755)
    await copyNode(`node-linux-${arch}`, join(staging, folder))
    await succeed('tar', ['--owner=0', '--group=0', '-czf', archive, '-C', staging, folder])
  })
  return archive
}

/** npm installs only this machine's Node. Another one is downloaded, and must have the lock file's checksum. */
async function copyNode(name, release) {
  const path = `node_modules/${name}`
  const pinned = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')).packages[path]
  if (pinned === undefined) throw new Error(`cannot build the archive: package-lock.json has no package "${name}"`)
  mkdirSync(join(release, path), { recursive: true })
  if (existsSync(join(root, path))) {
    for (const file of NODE_FILES) cpSync(join(root, path, file), join(release, path, file))
    return
  }
  await inTemporaryFolder(async (folder) => {
    await succeed('npm', ['pack', `${name}@${pinned.version}`, '--prefer-offline', '--pack-destination', folder])
    const packed = join(folder, `${name}-${pinned.version}.tgz`)
    if (`sha512-${createHash('sha512').update(readFileSync(packed)).digest('base64')}` !== pinned.integrity) {
      throw new Error(`cannot build the archive: the download of "${name}" differs from package-lock.json`)
    }
    const members = NODE_FILES.map((file) => `package/${file}`)
    await succeed('tar', ['-xzf', packed, '-C', join(release, path), '--strip-components=1', ...members])
  })
}
