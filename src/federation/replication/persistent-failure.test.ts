/**
 * Tests that a persistent failure logs one warning, and that a transient startup failure logs none.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { PersistentFailureTracker, WARN_AFTER_MS } from './persistent-failure.ts'

test('PersistentFailureTracker warns once when a failure persists, and again only after a success', () => {
  const clock = new ManualClock()
  const failure = new PersistentFailureTracker(clock)
  const after = (ms: number) => {
    clock.advance(ms)
    return failure.failed()
  }
  assert.deepEqual(
    [after(0), after(WARN_AFTER_MS - 1), after(1), after(WARN_AFTER_MS)],
    ['debug', 'debug', 'warn', 'debug'],
  )
  failure.succeeded()
  assert.deepEqual([after(WARN_AFTER_MS), after(WARN_AFTER_MS)], ['debug', 'warn'])
})
