/**
 * Tests draining the RPC port at shutdown: writes may finish, and queries get only a short grace period.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { InFlightRpcTracker } from './drain.ts'

function drained(unacknowledgedCount = 0) {
  const clock = new ManualClock()
  const drain = new InFlightRpcTracker()
  let told = false
  const port = {
    unacknowledgedCount,
    goAway: () => {
      told = true
    },
  }
  const over = drain.run(port, clock)
  assert.ok(told, 'clients are redirected first')
  /** Advances the clock and returns whether the drain has finished. */
  const passed = async (ms: number) => {
    for (let gone = 0; gone < ms; gone += 10) {
      clock.advance(10)
      await new Promise((resolve) => setImmediate(resolve))
    }
    return drain.over
  }
  /** Starts a call and returns a function that completes it. */
  const call = (writes: boolean) => {
    const { promise, resolve } = Promise.withResolvers<void>()
    void drain.count(promise, writes)
    return resolve
  }
  return { port, passed, call, over }
}

test('an idle server stops immediately', async () => {
  const { over } = drained()
  await over
})

test('a blocking query gets half a second to finish', async () => {
  const { passed, call, port } = drained(1)
  call(false)
  port.unacknowledgedCount = 0
  assert.equal(await passed(400), false)
  assert.equal(await passed(200), true)
})

test('the drain waits for a write to complete', async () => {
  const { passed, call, port } = drained(1)
  const answer = call(true)
  port.unacknowledgedCount = 0
  assert.equal(await passed(5_000), false)
  answer()
  assert.equal(await passed(20), true)
})

test('a write that never completes does not block the drain forever', async () => {
  const { passed, call, port } = drained(1)
  call(true)
  port.unacknowledgedCount = 0
  assert.equal(await passed(11_000), true)
})

test('a write from a client that learns of the drain late still completes', async () => {
  const { passed, call, port } = drained(1)
  assert.equal(await passed(1_000), false)
  const answer = call(true)
  port.unacknowledgedCount = 0
  assert.equal(await passed(5_000), false)
  answer()
  assert.equal(await passed(20), true)
})

test('clients that never acknowledge the drain do not block it forever', async () => {
  const { passed } = drained(2)
  assert.equal(await passed(2_900), false)
  assert.equal(await passed(200), true)
})
