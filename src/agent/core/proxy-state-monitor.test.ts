/**
 * Tests which problems of proxies the status attributes to their servers, and which sidecars refuse peers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, Metrics, silentLogger } from '#base'
import { Node, NodeService } from '#codec'
import { type ConnectedProxy, proxyKey, type RegisteredProxyState, type ServerCluster } from '#endpoints'
import { markConsequences } from '#federation'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { findProxyProblems, OUTDATED_SERVER_REASON, ProxyStateMonitor } from './proxy-state-monitor.ts'

const proxy = (ID: string, state: string, reason: string) =>
  ({ node: { Node: 'n1' }, service: { ID }, state, sinceMs: 1, reason }) as RegisteredProxyState

test("a server's problem hides only the proxies that are behind because of it", () => {
  const ofServers = ['SERVER_OUTDATED', 'SERVER_FAILED', 'SERVER_SILENT', 'SERVER_AT_CAPACITY'].map((Code, at) => ({
    Code,
    Message: `Server "s${at}"`,
    Hint: '',
  }))
  const ofProxies = findProxyProblems([
    proxy('stranded', 'behind', OUTDATED_SERVER_REASON),
    proxy('frozen', 'behind', 'it has not acknowledged the last update'),
    proxy('revoked', 'disconnected', 'ACL not found'),
  ])
  const marked = markConsequences([...ofServers, ...ofProxies]).slice(ofServers.length)
  assert.deepEqual(
    marked.map(({ Message, CausedBy }) => [Message.split('"')[1], CausedBy]),
    [
      ['frozen', undefined],
      ['stranded', 'SERVER_OUTDATED'],
      ['revoked', undefined],
    ],
  )
})

test('a sidecar that has lost its server refuses peers until it is seen to admit them', async (t) => {
  const [engine, clock, metrics] = [await openMemoryStore(), new ManualClock(), new Metrics()]
  const state = await State.open({ engine, clock, log: silentLogger, metrics, datacenter: 'dc1' })
  t.after(() => state.close().then(() => engine.close()))
  await state.write((tx) => [
    tx.putNode(Node.of({ Node: 'n1' })),
    tx.putService('n1', NodeService.of({ Kind: 'connect-proxy', ID: 'sidecar', Service: 'sidecar' })),
  ])
  let connected: readonly ConnectedProxy[] = []
  const proxies = {
    list: () => connected,
    disconnections: () => [],
    deregistered: () => [],
    holdsRoutes: () => false,
    runsConsul: () => false,
    missingSinceMs: () => undefined,
  }
  const servers = { now: () => [] } as unknown as ServerCluster
  const monitor = new ProxyStateMonitor({ state, servers, proxies, forget: () => {}, clock, metrics })
  const refusingWith = async (...refusals: boolean[]) => {
    connected = refusals.map((refuses) => ({
      ...{ id: 'sidecar', node: 'n1', dataPlane: 'envoy', version: '', sinceMs: 1, refusals: [], isAuthorized: true },
      status: () => ({ state: 'current', sinceMs: 0, reason: '' }),
      certificateEnds: () => '',
      upstreams: () => [],
      refusesPeers: () => refuses,
    }))
    await monitor.check()
    return [...monitor.refusingPeers()]
  }
  const refusing = [proxyKey('n1', 'sidecar')]
  assert.deepEqual(
    [await refusingWith(), await refusingWith(true), await refusingWith(), await refusingWith(false)],
    [[], refusing, refusing, []],
  )
  assert.deepEqual(await refusingWith(false, true), [])
})
