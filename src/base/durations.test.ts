/**
 * Exact parsing and formatting of Go durations of any length.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatDuration, type Nanoseconds, parseDuration, parseNanoseconds } from './index.ts'

const CASES: readonly (readonly [text: string, ns: Nanoseconds])[] = [
  ['0s', 0],
  ['1ns', 1],
  ['1.5µs', 1_500],
  ['-500ms', -500_000_000],
  ['1m0s', 60_000_000_000],
  ['72h0m0.5s', 259_200_500_000_000],
  ['8760h0m0s', 31_536_000_000_000_000n],
  ['2501h59m59.254740991s', Number.MAX_SAFE_INTEGER],
  ['2501h59m59.254740993s', 2n ** 53n + 1n],
  ['2562047h47m16.854775807s', 2n ** 63n - 1n],
  ['-2562047h47m16.854775807s', 1n - 2n ** 63n],
]

test('parseNanoseconds() and formatDuration() keep every nanosecond, even beyond 104 days', () => {
  for (const [text, ns] of CASES) {
    assert.equal(formatDuration(ns), text)
    assert.equal(parseNanoseconds(text), ns, text)
  }
})

test('parseNanoseconds() accepts common notations and rejects invalid durations', () => {
  assert.equal(parseNanoseconds('1h30m'), 5_400_000_000_000)
  assert.equal(parseNanoseconds('+.5s'), 500_000_000)
  assert.equal(parseNanoseconds('0'), 0)
  assert.equal(parseDuration('87600h'), 315_360_000_000_000_000)
  for (const text of ['', '-', '5', '1d', '1h ', 'h', '3000000h', `${'9'.repeat(200)}h`]) {
    assert.equal(parseNanoseconds(text), undefined, text)
  }
})
