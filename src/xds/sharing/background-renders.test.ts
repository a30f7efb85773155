/**
 * Tests the pace of background renders.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { BACKGROUND_DELAY_MS, BackgroundRenders } from './background-renders.ts'

test('background renders take a tenth of the time, and skip closed streams', () => {
  const clock = new ManualClock()
  const renders = new BackgroundRenders(clock)
  const startsMs: number[] = []
  const timers = Array.from({ length: 4 }, () =>
    renders.schedule(() => {
      startsMs.push(clock.nowMs() - BACKGROUND_DELAY_MS)
      clock.advance(10)
    }),
  )
  clock.advance(BACKGROUND_DELAY_MS + 50)
  timers[2]?.cancel()
  clock.advance(1_000)
  assert.deepEqual(startsMs, [0, 100, 200])
})
