/**
 * Checks the smoke tests against the table of benchmarks, so that no benchmark can be added without one, and that
 * no saved result is stale.
 */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { HANSE_VERSION } from '#base'
import { BENCHMARKS, ON_CLUSTERS } from '../../bench/benchmarks.ts'
import { recordedResults } from '../../bench/support/report.ts'
import { root } from './checkout.ts'

test('every benchmark that needs no clusters has one smoke test', () => {
  const tested = globSync('test/bench-smoke/*.test.ts', { cwd: root })
    .flatMap((file) => [...readFileSync(join(root, file), 'utf8').matchAll(/^smokeTest\('(.+)'\)$/gm)])
    .map(([, name]) => name)
  assert.deepEqual([...tested, ...ON_CLUSTERS].sort(), Object.keys(BENCHMARKS).sort())
})

test('every saved result is from this release or the previous one', () => {
  const previous = [...readFileSync(join(root, 'CHANGELOG.md'), 'utf8').matchAll(/^## (\d+\.\d+\.\d+)/gm)][1]?.[1]
  const results = Object.entries(recordedResults())
  assert.ok(results.length > 0)
  const stale = results.filter(([, { release }]) => ![HANSE_VERSION, previous].includes(release.split(',')[0]))
  assert.deepEqual(
    stale.map(([name]) => name),
    [],
  )
})
