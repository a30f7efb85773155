/**
 * Unpacks earlier releases from the git history, so that tests can run them with this checkout's packages.
 */
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
/** Limit on the output of `git archive`. */
const MAX_ARCHIVE_BYTES = 268_435_456

/** The released commits, oldest first. The first three report version 0.1.0, and `298de0fd` is 0.2.0. */
export const RELEASES = ['77d8d88', 'dcb3d7b', '1fa59881', '298de0fd'] as const
export type Release = (typeof RELEASES)[number]

/** Checks whether a release supports Envoy, pods, and intentions that match on the caller's datacenter. */
export const supportsEnvoy = (release: Release): boolean => RELEASES.indexOf(release) >= RELEASES.indexOf('1fa59881')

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
  symlinkSync(join(ROOT, 'node_modules'), join(place, 'node_modules'))
  // Releases with Envoy support generate the Envoy API definitions at install time.
  if (existsSync(join(place, 'scripts', 'envoy-messages.mjs'))) {
    const script = "await (await import('./scripts/envoy-messages.mjs')).ensureEnvoyMessages()"
    execFileSync(process.execPath, ['--input-type=module', '--eval', script], { cwd: place })
  }
  return program
}
