/**
 * The clock by which the fleet benchmark models servers that have a core each.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OwnCoreClock } from '../../bench/fleet/own-core-clock.ts'

/** Returns a clock over two threads, and a function that lets them work, and returns the time since the start. */
function twoServers() {
  const threads = [1, 2].map((pid) => ({ pid, cpuMs: 1_000 * pid, isRunnable: false }))
  const clock = new OwnCoreClock(() => threads)
  clock.tick(0)
  const startMs = clock.nowMs()
  /** @param work - the CPU time of each thread; undefined for a thread that sleeps */
  const tick = (idleMs: number, ...work: (number | undefined)[]) => {
    for (const [at, thread] of threads.entries()) {
      thread.cpuMs += work[at] ?? 0
      thread.isRunnable = work[at] !== undefined
    }
    clock.tick(idleMs)
    return Math.round(clock.nowMs() - startMs)
  }
  return { clock, tick }
}

test('the own-core clock counts CPU time and idle time, but no waits for a CPU', () => {
  const { tick } = twoServers()
  assert.equal(tick(100), 100)
  assert.equal(tick(500, 20), 120)
  assert.equal(tick(500, 0), 120)
  // The thread may have waited for most of the tick in which it fell asleep.
  assert.equal(tick(500), 120)
  assert.equal(tick(30), 150)
})

test('servers that take turns on a CPU work in parallel on the own-core clock', () => {
  const { tick } = twoServers()
  assert.equal(tick(0, 30, 0), 0)
  assert.equal(tick(0, 0, 30), 30)
  assert.equal(tick(0, 200, 0), 180, 'a starved server holds the clock back by at most 50 ms')
})

test('timers follow the own-core clock, and none is lost when it stops', () => {
  const { clock, tick } = twoServers()
  const fired: number[] = []
  for (const ms of [10, 1_000]) clock.after(ms, () => fired.push(ms))
  clock.after(5, () => fired.push(5))()
  tick(2_000, 20)
  assert.deepEqual(fired, [10])
  clock.stop()
  assert.deepEqual(fired, [10, 1_000])
})
