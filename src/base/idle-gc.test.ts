/**
 * When an idle process runs garbage collection, and that memory is actually freed.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { ManualClock } from './clock.ts'
import {
  collectGarbageWhenIdle,
  currentThreadHeap,
  IDLE_GC_CHECK_INTERVAL_MS,
  IDLE_GC_MAX_HEAP_BYTES,
  IDLE_GC_MIN_HEAP_GROWTH_BYTES,
} from './idle-gc.ts'

const LIVE_BYTES = 10 * IDLE_GC_MIN_HEAP_GROWTH_BYTES

test('collectGarbageWhenIdle() collects only a small heap that has grown, and only when idle', () => {
  const clock = new ManualClock()
  const now = { bytes: LIVE_BYTES, share: 0, collected: false }
  const collect = () => Object.assign(now, { bytes: Math.min(now.bytes, LIVE_BYTES), collected: true })
  const timer = collectGarbageWhenIdle({ usedBytes: () => now.bytes, busyShare: () => now.share, collect }, clock)
  const collects = (bytes: number, share = 0): boolean => {
    Object.assign(now, { bytes, share, collected: false })
    clock.advance(IDLE_GC_CHECK_INTERVAL_MS)
    return now.collected
  }
  assert.equal(collects(LIVE_BYTES + 1), true, 'garbage from startup')
  assert.equal(collects(LIVE_BYTES + IDLE_GC_MIN_HEAP_GROWTH_BYTES - 1), false)
  assert.equal(collects(LIVE_BYTES + IDLE_GC_MIN_HEAP_GROWTH_BYTES, 0.5), false)
  assert.equal(collects(LIVE_BYTES + IDLE_GC_MIN_HEAP_GROWTH_BYTES), true)
  assert.equal(collects(IDLE_GC_MAX_HEAP_BYTES + 1), false)
  assert.equal(collects(LIVE_BYTES / 2), false)
  assert.equal(
    collects(LIVE_BYTES / 2 + IDLE_GC_MIN_HEAP_GROWTH_BYTES),
    true,
    'growth is measured from the shrunken heap size',
  )
  timer.cancel()
  assert.equal(collects(IDLE_GC_MAX_HEAP_BYTES), false)
})

test('currentThreadHeap() collects where Node allows it, and is undefined elsewhere', () => {
  assert.equal(currentThreadHeap(), undefined)
  const program = `const heap = require(${JSON.stringify(`${import.meta.dirname}/idle-gc.ts`)}).currentThreadHeap()
    let kept = Array.from({ length: 1e6 }, (_, at) => ({ at }))
    const before = heap.usedBytes()
    kept = undefined
    heap.collect()
    console.log(String(before - heap.usedBytes()))`
  const freed = execFileSync(process.execPath, ['--no-warnings', '--expose-gc', '-e', program], { encoding: 'utf8' })
  assert.ok(Number(freed) > 5 * IDLE_GC_MIN_HEAP_GROWTH_BYTES, freed)
})
