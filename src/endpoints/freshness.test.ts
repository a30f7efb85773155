/**
 * Consistency modes over a lagging store: which reads are served from memory, and the staleness that a response
 * reports.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCodeOf, ManualClock } from '#base'
import { QueryMeta } from '#codec'
import {
  catchUpWithStore,
  DEFAULT_MODE_MAX_STALENESS_MS,
  STORE_UNRESPONSIVE_AFTER_MS,
  satisfiesConsistencyMode,
  toLeaderContact,
  UP_TO_DATE_LEADER_CONTACT,
  withLeaderContact,
} from './freshness.ts'
import type { StalenessReporter } from './operation-dependencies.ts'

const aged = (ms: number, leader = true): StalenessReporter => ({ knownLeader: () => leader, lastContactMs: () => ms })
const MODE = { RequireConsistent: false, AllowStale: false, MaxStaleDuration: 0 }
const STALE = { ...MODE, AllowStale: true }
const LATE = DEFAULT_MODE_MAX_STALENESS_MS + 1

const cases: readonly [
  what: string,
  freshness: StalenessReporter | undefined,
  mode: typeof MODE,
  fromMemory: boolean,
][] = [
  ['a default read of a single-process store', undefined, MODE, true],
  ['a consistent read of a single-process store', undefined, { ...MODE, RequireConsistent: true }, false],
  ['a default read within the bound', aged(DEFAULT_MODE_MAX_STALENESS_MS), MODE, true],
  ['a default read beyond the bound', aged(LATE), MODE, false],
  ['a stale read of any age', aged(1e9), STALE, true],
  ['a stale read within max_stale', aged(5_000), { ...STALE, MaxStaleDuration: 5e9 }, true],
  ['a stale read beyond max_stale', aged(5_001), { ...STALE, MaxStaleDuration: 5e9 }, false],
  ['max_stale without stale', aged(LATE), { ...MODE, MaxStaleDuration: 1e15 }, false],
]

for (const [what, freshness, mode, fromMemory] of cases) {
  test(`${what} is ${fromMemory ? '' : 'not '}served from memory`, () => {
    assert.equal(satisfiesConsistencyMode(freshness, mode), fromMemory)
  })
}

test('a response reports whether there is a leader, and its maximum staleness', () => {
  const reply = QueryMeta.of({ Index: 7, KnownLeader: true })
  assert.equal(toLeaderContact(undefined), UP_TO_DATE_LEADER_CONTACT)
  assert.equal(toLeaderContact(aged(0.4)), UP_TO_DATE_LEADER_CONTACT)
  assert.equal(withLeaderContact(reply, UP_TO_DATE_LEADER_CONTACT), reply)
  assert.deepEqual(withLeaderContact(reply, toLeaderContact(aged(12.6))), { ...reply, LastContact: 13e6 })
  assert.deepEqual(withLeaderContact(reply, toLeaderContact(aged(0, false))), { ...reply, KnownLeader: false })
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
  clock.advance(STORE_UNRESPONSIVE_AFTER_MS - LATE)
  await waiting
  await catchUpWithStore({ state, clock, freshness: aged(STORE_UNRESPONSIVE_AFTER_MS) }, MODE)
  const strict = catchUpWithStore({ state, clock, freshness: aged(1e9) }, { ...MODE, RequireConsistent: true })
  const bounded = catchUpWithStore({ state, clock, freshness: aged(1e9) }, { ...STALE, MaxStaleDuration: 1e9 })
  silent.reject(new Error('nobody answers'))
  for (const each of [strict, bounded]) {
    await assert.rejects(each, (error) => errorCodeOf(error) === 'NO_CLUSTER_LEADER')
  }
  await catchUpWithStore({ state, clock, freshness: aged(LATE) }, MODE)
})
