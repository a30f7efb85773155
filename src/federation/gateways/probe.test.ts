/**
 * Tests when other datacenters are pinged: soon after a failed call, and immediately when their gateways change.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, seededRandom } from '#base'
import { DatacenterProbe } from './probe.ts'
import { ReachabilityTracker } from './reachability.ts'

/** Probes one datacenter, whose responses the test controls. */
function probed() {
  const clock = new ManualClock()
  const reachability = new ReachabilityTracker(clock)
  const state = { answers: true, pings: 0 }
  const router = {
    datacenter: 'dc1',
    servers: () => [{ datacenter: 'dc2' }],
    forward: async () => {
      state.pings++
      if (state.answers) reachability.succeeded('dc2')
      else reachability.failed('dc2', new Error('connection refused'))
      return Buffer.alloc(0)
    },
  }
  const probe = new DatacenterProbe({
    router,
    reachability,
    clock,
    random: seededRandom(1),
    retryFailed: async () => {},
  })
  probe.start()
  /** Advances the clock in small steps, so that each ping completes before the next is due. */
  const advance = async (ms: number) => {
    for (let at = 0; at < ms; at += 10) {
      clock.advance(10)
      await new Promise((resolve) => setImmediate(resolve))
    }
  }
  return { clock, reachability, state, probe, advance }
}

test('Probe pings a responsive datacenter every five seconds', async () => {
  const { state, probe, advance } = probed()
  await advance(15_600)
  assert.ok(state.pings >= 3 && state.pings <= 4, `${state.pings} pings`)
  probe.stop()
})

test('Probe pings soon after a failed call, without waiting for the regular interval', async () => {
  const { reachability, state, probe, advance } = probed()
  await advance(1_000)
  reachability.failed('dc2', new Error('connection reset'))
  await advance(400)
  assert.equal(reachability.path('dc2')?.reachable, true)
  assert.equal(state.pings, 2)
  probe.stop()
})

test('Probe backs off after each failure, up to a second, and pingNow() resets the backoff', async () => {
  const { reachability, state, probe, advance } = probed()
  await advance(10)
  state.answers = false
  reachability.failed('dc2', new Error('connection reset'))
  await advance(10_000)
  assert.ok(state.pings >= 11 && state.pings <= 17, `${state.pings} pings`)
  state.answers = true
  probe.pingNow('dc2')
  await advance(10)
  assert.equal(reachability.path('dc2')?.reachable, true)
  probe.stop()
})

test('resetCircuit() allows calls immediately, and leaves the datacenter unreachable until one succeeds', () => {
  const clock = new ManualClock()
  const reachability = new ReachabilityTracker(clock)
  reachability.failed('dc2', new Error('connection refused'))
  assert.equal(reachability.circuitOpen('dc2'), true)
  reachability.resetCircuit('dc2')
  assert.equal(reachability.circuitOpen('dc2'), false)
  assert.equal(reachability.path('dc2')?.reachable, false)
})
