/**
 * Finds out which release and which generation of defaults a benchmark measures, so that no benchmark declares them.
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DEFAULTS_GENERATIONS } from '#base'
import type { BenchResult } from './result.ts'

/** Returns the version of a `hanse` command, which need not be this checkout's. */
export const releaseOf = (program: string): string =>
  /^Hanse v(\S+)/m.exec(execFileSync(program, ['version'], { encoding: 'utf8' }))?.[1] ?? 'unknown'

/** Runs a benchmark. `defaults` is the newest generation that reportDefaults() saw, because a baseline's is older. */
export async function runObservingDefaults(run: () => Promise<readonly BenchResult[]>) {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-bench-'))
  const file = join(folder, 'defaults')
  writeFileSync(file, '')
  process.env.HANSE_BENCH_DEFAULTS_FILE = file
  try {
    const results = await run()
    const seen = readFileSync(file, 'utf8').split('\n')
    return { defaults: DEFAULTS_GENERATIONS.findLast((each) => seen.includes(each)) ?? 'none', results }
  } finally {
    process.env.HANSE_BENCH_DEFAULTS_FILE = ''
    rmSync(folder, { recursive: true, force: true })
  }
}
