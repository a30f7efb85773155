/**
 * Exponential backoff between attempts, up to a limit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Backoff } from './backoff.ts'
import { seededRandom } from './random.ts'

test('Backoff doubles its delay up to the limit, and resets after a success', () => {
  const backoff = new Backoff({ minMs: 100, maxMs: 1_000 }, seededRandom(1))
  const fullMs = [100, 200, 400, 800, 1_000, 1_000]
  for (const ms of fullMs) {
    const pauseMs = backoff.nextMs()
    assert.ok(pauseMs <= ms && pauseMs >= ms * 0.7, `${pauseMs} of ${ms}`)
  }
  assert.equal(backoff.failures, fullMs.length)
  backoff.reset()
  assert.ok(backoff.nextMs() <= 100)
})
