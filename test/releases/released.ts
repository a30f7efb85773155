/**
 * Unpacks earlier releases from the git history, so that tests can run them with their own packages and their own Node.
 * Running this file builds them all.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
/** Limit on the output of `git archive`. */
const MAX_ARCHIVE_BYTES = 268_435_456
/** npm can wait for ever on a stalled download. The suite repeats a preparation that has failed. */
const INSTALL_TIMEOUT_MS = 4 * 60_000
const INSTALL = [
  'ci',
  '--ignore-scripts',
  '--include=dev',
  '--prefer-offline',
  '--no-audit',
  '--no-fund',
  '--loglevel=error',
]

/**
 * The released commits, oldest first. The first three report version 0.1.0, `298de0fd` is 0.2.0, `65b1d807` is 0.3.0,
 * `d6af859a0` is 0.4.0, `e0f0cb121` is 0.5.0, and `2a6b7676f` is 0.6.0.
 */
export const RELEASES = [
  '77d8d88',
  'dcb3d7b',
  '1fa59881',
  '298de0fd',
  '65b1d807',
  'd6af859a0',
  'e0f0cb121',
  '2a6b7676f',
] as const
export type Release = (typeof RELEASES)[number]

/** The only release that can run beside this one, in a rolling upgrade or a rollback. */
export const PREVIOUS_RELEASE = '2a6b7676f' satisfies Release

/** Checks whether a release supports Envoy, pods, and intentions that match on the caller's datacenter. */
export const supportsEnvoy = (release: Release): boolean => RELEASES.indexOf(release) >= RELEASES.indexOf('1fa59881')

/** The releases from 0.3.0 on, which have lanes, client agents and backups with settings. */
export const SINCE_0_3: readonly Release[] = RELEASES.slice(RELEASES.indexOf('65b1d807'))

/** The releases from 0.4.0 on, which have outbound-only members and can be a cluster's external servers. */
export const SINCE_0_4: readonly Release[] = RELEASES.slice(RELEASES.indexOf('d6af859a0'))

/** The releases from 0.5.0 on, which have local entries, roles for people, egress control and Vault as the mesh CA. */
export const SINCE_0_5: readonly Release[] = RELEASES.slice(RELEASES.indexOf('e0f0cb121'))

/** The releases from 0.6.0 on, which have blocks and peerings, and enforce JWT providers. */
export const SINCE_0_6: readonly Release[] = RELEASES.slice(RELEASES.indexOf('2a6b7676f'))

const GENERATIONS: Readonly<Partial<Record<Release, string>>> = {
  '65b1d807': '0.3',
  d6af859a0: '0.4',
  e0f0cb121: '0.5',
  '2a6b7676f': '0.6',
}

/** Returns the generation of defaults that a new installation of a release selects; empty before 0.3.0. */
export const defaultsOf = (release: Release): string => GENERATIONS[release] ?? ''

/**
 * Unpacks a release into a subdirectory of `folder`.
 *
 * @returns the path of its `hanse` command
 */
export function unpackRelease(release: string, folder: string): string {
  const place = join(folder, release)
  const program = join(place, 'bin', 'hanse')
  if (existsSync(program)) return program
  if (spawnSync('git', ['cat-file', '-e', `${release}^{commit}`], { cwd: ROOT }).status !== 0) {
    throw new Error(
      `Cannot test against release ${release}: this clone does not have the commit. Run "git fetch --unshallow" first`,
    )
  }
  mkdirSync(place, { recursive: true })
  const archive = execFileSync('git', ['archive', release], { cwd: ROOT, maxBuffer: MAX_ARCHIVE_BYTES })
  execFileSync('tar', ['-x', '-C', place], { input: archive })
  execFileSync('npm', INSTALL, { cwd: place, timeout: INSTALL_TIMEOUT_MS, killSignal: 'SIGKILL' })
  // Releases with Envoy support generate the Envoy API definitions at install time.
  callScript(place, 'envoy-messages.mjs', 'ensureEnvoyMessages')
  return program
}

/**
 * Returns the `hanse` command of a release. It is built once per checkout, because freshly unpacked source takes several
 * seconds to start. `77d8d88` has no build and runs from its source.
 *
 * The first call downloads packages, so make it before entering a network namespace.
 */
export function releasedProgram(release: string): string {
  const cache = join(ROOT, '.hanse', 'released')
  const place = join(cache, release)
  if (!existsSync(place)) {
    mkdirSync(cache, { recursive: true })
    const staging = mkdtempSync(join(cache, 'partial-'))
    try {
      unpackRelease(release, staging)
      callScript(join(staging, release), 'build.mjs', 'buildRelease')
      renameSync(join(staging, release), place)
    } catch (error) {
      // A suite that runs in parallel may have finished first.
      if (!existsSync(place)) throw error
    } finally {
      rmSync(staging, { recursive: true, force: true })
    }
  }
  return join(place, existsSync(join(place, 'dist')) ? 'dist' : '', 'bin', 'hanse')
}

/** Calls a function of a release's script, if it has that script. Run as a command, the script would reinstall the packages. */
function callScript(place: string, file: string, name: string): void {
  if (!existsSync(join(place, 'scripts', file))) return
  const script = `await (await import('./scripts/${file}')).${name}()`
  execFileSync(join(place, 'scripts', 'node.sh'), ['--input-type=module', '--eval', script], { cwd: place })
}

if (import.meta.main) for (const release of RELEASES) releasedProgram(release)
