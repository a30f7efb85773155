/**
 * Failed and repeated calls while applications, pods and mesh gateways fail, beside the same clients without the mesh.
 * Requires root and HANSE_ENVOY. bench/failures/main.ts runs parts of it.
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { BenchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

/** Runs all events, the sequences, and the comparison of CPU time. */
export async function run(): Promise<readonly BenchResult[]> {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-bench-'))
  const [main, file] = [join(import.meta.dirname, 'main.ts'), join(folder, 'results')]
  try {
    execFileSync(
      process.execPath,
      [...process.execArgv, main, '--results', file, ...sized([], ['--seconds=1', '--seeds=1-2'])],
      {
        stdio: 'inherit',
      },
    )
    const lines = readFileSync(file, 'utf8').trim().split('\n')
    return lines.map((line) => JSON.parse(line))
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
