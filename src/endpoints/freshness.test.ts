/**
 * Consistency modes over a lagging store: which reads are served from memory, and the staleness that a response
 * reports.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { codeOf, ManualClock } from '#base'
import { QueryMeta } from '#codec'
import {
  ALWAYS_FRESH,
  catchUpWithStore,
  DEFAULT_STALENESS_MS,
  freshEnough,
  leaderContactOf,
  STORE_UNRESPONSIVE_MS,
  withLeaderContact,
} from './freshness.ts'
import type { Freshness } from './ports.ts'

const aged = (ms: number, leader = true): Freshness => ({ knownLeader: () => leader, lastContactMs: () => ms })
const MODE = { RequireConsistent: false, AllowStale: false, MaxStaleDuration: 0 }
const STALE = { ...MODE, AllowStale: true }
const LATE = DEFAULT_STALENESS_MS + 1

const cases: readonly [what: string, freshness: Freshness | undefined, mode: typeof MODE, fromMemory: boolean][] = [
  ['a default read of a single-process store', undefined, MODE, true],
  ['a consistent read of a single-process store', undefined, { ...MODE, RequireConsistent: true }, false],
  ['a default read within the bound', aged(DEFAULT_STALENESS_MS), MODE, true],
  ['a default read beyond the bound', aged(LATE), MODE, false],
  ['a stale read of any age', aged(1e9), STALE, true],
  ['a stale read within max_stale', aged(5_000), { ...STALE, MaxStaleDuration: 5e9 }, true],
  ['a stale read beyond max_stale', aged(5_001), { ...STALE, MaxStaleDuration: 5e9 }, false],
  ['max_stale without stale', aged(LATE), { ...MODE, MaxStaleDuration: 1e15 }, false],
]

for (const [what, freshness, mode, fromMemory] of cases) {
  test(`${what} is ${fromMemory ? '' : 'not '}served from memory`, () => {
    assert.equal(freshEnough(freshness, mode), fromMemory)
  })
}

test('a response reports whether there is a leader, and its maximum staleness', () => {
  const reply = QueryMeta.of({ Index: 7, KnownLeader: true })
  assert.equal(leaderContactOf(undefined), ALWAYS_FRESH)
  assert.equal(leaderContactOf(aged(0.4)), ALWAYS_FRESH)
  assert.equal(withLeaderContact(reply, ALWAYS_FRESH), reply)
  assert.deepEqual(withLeaderContact(reply, leaderContactOf(aged(12.6))), { ...reply, LastContact: 13e6 })
  assert.deepEqual(withLeaderContact(reply, leaderContactOf(aged(0, false))), { ...reply, KnownLeader: false })
})

test('a default read waits for the store until it counts as unresponsive; consistent and bounded reads wait until it fails', async () => {
  const clock = new ManualClock()
  const silent = Promise.withResolvers<number>()
  const state = { consistent: () => silent.promise }
  let answered = false
  const waiting = catchUpWithStore({ state, clock, freshness: aged(LATE) }, MODE).then(() => {
    answered = true
  })
  await Promise.resolve()
  assert.equal(answered, false)
  clock.advance(STORE_UNRESPONSIVE_MS - LATE)
  await waiting
  await catchUpWithStore({ state, clock, freshness: aged(STORE_UNRESPONSIVE_MS) }, MODE)
  const strict = catchUpWithStore({ state, clock, freshness: aged(1e9) }, { ...MODE, RequireConsistent: true })
  const bounded = catchUpWithStore({ state, clock, freshness: aged(1e9) }, { ...STALE, MaxStaleDuration: 1e9 })
  silent.reject(new Error('nobody answers'))
  for (const each of [strict, bounded]) {
    await assert.rejects(each, (error) => codeOf(error) === 'NO_CLUSTER_LEADER')
  }
  await catchUpWithStore({ state, clock, freshness: aged(LATE) }, MODE)
})
