/**
 * Finds out which release a benchmark measures, so that no benchmark declares it.
 */
import { execFileSync } from 'node:child_process'

/** Returns the version of a `hanse` command, which need not be this checkout's. */
export const releaseOf = (program: string): string =>
  /^Hanse v(\S+)/m.exec(execFileSync(program, ['version'], { encoding: 'utf8' }))?.[1] ?? 'unknown'
