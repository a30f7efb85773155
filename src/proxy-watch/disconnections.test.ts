/**
 * Tests for how long a server remembers a deregistered proxy, and when that counts as exited.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, Metrics, silentLogger } from '#base'
import { Node, NodeService } from '#codec'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { DEREGISTERED_RETENTION_MS, EXIT_DELAY_MS, ProxyDisconnections } from './disconnections.ts'

test('a deregistered proxy is remembered for a while, and an exit covers no later connection', async (context) => {
  const [engine, clock] = [await openMemoryStore(), new ManualClock()]
  const state = await State.open({
    engine,
    clock: new ManualClock(),
    log: silentLogger,
    metrics: new Metrics(),
    datacenter: 'dc1',
  })
  context.after(() => state.close().then(() => engine.close()))
  const disconnections = new ProxyDisconnections({ clock, state })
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
