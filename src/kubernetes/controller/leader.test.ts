/**
 * Tests leader election: a controller that cannot renew the Lease stops before another may acquire it.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, SECOND_MS, silentLogger, systemRandom, waitForAbort } from '#base'
import { eventually } from '../../../test/support/eventually.ts'
import { KubeServer } from '../../../test/support/kube-api.ts'
import { KubeApi } from '../api/kube-api.ts'
import { LEASE_DURATION_SECONDS, runWithLeaderElection } from './leader.ts'

/** Runs a candidate until the test ends. */
function controller(
  context: TestContext,
  kube: KubeServer,
  identity: string,
  clock: ManualClock,
  { hangs = false } = {},
) {
  const state = { works: false, terms: 0, follows: false, stop: () => end.abort() }
  const end = new AbortController()
  const ended = runWithLeaderElection(
    { namespace: 'consul', name: 'controller', identity, onFollowing: () => (state.follows = true) },
    { api: new KubeApi(kube.optionsOf(identity)), clock, random: systemRandom, log: silentLogger },
    async (signal) => {
      state.works = true
      const isFirst = ++state.terms === 1
      await waitForAbort(signal)
      state.works = false
      if (hangs && isFirst) await new Promise(() => {})
    },
    end.signal,
  )
  context.after(async () => {
    kube.silentFor.clear()
    end.abort()
    await ended
  })
  return state
}

test('a controller that cannot reach the API server stops before another one may start', async (context) => {
  const kube = await KubeServer.start(context)
  const clock = new ManualClock()
  const first = controller(context, kube, 'first', clock)
  await eventually('the first controller leads', () => first.works)
  const second = controller(context, kube, 'second', clock)

  const startedMs = clock.nowMs()
  kube.silentFor.add('first')
  const asked = kube.nextRequestOf('first')
  clock.advance(5 * SECOND_MS)
  await asked
  let stoppedMs = Number.POSITIVE_INFINITY
  await eventually('the second controller leads', () => {
    if (!first.works) stoppedMs = Math.min(stoppedMs, clock.nowMs() - startedMs)
    clock.advance(SECOND_MS / 2)
    return second.works
  })
  assert.ok(stoppedMs < LEASE_DURATION_SECONDS * SECOND_MS, `it stopped after ${stoppedMs} ms`)
})

test('a controller regains a lost Lease even if the work of its last term never stops', async (context) => {
  const kube = await KubeServer.start(context)
  const clock = new ManualClock()
  const only = controller(context, kube, 'only', clock, { hangs: true })
  const until = (what: string, isTrue: () => boolean) =>
    eventually(what, () => {
      if (isTrue()) return true
      clock.advance(SECOND_MS)
      return false
    })
  await eventually('it leads', () => only.works)
  kube.silentFor.add('only')
  await until('it has lost the Lease', () => !only.works)
  kube.silentFor.clear()
  await until('it leads again', () => only.works)
})

test('a standby takes a released Lease without waiting for its next poll', async (context) => {
  const kube = await KubeServer.start(context)
  const clock = new ManualClock()
  const first = controller(context, kube, 'first', clock)
  await eventually('the first controller leads', () => first.works)
  const second = controller(context, kube, 'second', clock)
  await eventually('the second controller follows', () => second.follows)
  first.stop()
  await eventually('the second controller leads', () => second.works)
})
