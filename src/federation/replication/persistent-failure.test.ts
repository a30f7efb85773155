/**
 * Tests that a persistent failure logs one warning, and that a transient startup failure logs none.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { FAILURE_WARNING_DELAY_MS, PersistentFailureTracker } from './persistent-failure.ts'

test('PersistentFailureTracker warns once when a failure persists, and again only after a success', () => {
  const clock = new ManualClock()
  const failure = new PersistentFailureTracker(clock)
  const after = (ms: number) => {
    clock.advance(ms)
    return failure.failed()
  }
  assert.deepEqual(
    [after(0), after(FAILURE_WARNING_DELAY_MS - 1), after(1), after(FAILURE_WARNING_DELAY_MS)],
    ['debug', 'debug', 'warn', 'debug'],
  )
  failure.succeeded()
  assert.deepEqual([after(FAILURE_WARNING_DELAY_MS), after(FAILURE_WARNING_DELAY_MS)], ['debug', 'warn'])
})
