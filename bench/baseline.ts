/**
 * The release that benchmarks compare this build with.
 */
import { defaultsOf, releasedProgram } from '../test/releases/released.ts'

const RELEASE_0_4_0 = 'd6af859a0'

/** The goal of a figure that must not grow. It allows for noise. */
export const NO_WORSE = { ratioAtMost: 1.05 }

/** Returns the options of a fleet whose servers run release 0.4.0. */
export const baselineRelease = () => ({ program: releasedProgram(RELEASE_0_4_0), defaults: defaultsOf(RELEASE_0_4_0) })
