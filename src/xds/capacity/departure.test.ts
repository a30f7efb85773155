/**
 * Simulates the stop of the first of three servers, with proxies that reconnect after a back-off.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ManualClock, Metrics, SECOND_MS, seededRandom, silentLogger } from '#base'
import { RaftStats } from '#codec'
import type { DatacenterServer } from '#endpoints'
import type { GrpcCall } from '#net'
import type { MovableStream } from './balancer.ts'
import { PATIENCE_MS, POLL_MS, WINDOW_PER_PEER } from './departure.ts'
import { ProxyLoadMonitor } from './load-monitor.ts'

const PROXIES = 400
const WINDOW = 2 * WINDOW_PER_PEER
const TIMEOUT_MS = 40 * SECOND_MS

interface Scenario {
  readonly proxies?: number
  readonly servers?: number
  readonly peerCapacity?: number
  /** Returns the server that a proxy reaches, or undefined if it has exited. By default, a random one. */
  readonly route?: (proxy: number) => number | undefined
  readonly reconnectMs?: number
  /** Changes what the other servers report. */
  readonly report?: (stats: RaftStats, elapsedMs: number) => RaftStats | undefined
  readonly canServe?: (elapsedMs: number) => boolean
  readonly othersStopAtMs?: number
  readonly timeoutMs?: number
}

async function stop(scenario: Scenario = {}) {
  const { proxies = PROXIES, servers: count = 3, peerCapacity = PROXIES, reconnectMs = 500 } = scenario
  const [clock, random] = [new ManualClock(), seededRandom(1)]
  const { route = () => random.int(count), report = (stats) => stats, canServe = () => true } = scenario
  const startMs = clock.nowMs()
  const elapsedMs = () => clock.nowMs() - startMs
  const servers = Array.from({ length: count }, (_, at) => ({ name: String(at), status: 'alive' }) as DatacenterServer)
  const hosts = servers.map(() => ({ streams: new Set<MovableStream>(), total: 0 }))
  const seen = { moves: 0, underWay: 0, peak: 0 }
  const connect = (proxy: number, at: number | undefined) => {
    if (at === undefined) return
    const host = hosts[at]!
    const drainConnection = () => {
      host.streams.delete(stream)
      seen.moves++
      seen.peak = Math.max(seen.peak, ++seen.underWay)
      clock.after(random.float() * reconnectMs, () => {
        seen.underWay--
        connect(proxy, route(proxy))
      })
    }
    const stream = { client: String(proxy), call: { drainConnection } }
    host.streams.add(stream)
    host.total++
  }
  const reports = new Set<GrpcCall>()
  for (let proxy = 0; proxy < proxies; proxy++) {
    connect(proxy, 0)
    const call = { drainConnection: () => void reports.delete(call) } as unknown as GrpcCall
    reports.add(call)
  }
  const monitors = hosts.map((host, at): ProxyLoadMonitor => {
    const admission = {
      capacity: at === 0 ? PROXIES : peerCapacity,
      isRefusing: false,
      movable: () => [...host.streams],
      get count() {
        return host.streams.size
      },
      get total() {
        return host.total
      },
    }
    const cluster = {
      now: () => servers,
      isOwn: (server: DatacenterServer) => server === servers[at],
      stats: async ({ name }: DatacenterServer) =>
        report(RaftStats.of({ LastContact: '1s', ProxyLoad: monitors[Number(name)]!.load() }), elapsedMs()),
    }
    const reportCalls = () => (at === 0 ? [...reports] : [])
    return new ProxyLoadMonitor(
      { nodeName: String(at), build: String(at), rebalances: true },
      { admission, servers: cluster, reportCalls, clock, metrics: new Metrics(), log: silentLogger },
    )
  })
  if (scenario.othersStopAtMs !== undefined)
    clock.after(scenario.othersStopAtMs, () => monitors.slice(1).map((other) => other.handOver(0, () => true)))
  let isDone = false
  void monitors[0]!
    .handOver(scenario.timeoutMs ?? TIMEOUT_MS, () => canServe(elapsedMs()))
    .then(() => {
      isDone = true
    })
  for (await setImmediate(); !isDone; await setImmediate()) clock.advance(POLL_MS)
  return { ...seen, ms: elapsedMs(), remaining: hosts[0]!.streams.size, reports: reports.size }
}

const toPeers = (proxy: number) => 1 + (proxy % 2)

test('proxies leave a few at a time, at the pace of the other servers, and so do report connections', async () => {
  const [quick, slow] = [await stop({ route: toPeers }), await stop({ route: toPeers, reconnectMs: 1_500 })]
  for (const { peak, remaining, reports } of [quick, slow]) {
    assert.equal(peak, WINDOW)
    assert.ok(remaining <= WINDOW && reports <= WINDOW)
  }
  assert.ok(slow.ms > 2 * quick.ms)
})

test('behind a load balancer, a proxy that comes back is tried again', async () => {
  const { peak, remaining } = await stop()
  assert.equal(peak, WINDOW)
  assert.ok(remaining < PROXIES / 10)
})

test('proxies that have exited, or that reach only this server, do not hold up the others', async () => {
  const exited = await stop({ route: (proxy) => (proxy < WINDOW || proxy % 5 === 0 ? undefined : toPeers(proxy)) })
  assert.ok(exited.remaining <= WINDOW)
  const pinned = await stop({ route: (proxy) => (proxy % 2 === 0 ? 0 : 1) })
  assert.ok(pinned.remaining <= PROXIES / 2 && pinned.remaining >= PROXIES / 2 - WINDOW)
})

test('if no proxy can reach another server, they are served until the server gives up', async () => {
  const { ms, remaining } = await stop({ route: () => 0 })
  assert.equal(ms, PATIENCE_MS)
  assert.ok(remaining >= PROXIES - WINDOW)
})

test('a stop does not wait if the proxies are few, or if no server can take them', async () => {
  for (const scenario of [{ proxies: WINDOW }, { servers: 1 }, { timeoutMs: 0 }, { canServe: () => false }])
    assert.partialDeepStrictEqual(await stop(scenario), { ms: 0, moves: 0 })
  const reports = [
    () => undefined,
    (stats: RaftStats) => ({ ...stats, LastContact: '1m' }),
    (stats: RaftStats) => ({ ...stats, ProxyLoad: null }),
  ]
  for (const report of reports) assert.partialDeepStrictEqual(await stop({ report }), { ms: 2 * POLL_MS, moves: 0 })
})

test('the handover ends when the others stop or are full, when the store is lost, and at the timeout', async () => {
  assert.ok((await stop({ othersStopAtMs: SECOND_MS })).ms <= SECOND_MS + 3 * POLL_MS)
  assert.partialDeepStrictEqual(await stop({ route: toPeers, peerCapacity: 50 }), { moves: 100 })
  assert.equal((await stop({ canServe: (ms) => ms < SECOND_MS })).ms, SECOND_MS)
  assert.equal((await stop({ timeoutMs: 2 * SECOND_MS })).ms, 2 * SECOND_MS)
})

test('a missed poll neither ends the handover nor loses an arrival', async () => {
  const { peak, remaining } = await stop({
    route: toPeers,
    report: (stats, ms) => (ms % 200 < 100 ? stats : undefined),
  })
  assert.equal(peak, WINDOW)
  assert.ok(remaining <= WINDOW)
})
