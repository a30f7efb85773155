/**
 * Tests the group commit delay: none for a single writer, otherwise until the expected writers arrive or a timeout.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { GroupCommitDelay } from './batch-delay.ts'

function delayed(sent: number, behind: number, tookMs: number) {
  const clock = new ManualClock()
  const made = new GroupCommitDelay(clock)
  let over = false
  void made.next(sent, behind, tookMs).then(() => {
    over = true
  })
  const goes = async () => {
    await new Promise((resolve) => setImmediate(resolve))
    return over
  }
  return { clock, made, goes }
}

test('a single writer is not delayed', async () => {
  assert.equal(await delayed(1, 0, 100).goes(), true)
})

test('a batch is sent as soon as the writers of the previous batch and those queued behind it have arrived', async () => {
  const { made, goes } = delayed(3, 2, 100)
  made.waiting(4)
  assert.equal(await goes(), false)
  made.waiting(5)
  assert.equal(await goes(), true)
})

/** Measures how long a batch waits if no writer joins it. */
async function waitOf(made: GroupCommitDelay, clock: ManualClock, tookMs: number): Promise<number> {
  let over = false
  void made.next(1, 1, tookMs).then(() => {
    over = true
  })
  for (let waitedMs = 0; ; waitedMs++) {
    await new Promise((resolve) => setImmediate(resolve))
    if (over) return waitedMs
    clock.advance(1)
  }
}

test("a batch waits for a fraction of the previous commit's duration, up to a limit", async () => {
  for (const [tookMs, waitedMs] of [
    [8, 4],
    [5_000, 10],
  ] as const) {
    const { clock, made } = delayed(1, 0, 0)
    assert.equal(await waitOf(made, clock, tookMs), waitedMs)
  }
})

test('the fraction grows while the expected writers arrive, and shrinks when they do not', async () => {
  const { clock, made } = delayed(1, 0, 0)
  const come = async (times: number) => {
    for (let time = 0; time < times; time++) {
      const going = made.next(3, 0, 4)
      made.waiting(3)
      await going
    }
  }
  await come(9)
  assert.deepEqual([await waitOf(made, clock, 4), await waitOf(made, clock, 4)], [8, 4])
  for (let time = 0; time < 9; time++) await waitOf(made, clock, 4)
  assert.equal(await waitOf(made, clock, 4), 1)
  await come(1)
  assert.equal(await waitOf(made, clock, 4), 2)
})

test('a writer that arrives after the wait has timed out does not block the next batch', async () => {
  const { clock, made, goes } = delayed(2, 0, 4)
  clock.advance(2)
  assert.equal(await goes(), true)
  made.waiting(9)
  const again = made.next(2, 0, 4)
  clock.advance(2)
  await again
})
