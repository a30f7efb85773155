/**
 * Tests the suspicion timeout as a function of the number of confirmations.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gossipTiming } from '../pool/timing.ts'
import { Suspicion, suspicionLimits, suspicionTimeoutMs } from './suspicion.ts'

const lan = gossipTiming('lan')

test('suspicionLimits() grow with the logarithm of the pool size, and expect confirmations only in large enough pools', () => {
  assert.deepEqual(suspicionLimits(lan, 3), { wanted: 0, minMs: 4000, maxMs: 24_000 })
  assert.deepEqual(suspicionLimits(lan, 4), { wanted: 2, minMs: 4000, maxMs: 24_000 })
  assert.deepEqual(suspicionLimits(lan, 100), { wanted: 2, minMs: 8000, maxMs: 48_000 })
  // log10(500) = 2.69897, cut to 2.698
  assert.equal(suspicionLimits(lan, 500).minMs, 4 * 2698)
  assert.equal(suspicionLimits(gossipTiming('wan'), 10).minMs, 30_000)
})

test('suspicionTimeoutMs() starts at the maximum and reaches the minimum with the expected confirmations', () => {
  const limits = { wanted: 3, minMs: 2000, maxMs: 30_000 }
  const times = [0, 1, 2, 3].map((confirmations) => suspicionTimeoutMs(limits, confirmations))
  assert.deepEqual(times, [30_000, 16_000, 7810, 2000])
  assert.equal(suspicionTimeoutMs({ ...limits, wanted: 0 }, 0), 2000)
})

test('Suspicion.confirm() counts each node once, excludes the first accuser, and stops at the expected number', () => {
  const suspicion = new Suspicion({ wanted: 2, minMs: 1000, maxMs: 6000 }, 'a', 500)
  assert.equal(suspicion.dueMs, 6500)
  assert.equal(suspicion.confirm('a'), false)
  assert.equal(suspicion.confirm('b'), true)
  assert.equal(suspicion.confirm('b'), false)
  assert.equal(suspicion.confirm('c'), true)
  assert.equal(suspicion.dueMs, 1500)
  assert.equal(suspicion.confirm('d'), false)
})
