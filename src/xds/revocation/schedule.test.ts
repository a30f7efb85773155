/**
 * Tests the timing of connection revocation in Envoy, with a manual clock.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectionCloseSchedule } from './schedule.ts'

test('closing starts once Envoy has ACKed the new rules, and lasts a limited time', () => {
  const ended = new ConnectionCloseSchedule()
  assert.equal(ended.step(0, true), undefined)
  ended.add(['api'])
  assert.equal(ended.step(5_000, false), undefined, 'callers would reconnect under the old rules')
  assert.deepEqual([...ended.current], [])
  assert.equal(ended.step(5_100, true), 8_100)
  assert.deepEqual([...ended.current], ['api'])
  assert.equal(ended.step(8_100, true), undefined)
  assert.deepEqual([...ended.current], [])
})

test('a revocation during another one starts after a pause, so that Envoy sees the first one finish', () => {
  const ended = new ConnectionCloseSchedule()
  ended.step(0, true)
  ended.add(['api'])
  ended.step(1_000, true)
  ended.add(['db'])
  assert.equal(ended.step(1_500, true), 2_000)
  assert.equal(ended.step(2_000, true), 3_000)
  assert.deepEqual([...ended.current], [])
  ended.step(3_000, true)
  assert.deepEqual([...ended.current], ['db'])
})

test('closing is delayed for an Envoy that has just started', () => {
  const ended = new ConnectionCloseSchedule()
  ended.add(['api'])
  assert.equal(ended.step(5_000, false), undefined)
  assert.equal(ended.step(6_000, true), 7_000)
  assert.deepEqual([...ended.current], [])
})
