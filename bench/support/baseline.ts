/**
 * The release that benchmarks compare this build with.
 */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { PREVIOUS_RELEASE, releasedProgram } from '../../test/releases/released.ts'
import { releaseOf } from './provenance.ts'

/** The goal of a figure that must not grow. It allows for noise. */
export const NO_WORSE = { ratioAtMost: 1.05 }

/**
 * Returns the version of the previous release, or of the built checkout that HANSE_BASELINE names, and the options of a
 * fleet whose servers run it. The first call downloads packages, so make it before entering a network namespace.
 */
export function baselineRelease() {
  const checkout = process.env['HANSE_BASELINE']
  const program = checkout ? resolve(checkout, 'dist/bin/hanse') : releasedProgram(PREVIOUS_RELEASE)
  if (!existsSync(program)) throw new Error(`${program} does not exist: run "npm run build" in ${checkout}`)
  const version = releaseOf(program)
  // Up to 0.6.0, a release has its newest behavior only with this setting.
  const defaults = /^0\.[3-6](?=\.)/.exec(version)?.[0]
  return { program, defaults, version }
}
