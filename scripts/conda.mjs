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
/** Signs releases. Its major versions differ in their defaults and formats. */
export const COSIGN = { from: 'cosign', version: '3.0.4', program: 'cosign', variable: 'HANSE_COSIGN' }
/** The real peer of the takeover tests. It is the only version in conda-forge, and is licensed under the MPL. */
export const CONSUL = { from: 'consul', version: '1.7.3', program: 'consul', variable: 'HANSE_CONSUL' }
/** The authorization service of the gateway tests. */
export const OAUTH2_PROXY = {
  from: 'oauth2-proxy',
  version: '7.15.1',
  program: 'oauth2-proxy',
  variable: 'HANSE_OAUTH2_PROXY',
}
/** A program of `test:applications`. Debian does not ship it. */
export const MONGODB = { from: 'mongodb', version: '7.0', program: 'mongod', variable: 'HANSE_MONGOD' }
/** The programs of `test:ecosystem`. Use only versions of Nomad and Vault that are licensed under the MPL. */
export const ECOSYSTEM = [
  { from: 'nomad', version: '1.6.3', program: 'nomad', variable: 'HANSE_NOMAD' },
  { from: 'vault', version: 'v1.1.3', program: 'vault', variable: 'HANSE_VAULT' },
  { from: 'traefik', version: '3.7.1', program: 'traefik', variable: 'HANSE_TRAEFIK' },
  // Debian's build lacks `consul_sd_configs`.
  { from: 'prometheus', version: '2.34', program: 'prometheus', variable: 'HANSE_PROMETHEUS' },
  { from: 'opentofu', version: '1.11.5', program: 'tofu', variable: 'HANSE_OPENTOFU' },
  // OpenTofu takes the directory of plugins, which is beside `bin`.
  { from: 'terraform-provider-consul', version: '2.23.0', program: '../plugins', variable: 'HANSE_TERRAFORM_PLUGINS' },
]

/**
 * Uses the program that the variable names, if it is set. Otherwise uses the program in PATH if there is one, unless
 * the version is pinned.
 *
 * @param {{ from: string, version?: string, program: string, variable: string }} conda - the package, and the program in it
 * @param {(line: string) => void} say
 * @returns {Promise<{ path: string, problem?: string, hint: string }>} `problem` is set on failure
 */
export async function installConda({ from, version, program, variable }, say) {
  const folder = join(root, '.hanse', 'conda', from)
  const path = join(folder, 'bin', program)
  const hint = `install micromamba, or set ${variable} to the path of "${program}"`
  const chosen = process.env[variable]
  if (chosen) return { path: chosen, hint }
  if (version === undefined && isInPath(program)) return { path: program, hint }
  if (existsSync(path)) return { path, hint }
  if (!isInPath('micromamba')) return { path, problem: 'micromamba is not installed', hint }
  say(`Fetching ${from} with micromamba`)
  const spec = version === undefined ? from : `${from}=${version}`
  const { code, output } = await capture('micromamba', ['create', '-y', '-q', '-p', folder, '-c', 'conda-forge', spec])
  return code === 0 ? { path, hint } : { path, problem: `micromamba exited with code ${code}: ${output.trim()}`, hint }
}
