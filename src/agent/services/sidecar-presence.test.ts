/**
 * Tests the `Sidecar Rules` check, which exists only while a sidecar is not polling for its proxy config.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, silentLogger } from '#base'
import { SIDECAR_LIVENESS_TIMEOUT_MS, SidecarLivenessMonitor } from './sidecar-presence.ts'
import { fixture, held, keep, NODE, pumped, serviceOf, until } from './testing/fixture.ts'

const PROXY = 'web-sidecar-proxy'

async function sidecar(context: TestContext) {
  const clock = new ManualClock()
  const local = await fixture(context, { clock })
  const board = await local.start()
  const definition = { Kind: 'connect-proxy', Name: PROXY, Port: 21_000, Proxy: { DestinationServiceName: 'web' } }
  await pumped(board.registerService(serviceOf(definition), keep), clock)
  const presence = new SidecarLivenessMonitor(NODE, { board, clock, log: silentLogger })
  /** Statuses of the sidecar's checks in the catalog. */
  const states = () => held(local).checks.flatMap(({ ServiceID, Status }) => (ServiceID === PROXY ? [Status] : []))
  const becomes = (...wanted: string[]) =>
    until(`its checks are ${wanted}`, () => states().join() === wanted.join(), clock)
  return { clock, presence, becomes, states, board }
}

test('SidecarLivenessMonitor warns when a sidecar has not polled for a while, until it polls again', async (context) => {
  const { clock, presence, becomes, states } = await sidecar(context)
  const over = presence.trackRequest(PROXY)
  clock.advance(600_000)
  over()
  clock.advance(SIDECAR_LIVENESS_TIMEOUT_MS - 1)
  const again = presence.trackRequest(PROXY)
  clock.advance(SIDECAR_LIVENESS_TIMEOUT_MS)
  assert.deepEqual(states(), [])
  again()
  clock.advance(SIDECAR_LIVENESS_TIMEOUT_MS)
  await becomes('warning')
  presence.trackRequest(PROXY)
  await becomes()
})

test('SidecarLivenessMonitor marks a stopping sidecar critical until its replacement polls', async (context) => {
  const { clock, presence, becomes, states } = await sidecar(context)
  const over = presence.trackRequest(PROXY)
  await pumped(presence.markStopping(PROXY), clock)
  assert.deepEqual(states(), ['critical'])
  over()
  clock.advance(2 * SIDECAR_LIVENESS_TIMEOUT_MS)
  assert.deepEqual(states(), ['critical'])
  presence.trackRequest(PROXY)
  await becomes()
})

test('SidecarLivenessMonitor adds no check for unknown or deregistered services', async (context) => {
  const { clock, presence, board } = await sidecar(context)
  presence.trackRequest('stranger')()
  await presence.markStopping('stranger')
  presence.trackRequest(PROXY)()
  await pumped(board.deregisterService(PROXY), clock)
  clock.advance(SIDECAR_LIVENESS_TIMEOUT_MS)
  assert.deepEqual(board.checks(), [])
})
