/**
 * Installs programs from conda-forge with micromamba, into a git-ignored directory of the checkout.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { capture, isInPath, root } from './processes.mjs'

/** The S3 server for the backup tests. Debian does not ship one. */
export const SEAWEEDFS = { from: 'seaweedfs', program: 'weed', variable: 'HANSE_WEED' }
export const HELM = { from: 'kubernetes-helm', program: 'helm', variable: 'HANSE_HELM' }
/** The linter of GitHub Actions workflows. */
export const ACTIONLINT = { from: 'actionlint', program: 'actionlint', variable: 'HANSE_ACTIONLINT' }

/**
 * Uses the program in PATH if there is one.
 *
 * @param {{ from: string, program: string }} conda - the package, and the program in it
 * @param {(line: string) => void} say
 * @returns {Promise<{ path: string, problem?: string, hint: string }>} `problem` is set on failure
 */
export async function installConda({ from, program }, say) {
  const folder = join(root, '.hanse', 'conda', from)
  const path = join(folder, 'bin', program)
  const hint = `install micromamba, or put "${program}" in PATH`
  if (isInPath(program)) return { path: program, hint }
  if (existsSync(path)) return { path, hint }
  if (!isInPath('micromamba')) return { path, problem: 'micromamba is not installed', hint }
  say(`Fetching ${from} with micromamba`)
  const { code, output } = await capture('micromamba', ['create', '-y', '-q', '-p', folder, '-c', 'conda-forge', from])
  return code === 0 ? { path, hint } : { path, problem: `micromamba exited with code ${code}: ${output.trim()}`, hint }
}
