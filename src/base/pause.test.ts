/**
 * A pause finishes on its timeout, on `end()`, or on the abort signal.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from './clock.ts'
import { InterruptibleSleep } from './pause.ts'

test('Pause finishes on timeout, on end() and on abort', async () => {
  const clock = new ManualClock()
  const pause = new InterruptibleSleep(clock)
  const stop = new AbortController()
  const inTime = pause.wait(100, stop.signal)
  clock.advance(100)
  await inTime
  const early = pause.wait(100, stop.signal)
  pause.end()
  await early
  // `end()` affects only one pause: the next pause lasts its full time.
  let over = false
  const last = pause.wait(100, stop.signal).then(() => {
    over = true
  })
  clock.advance(99)
  await new Promise((resolve) => setImmediate(resolve))
  assert.equal(over, false)
  stop.abort(new Error('done'))
  await last
})
