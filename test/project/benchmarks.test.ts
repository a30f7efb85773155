/**
 * Checks the smoke tests against the table of benchmarks, so that no benchmark can be added without one.
 */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { BENCHMARKS, ON_CLUSTERS } from '../../bench/benchmarks.ts'
import { root } from './checkout.ts'

test('every benchmark that needs no clusters has one smoke test', () => {
  const tested = globSync('test/bench-smoke/*.test.ts', { cwd: root })
    .flatMap((file) => [...readFileSync(join(root, file), 'utf8').matchAll(/^smokeTest\('(.+)'\)$/gm)])
    .map(([, name]) => name)
  assert.deepEqual([...tested, ...ON_CLUSTERS].sort(), Object.keys(BENCHMARKS).sort())
})
