/**
 * Downloads etcd from Debian, Ubuntu or conda-forge and unpacks it into a git-ignored directory of the checkout. It
 * needs no privileges, installs nothing system-wide and starts no service.
 */
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { capture, isInPath, root } from './processes.mjs'

/** The final location. A download is moved here only when it is complete. */
const FOLDER = join(root, '.hanse', 'etcd')
const HINT = 'install etcd 3.4 or newer in PATH'

/** Package managers with the same command line, in order of preference. */
const CONDA = ['micromamba', 'mamba', 'conda']

/**
 * @param {(line: string) => void} say
 * @returns {Promise<{ path: string, problem?: string, hint: string }>} `problem` is set on failure
 */
export async function installEtcd(say) {
  const installed = () => ['usr/bin/etcd', 'bin/etcd'].map((path) => join(FOLDER, path)).find(existsSync)
  const found = installed()
  if (found !== undefined) return { path: found, hint: HINT }
  const conda = CONDA.find((program) => isInPath(program))
  const ways = [
    ...(isInPath('apt-get') ? [{ from: 'the distribution', fetch: unpackDebian }] : []),
    ...(conda === undefined ? [] : [{ from: 'conda-forge', fetch: (folder) => createWithConda(conda, folder) }]),
  ]
  let problem = 'cannot download etcd: neither apt-get nor conda is installed'
  for (const { from, fetch } of ways) {
    say(`Fetching etcd from ${from}`)
    const partial = `${FOLDER}.partial`
    rmSync(partial, { recursive: true, force: true })
    mkdirSync(partial, { recursive: true })
    const result = await fetch(partial)
    if (result.code === 0) {
      rmSync(FOLDER, { recursive: true, force: true })
      renameSync(partial, FOLDER)
      const path = installed()
      if (path !== undefined) return { path, hint: HINT }
    }
    rmSync(partial, { recursive: true, force: true })
    problem = `failed to download etcd from ${from} (exit code ${result.code}): ${result.output.trim()}`
  }
  return { path: '', problem, hint: HINT }
}

async function unpackDebian(folder) {
  const download = () => capture('env', ['-C', folder, 'apt-get', 'download', 'etcd-server'])
  let result = await download()
  // The usual cause is missing or outdated package lists, which only root can update.
  if (result.code !== 0 && process.getuid?.() === 0) {
    await capture('apt-get', ['update'])
    result = await download()
  }
  if (result.code !== 0) return result
  const [file = ''] = readdirSync(folder)
  const unpacked = await capture('dpkg-deb', ['-x', join(folder, file), folder])
  rmSync(join(folder, file), { force: true })
  return unpacked
}

function createWithConda(program, folder) {
  return capture(program, ['create', '--yes', '--prefix', folder, '--channel', 'conda-forge', 'etcd'])
}
