/**
 * Tests the order of rebuilds, and that they leave time for I/O.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ManualClock } from '#base'
import { PendingChanges, RebuildScheduler } from './rebuild-scheduler.ts'

/** Starts proxies whose rebuilds take a millisecond each. */
function fleet(length: number) {
  const clock = new ManualClock()
  const scheduler = new RebuildScheduler(clock)
  const rebuilt: number[] = []
  const proxies = Array.from({ length }, () => new PendingChanges(scheduler))
  const follow = async (changes: PendingChanges, at: number) => {
    for (;;) {
      await changes.next()
      clock.advance(1)
      rebuilt.push(at)
    }
  }
  for (const [at, changes] of proxies.entries()) void follow(changes, at)
  const run = async (ticks: number) => {
    clock.advance(10)
    for (let tick = 0; tick < ticks; tick++) await setImmediate()
    return rebuilt.splice(0)
  }
  return { proxies, run, scheduler }
}

test('a burst rebuilds each proxy once, a few in each tick, and a deny overtakes it', async () => {
  const { proxies, run } = fleet(100)
  for (let change = 0; change < 50; change++) for (const proxy of proxies) proxy.add()
  assert.deepEqual(await run(1), [0, 1, 2, 3])
  proxies[99]?.add(true)
  proxies[99]?.add()
  assert.deepEqual(await run(1), [99, 4, 5, 6])
  assert.equal((await run(100)).length, 92)
})

test('denies do not starve other changes', async () => {
  const { proxies, run } = fleet(100)
  for (const [at, proxy] of proxies.entries()) proxy.add(at > 0)
  assert.equal((await run(100)).indexOf(0), 8)
})

test('a change during a build causes another build', async (context) => {
  const { scheduler, run } = fleet(0)
  const changes = new PendingChanges(scheduler)
  const rebuild = context.mock.fn()
  changes.add()
  void changes.next().then(rebuild)
  await run(1)
  assert.equal(rebuild.mock.callCount(), 1)
})
