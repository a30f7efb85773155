/**
 * The process clock: timers longer than the runtime supports, and tasks that throw.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimerErrorHandler, sleep, systemClock } from './clock.ts'

test('timers of a year do not fire immediately', async () => {
  const yearMs = 365 * 86_400_000
  const ran: string[] = []
  const timers = [
    systemClock.after(yearMs, () => ran.push('after')),
    systemClock.every(yearMs, () => ran.push('every')),
    systemClock.after(Number.POSITIVE_INFINITY, () => ran.push('never')),
  ]
  const alive = setInterval(() => {}, 1_000)
  await sleep(systemClock, 20)
  clearInterval(alive)
  for (const timer of timers) timer.cancel()
  assert.deepEqual(ran, [])
})

test('a task that throws is reported, and its timer keeps running', async (t) => {
  t.after(() => setTimerErrorHandler(undefined))
  const told: string[] = []
  setTimerErrorHandler((thrown) => told.push(String(thrown)))
  let runs = 0
  const { promise: done, resolve } = Promise.withResolvers<void>()
  const alive = setInterval(() => {}, 1_000)
  const timer = systemClock.every(1, () => {
    if (++runs === 3) resolve()
    throw new Error(`run ${runs}`)
  })
  await done
  timer.cancel()
  systemClock.after(0, async () => {
    throw new Error('later')
  })
  await sleep(systemClock, 5)
  clearInterval(alive)
  assert.deepEqual(told, ['Error: run 1', 'Error: run 2', 'Error: run 3', 'Error: later'])
})
