/**
 * The sharing, queueing and pacing of traffic queries.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { ManualClock, Metrics } from '#base'
import { CoalescingQueryQueue, ThrottledReadQueue, TRAFFIC_QUERY_CACHE_TTL_MS } from './query-limits.ts'

test('a result is shared for a second, and a failure is not kept', async () => {
  const clock = new ManualClock()
  const queries = new CoalescingQueryQueue<number>({ clock, metrics: new Metrics() })
  await assert.rejects(queries.run('key', 'client', () => Promise.reject(new Error('failed'))))
  let runs = 0
  const run = () => queries.run('key', 'client', async () => ++runs)
  assert.deepEqual([await run(), await run()], [1, 1])
  clock.advance(TRAFFIC_QUERY_CACHE_TTL_MS)
  assert.equal(await run(), 2)
})

test('a client that floods the queue is rejected, and another client is served', async () => {
  const queries = new CoalescingQueryQueue<string>({ clock: new ManualClock(), metrics: new Metrics() })
  const flood = Array.from({ length: 100 }, (_, at) => queries.run(`${at}`, 'greedy', async () => 'served'))
  const other = queries.run('other', 'modest', async () => 'served')
  const rejected = (await Promise.allSettled(flood)).filter((each) => each.status === 'rejected')
  assert.equal(rejected.length, 21)
  assert.match(rejected[0]?.reason.message, /^Too many traffic queries/)
  assert.equal(await other, 'served')
})

test('after an expensive read, the next one waits twice as long', async () => {
  const clock = new ManualClock()
  const reads = new ThrottledReadQueue({ clock, metrics: new Metrics() })
  await reads.run('client', () => clock.advance(100))
  const next = reads.run('client', () => clock.nowMs())
  for (let step = 0; step < 3; step++) {
    await turn()
    clock.advance(100)
  }
  assert.equal(await next, 300)
})
