/**
 * Tests how often pod churn updates outbound listeners.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { ListenerBudget, PacedUpdate } from './listener-budget.ts'

/** Starts a pod each second for a minute, and returns the seconds at which each upstream set is updated. */
function updatesOf(
  ...sets: readonly { readonly services: number; readonly sidecars: number; readonly dialsPods?: true }[]
) {
  const clock = new ManualClock()
  const [ofDialers, ofOthers] = [new ListenerBudget(clock, true), new ListenerBudget(clock)]
  const all = sets.map(({ services, sidecars, dialsPods }) => {
    const budget = dialsPods ? ofDialers : ofOthers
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

test('a few sidecars that dial pod IPs wait two seconds, and thousands cost no more than other sidecars', () => {
  const all = { services: 1_000, sidecars: 2_000 }
  const everyOther = Array.from({ length: 31 }, (_, at) => 2 * at)
  assert.deepEqual(updatesOf(all, { ...all, sidecars: 10, dialsPods: true }), [[0, 300], everyOther])
  assert.deepEqual(updatesOf({ ...all, dialsPods: true }), [[0, 300]])
})

test('a deferred update follows the last change by one pause, and endless churn by five minutes', () => {
  const updatesAfter = (churnSeconds: number) => {
    const clock = new ManualClock()
    const seconds: number[] = []
    const paced = new PacedUpdate(clock, new ListenerBudget(clock), () => {
      seconds.push(clock.nowMs() / 1_000)
      return 2_000
    })
    for (let second = 0; second < 600; second++) {
      if (second <= churnSeconds) paced.requestAfterRollout(2_000)
      clock.advance(1_000)
    }
    return seconds
  }
  assert.deepEqual([0, 60, 600].map(updatesAfter), [[15], [75], [300, 600]])
})

test('a budget is scarce while many large listeners are connected, unless their sidecars dial pod IPs', () => {
  const budgets = [false, true].map((dialsPods) => new ListenerBudget(new ManualClock(), dialsPods))
  const areScarce = () => budgets.map(({ isScarce }) => isScarce)
  const tracked = budgets.map((each) => each.track(2_000 * 2_000))
  assert.deepEqual(areScarce(), [true, false])
  for (const each of tracked) each.end()
  assert.deepEqual(areScarce(), [false, false])
})
