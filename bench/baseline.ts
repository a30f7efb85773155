/**
 * The release that benchmarks compare this build with.
 */
import { defaultsOf, releasedProgram } from '../test/releases/released.ts'

const RELEASE_0_3_0 = '65b1d807'

/** Returns the options of a fleet whose servers run release 0.3.0. */
export const baselineRelease = () => ({ program: releasedProgram(RELEASE_0_3_0), defaults: defaultsOf(RELEASE_0_3_0) })
