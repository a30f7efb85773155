/**
 * Tests how many streams a server admits as its memory fills.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, SECOND_MS } from '#base'
import { MemoryGuard, STREAMS_PER_COLLECTION } from './memory-guard.ts'

const MIB = 1024 * 1024

/** Returns a function from the usage and the streams of a server with 1,000 MiB to its capacity. */
function server() {
  const clock = new ManualClock()
  let usedBytes = 0
  const guard = new MemoryGuard({
    clock,
    collect: assert.fail,
    usage: () => [{ limitBytes: 1_000 * MIB, usedBytes }],
  })
  return (usedMib: number, admitted: number) => {
    usedBytes = usedMib * MIB
    clock.advance(SECOND_MS)
    return guard.check(admitted).streams
  }
}

test('a server that is short of memory replaces streams, and adds more only once memory is free', () => {
  const capacityAt = server()
  assert.equal(capacityAt(790, 1_800), Infinity)
  assert.equal(capacityAt(810, 1_850), 1_850)
  assert.equal(capacityAt(810, 100), 1_850)
  assert.equal(capacityAt(910, 1_850), 1_665)
  assert.equal(capacityAt(700, 1_700), Infinity)
})

test('the reserve is smaller with few proxies', () => {
  assert.equal(server()(950, 100), Infinity)
  assert.equal(server()(999, 0), 32)
})

test("refused streams' garbage is collected only while memory is short, and for a part of the time", () => {
  const clock = new ManualClock()
  let [usedBytes, collections] = [0, 0]
  const collect = () => {
    collections++
    clock.advance(SECOND_MS)
  }
  const guard = new MemoryGuard({ clock, collect, usage: () => [{ limitBytes: 300 * MIB, usedBytes }] })
  const refuseAfter = (seconds: number) => {
    clock.advance(seconds * SECOND_MS)
    for (let count = 0; count < STREAMS_PER_COLLECTION; count++) guard.onStreamEnd(200)
    return collections
  }
  assert.equal(refuseAfter(1), 0)
  usedBytes = 280 * MIB
  assert.deepEqual([1, 3, 1].map(refuseAfter), [1, 1, 2])
})

test('without a memory limit, nothing is refused', () => {
  const guard = new MemoryGuard({ clock: new ManualClock(), collect: assert.fail, usage: () => [] })
  assert.deepEqual(guard.check(10_000), { isLow: false, streams: Infinity })
})
