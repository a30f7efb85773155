/**
 * The release that benchmarks compare this build with.
 */
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { defaultsOf, releasedProgram } from '../../test/releases/released.ts'
import { releaseOf } from './provenance.ts'

const RELEASE_0_4_0 = 'd6af859a0'
const RELEASE_0_5_0 = 'e0f0cb121'

/** The goal of a figure that must not grow. It allows for noise. */
export const NO_WORSE = { ratioAtMost: 1.05 }

/** Returns the options of a fleet whose servers run release 0.4.0. */
export const baselineRelease = () => ({ program: releasedProgram(RELEASE_0_4_0), defaults: defaultsOf(RELEASE_0_4_0) })

/** Returns the checkout that HANSE_BASELINE names, or else one of release 0.5.0. */
export const baselineCheckout = (): string =>
  process.env['HANSE_BASELINE'] || resolve(releasedProgram(RELEASE_0_5_0), '../../..')

/** Returns the version of another checkout's build, and the options of a fleet whose servers run it with its defaults. */
export function checkoutRelease(checkout: string) {
  const program = resolve(checkout, 'dist/bin/hanse')
  if (!existsSync(program)) throw new Error(`${program} does not exist: run "npm run build" in ${checkout}`)
  const version = releaseOf(program)
  // Up to 0.6.0, a release has its newest behavior only with this setting.
  const defaults = /^0\.[3-6](?=\.)/.exec(version)?.[0]
  return { program, defaults, version }
}
