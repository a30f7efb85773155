/**
 * Declares the smoke test of a benchmark. It shows that the benchmark still works, and asserts nothing about speed.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import type { BenchResult } from '../../bench/support/result.ts'

const RUN = join(import.meta.dirname, '../../bench/run.ts')

/** Runs a benchmark in its smoke form. Call it with a literal name, which test/project/benchmarks.test.ts looks for. */
export function smokeTest(name: string): void {
  test(`the benchmark ${name} runs and yields figures`, async ({ signal }) => {
    const env = { ...process.env, HANSE_BENCH_SMOKE: '1' }
    const child = spawn(process.execPath, [RUN, name], { env, signal })
    const [output, errors, [status]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')])
    assert.equal(status, 0, output + errors)
    const results: readonly BenchResult[] = JSON.parse(/^ {2}not recorded: (.*)$/m.exec(output)?.[1] ?? '[]')
    assert.notEqual(results.length, 0, output)
    // The ratio is exempt, because a baseline's CPU time in so short a run can be less than a clock tick.
    const broken = results.filter(({ value, baseline = 0 }) => ![value, baseline].every(Number.isFinite))
    assert.deepEqual(broken, [])
  })
}
