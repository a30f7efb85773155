/**
 * Tests who gets a cluster's lease, second by second.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '#base'
import { ControllerLease, ControllerRenewal, ControllerTerm } from '#codec'
import { ControllerTracker } from './controller-tracker.ts'

/** Starts with a holder in term `a`. A history such as `a:2 b:1` lists terms with their last renewals. */
function world(Cluster = 'east') {
  let nowMs = 0
  const clock = Object.create(systemClock, { nowMs: { value: () => nowMs } })
  let tracker = new ControllerTracker(clock, 'first')
  const writes: ControllerLease[] = []
  const stored = () => writes.at(-1) ?? assert.fail()
  const renew = (history: string, more: Partial<ControllerRenewal> = {}) => {
    const Terms = history.split(' ').map((term) => ({ ID: term.charAt(0), RenewedMs: Number(term.slice(2)) }))
    const Term = ControllerTerm.of(Terms.at(-1))
    const renewal = ControllerRenewal.of({ Pod: Term.ID, Terms, ...more })
    const asked = ControllerLease.of({ Cluster, Pod: Term.ID, Term, IsReleased: renewal.Releases })
    const lease = tracker.decide(writes.at(-1), asked, renewal)
    if (lease !== writes.at(-1)) writes.push(lease)
    return tracker.record(lease, renewal)
  }
  const pass = (seconds: number) => {
    nowMs += seconds * 1_000
  }
  renew('a:1')
  renew('a:2')
  return {
    renew,
    pass,
    writes,
    status: () => tracker.statusOf(stored()),
    request: () => tracker.requestCatchUp(stored(), 0),
    elect() {
      tracker = new ControllerTracker(clock, 'second')
    },
    /** @param beside - renews meanwhile */
    secondsUntilGranted(history: string, beside?: string) {
      for (let seconds = 0; seconds < 200; seconds++, pass(1)) {
        if (renew(history).IsGranted) return seconds
        if (beside) assert.ok(renew(beside).IsGranted)
      }
      return 'never'
    },
  }
}

test('a copy is refused while the original lives, and both learn of it', () => {
  const { renew, secondsUntilGranted, writes, pass, status } = world()
  assert.equal(secondsUntilGranted('a:1 c:9', 'a:3'), 'never')
  assert.deepEqual([renew('a:1 c:9').Rival, renew('a:3').Rival, writes.length], ['a', 'c', 2])
  pass(10)
  assert.equal(status().Rival, '')
})

test('a copy that was made a moment ago is refused too', () => {
  assert.equal(world().secondsUntilGranted('a:2 c:9', 'a:2'), 'never')
})

test('a released lease goes to the next leader at once, and not to a waiting copy', () => {
  const { renew, secondsUntilGranted, elect } = world()
  renew('a:2', { Releases: true })
  elect()
  assert.equal(renew('a:2').IsGranted, false, 'a late renewal')
  assert.equal(renew('a:1 c:9').IsGranted, false)
  assert.equal(secondsUntilGranted('a:2 x:3 b:4'), 0)
})

test('after a crash, the next leader waits less than for its Kubernetes Lease', () => {
  assert.equal(world().secondsUntilGranted('a:2 b:3'), 10)
  assert.equal(world('').secondsUntilGranted('b:3'), 0)
})

test('a restored cluster takes over by itself, and then fences the original', () => {
  const { secondsUntilGranted, status } = world()
  assert.equal(secondsUntilGranted('a:1 c:9'), 45)
  assert.equal(status().Rival, '')
  assert.equal(secondsUntilGranted('a:5', 'a:1 c:9'), 'never')
})

test('a copy gains nothing from an outage or an election of the servers', () => {
  for (const elects of [false, true]) {
    const { renew, secondsUntilGranted, pass, elect } = world()
    renew('a:1 c:9')
    if (elects) elect()
    pass(600)
    assert.equal(secondsUntilGranted('a:1 c:9', 'a:3'), 'never')
  }
})

test('the state follows the reports, and is unknown without one', () => {
  const { renew, pass, elect, status } = world()
  const failing = (AgeMs: number) => () => renew('a:2', { FailingWatches: [{ Kind: 'Pod', AgeMs, Error: '403' }] })
  const states = [failing(5_000), failing(20_000), elect, () => pass(45), () => renew('a:3')].map((step) => {
    step()
    return `${status().State} ${status().RenewalAgeMs}`
  })
  assert.deepEqual(states, ['current 0', 'stale 0', 'unknown -1', 'expired -1', 'current 0'])
})

test('only a barrier that started after a request satisfies it', () => {
  const { renew, pass, elect, status, request } = world()
  assert.equal(renew('a:2').CatchUp, '')
  request()
  const first = renew('a:2').CatchUp
  pass(1)
  request()
  const CaughtUp = renew('a:2', { CaughtUp: first }).CatchUp
  assert.equal(status().CaughtUpAgeMs, 1_000)
  assert.equal(renew('a:2', { CaughtUp }).CatchUp, '')
  assert.equal(status().CaughtUpAgeMs, 0)
  elect()
  renew('a:2', { CaughtUp })
  assert.equal(status().CaughtUpAgeMs, -1)
})
