/**
 * Tests for how long a server remembers a deregistered proxy, and when that counts as exited.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, Metrics, silentLogger } from '#base'
import { Node, NodeService } from '#codec'
import { GATEWAY_POD_META_KEY, POD_UID_META_KEY } from '#mesh'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { DEREGISTERED_RETENTION_MS, EXIT_DELAY_MS, ProxyDisconnections } from './disconnections.ts'

async function setUp(context: TestContext) {
  const [engine, clock] = [await openMemoryStore(), new ManualClock()]
  const state = await State.open({
    engine,
    clock: new ManualClock(),
    log: silentLogger,
    metrics: new Metrics(),
    datacenter: 'dc1',
  })
  context.after(() => state.close().then(() => engine.close()))
  return { clock, disconnections: new ProxyDisconnections({ clock, state }) }
}

test('a deregistered gateway of the controller counts as a pod, and one on a machine does not', async (context) => {
  const { disconnections } = await setUp(context)
  for (const ID of [POD_UID_META_KEY, GATEWAY_POD_META_KEY, 'machine']) {
    const service = NodeService.of({ ID, Kind: 'terminating-gateway', Meta: { [ID]: 'x' } })
    disconnections.admitted({ node: Node.of({ Node: 'n1' }), service, additional: [], warnings: [] })
  }
  assert.deepEqual(
    disconnections.deregistered().map(({ IsPod }) => IsPod),
    [true, true, false],
  )
})

test('a deregistered proxy is remembered for a while, and an exit covers no later connection', async (context) => {
  const { clock, disconnections } = await setUp(context)
  const service = NodeService.of({ ID: 'api', Kind: 'connect-proxy' })
  disconnections.admitted({ node: Node.of({ Node: 'n1' }), service, additional: [], warnings: [] })
  const after = async (ms: number, connected: readonly { node: string; id: string }[] = []) => {
    await clock.advance(ms)
    disconnections.forget(() => true, connected)
    return [disconnections.deregistered().length, disconnections.list()[0]?.HasExited]
  }
  assert.deepEqual(await after(DEREGISTERED_RETENTION_MS, [{ node: 'n1', id: 'api' }]), [1, undefined])
  disconnections.exited('n1', 'api', 'closed')
  assert.deepEqual(await after(0), [1, false])
  assert.deepEqual(await after(EXIT_DELAY_MS), [1, true])
  disconnections.record('n1', 'api', 'lost', { wasSent: true, behindSinceMs: undefined })
  assert.deepEqual(await after(DEREGISTERED_RETENTION_MS - 1), [1, false])
  disconnections.record('n1', 'api', 'unauthorized', { wasSent: false, behindSinceMs: undefined })
  assert.deepEqual(await after(1), [0, undefined])
})
