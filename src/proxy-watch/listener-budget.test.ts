/**
 * Tests how often changing addresses update outbound listeners.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { ListenerBudget, PacedUpdate } from './listener-budget.ts'

/** Changes an address each second for a minute, and returns the seconds at which each upstream set is updated. */
function updatesOf(...sets: readonly { readonly services: number; readonly sidecars: number }[]) {
  const clock = new ManualClock()
  const budget = new ListenerBudget(clock)
  const all = sets.map(({ services, sidecars }) => {
    const seconds: number[] = []
    const paced = new PacedUpdate(clock, budget, () => {
      seconds.push(clock.nowMs() / 1_000)
      for (let at = 0; at < sidecars; at++) budget.charge(2 * services)
      return 2 * services
    })
    return { paced, seconds }
  })
  for (let second = 0; second < 600; second++) {
    if (second < 60) for (const { paced } of all) paced.request()
    clock.advance(1_000)
  }
  return all.map(({ seconds }) => seconds)
}

test('a large listener waits for minutes only if many sidecars have it, and gets the last change', () => {
  assert.deepEqual(updatesOf({ services: 1_000, sidecars: 1 }), [[0, 15, 30, 45, 60]])
  assert.deepEqual(updatesOf({ services: 1_000, sidecars: 2_000 }), [[0, 300]])
})

test('a small listener does not wait for the large ones', () => {
  assert.equal(updatesOf({ services: 1_000, sidecars: 2_000 }, { services: 10, sidecars: 5 })[1]?.length, 60)
})
