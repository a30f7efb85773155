/**
 * Simulates three servers after a rolling restart, with proxies that reconnect to a random server that they can reach.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ManualClock, Metrics, MINUTE_MS, seededRandom, silentLogger } from '#base'
import { RaftStats } from '#codec'
import type { DatacenterServer } from '#endpoints'
import { ProxyLoadMonitor, ROUND_MS } from './load-monitor.ts'

const PROXIES = 900
const SERVERS = [0, 1, 2].map((at) => ({ name: String(at), status: 'alive' }) as DatacenterServer)

/** Starts with no proxy on the last server. @param reachable - the number of servers that proxies can reach */
function datacenter(reachable: number, builds = ['a', 'a', 'a'], lastContacts = ['1s', '1s', '1s']) {
  const [clock, random] = [new ManualClock(), seededRandom(1)]
  let moves = 0
  const proxies = Array.from({ length: PROXIES }, (_, at) => {
    const drainConnection = () => {
      moves++
      proxy.server = Math.floor(random.float() * reachable)
    }
    const proxy = { server: at % Math.min(2, reachable), client: String(at), call: { drainConnection } }
    return proxy
  })
  const monitors = builds.map((build, at): ProxyLoadMonitor => {
    const movable = () => proxies.filter(({ server }) => server === at)
    const admission = {
      capacity: PROXIES,
      total: 0,
      movable,
      get count() {
        return movable().length
      },
      isRefusing: at === 1,
    }
    const servers = {
      now: () => SERVERS,
      isOwn: (server: DatacenterServer) => server === SERVERS[at],
      stats: async ({ name }: DatacenterServer) =>
        RaftStats.of({
          LastContact: lastContacts[Number(name)] ?? '',
          ProxyLoad: monitors[Number(name)]?.load() ?? null,
        }),
    }
    const dependencies = { admission, servers, reportCalls: () => [], clock, metrics: new Metrics() }
    return new ProxyLoadMonitor(
      { nodeName: String(at), build, rebalances: true },
      { ...dependencies, log: silentLogger },
    )
  })
  /** Lets time pass. @returns the number of reconnects in that time */
  const run = async (minutes: number) => {
    moves = 0
    for (let ms = 0; ms < minutes * MINUTE_MS; ms += ROUND_MS) {
      clock.advance(ROUND_MS)
      await setImmediate()
    }
    return moves
  }
  return { run, monitors }
}

test('proxies spread evenly after a rolling restart, and then stay', async () => {
  const { run, monitors } = datacenter(3)
  assert.equal(await run(0.5), 0)
  await run(3)
  for (const monitor of monitors) assert.ok(Math.abs(monitor.load().Streams - PROXIES / 3) <= PROXIES / 30)
  assert.equal(await run(3), 0)
})

test('servers stop shedding proxies that cannot reach the idle server', async () => {
  for (const reachable of [1, 2]) {
    const { run } = datacenter(reachable)
    assert.ok((await run(15)) <= 3 * reachable * PROXIES)
    assert.equal(await run(3), 0)
  }
})

test('no proxy moves during an upgrade, but a full server is reported by the others', async () => {
  const { run, monitors } = datacenter(3, ['old', 'new', 'new'])
  assert.equal(await run(2), 0)
  assert.match(monitors[0]?.problems()[0]?.Message ?? '', /^Server "1" refuses/)
})

test('no proxy is sent to an idle server that has lost its store', async () => {
  assert.equal(await datacenter(3, undefined, ['1s', '1s', '1m']).run(2), 0)
})
