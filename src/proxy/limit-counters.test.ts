/**
 * Tests how a built-in proxy reports its reached limits.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LimitCounters } from './limit-counters.ts'

test('counts are reported once', () => {
  const counters = new LimitCounters()
  counters.reached('MaxConnections', 'api')
  counters.reached('MaxConnections', 'api')
  assert.deepEqual(counters.take(), [{ Limit: 'MaxConnections', Upstream: 'api', Count: 2 }])
  assert.deepEqual(counters.take(), [])
})
