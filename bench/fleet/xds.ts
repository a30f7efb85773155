/**
 * Cost of pushing xDS updates in cases that the fleet lacks: one sidecar that calls a service with 10,000 instances, and
 * 500 sidecars that call one another, each with a router, a splitter and a resolver.
 *
 * Measures Envoy's xDS streams from the request to the encoded response, without sockets. The numbers include the
 * simulated Envoy.
 */
import { setTimeout } from 'node:timers/promises'
import { Metrics, silentLogger, systemClock } from '#base'
import { ConnectProxyConfig, Node, NodeService, Upstream } from '#codec'
import { decodeEntryValue, normalizeAndHashEntry } from '#mesh'
import { StoredRoots } from '#state'
import { ConnectedProxies, loadXdsHandlers } from '#xds'
import { type Datacenter, federation } from '../../src/endpoints/testing/datacenters-fixture.ts'
import { proxyWatcherFor } from '../../src/proxy-watch/testing/watcher-fixture.ts'
import { EnvoyStream } from '../../src/xds/testing/envoy-fixture.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'

const NODE = 'a1'
const ENDPOINTS = sized(10_000, 100)
const SERVICES = sized(500, 10)
/** Number of measured changes, which follow as many warm-up changes. */
const CHANGES = sized(20, 2)

const sidecarOf = (service: string, ID: string, port: number, upstreams: readonly string[] = []) =>
  NodeService.of({
    ...{ Kind: 'connect-proxy', ID, Service: `${service}-sidecar-proxy`, Port: port },
    Proxy: ConnectProxyConfig.of({
      ...{ DestinationServiceName: service, LocalServicePort: 80 },
      Upstreams: upstreams.map((name, at) => Upstream.of({ DestinationName: name, LocalBindPort: 9_000 + at })),
    }),
  })

/** Runs `use` with a datacenter to which simulated Envoys can connect. */
async function world<T>(use: (world: World) => Promise<T>): Promise<T> {
  const datacenters = await federation(['dc1'], { clock: systemClock })
  const datacenter = datacenters.of('dc1')
  await datacenter.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
  })
  const { proxies: proxyConfigs } = proxyWatcherFor(datacenter)
  const { ResourceEncoder, serveDeltaXds } = await loadXdsHandlers()
  const encoder = ResourceEncoder.load()
  const proxies = new ConnectedProxies({ clock: systemClock, metrics: new Metrics() })
  const dependencies = { proxyConfigs, proxies, encoder: () => encoder, clock: systemClock, log: silentLogger }
  const streams: EnvoyStream[] = []
  const connect = async (ids: readonly string[]) => {
    const fresh = ids.map((id) => new EnvoyStream(id))
    for (const stream of fresh) stream.connect((call) => serveDeltaXds(dependencies, call))
    streams.push(...fresh)
    await Promise.all(fresh.map((stream) => stream.settled('listeners')))
    return fresh
  }
  try {
    return await use({ datacenter, connect })
  } finally {
    for (const stream of streams) stream.end()
    proxyConfigs.close()
    await datacenters.close()
  }
}

interface World {
  readonly datacenter: Datacenter
  /** Connects the sidecars with these IDs, and resolves when they have their full configuration. */
  readonly connect: (ids: readonly string[]) => Promise<readonly EnvoyStream[]>
}

/** Registers instances in batches. */
async function register({ state }: Datacenter, instances: readonly NodeService[]): Promise<void> {
  for (let at = 0; at < instances.length; at += 100) {
    await state.write((tx) => {
      for (const instance of instances.slice(at, at + 100)) tx.putService(NODE, instance)
    })
  }
}

const numbers = (count: number) => Array.from({ length: count }, (_, at) => at)

/** The CPU time of one change, in milliseconds. */
async function cpuMs(change: (at: number) => Promise<unknown>): Promise<number> {
  for (const at of numbers(CHANGES)) await change(at)
  const begin = process.cpuUsage()
  for (const at of numbers(CHANGES)) await change(CHANGES + at)
  const { user, system } = process.cpuUsage(begin)
  return (user + system) / 1_000 / CHANGES
}

/** Approximately the debounce delay before a proxy config is rebuilt. */
const PAUSE_MS = 12

/**
 * CPU time of pushing one change, excluding the write itself.
 *
 * @param unheard - an equivalent write that affects no proxy. It runs at the same pace, because work takes longer when
 *   the CPU's caches are cold
 */
async function tellingMs(
  streams: readonly EnvoyStream[],
  kind: Parameters<EnvoyStream['next']>[0],
  write: (at: number) => Promise<unknown>,
  unheard: (at: number) => Promise<unknown>,
): Promise<number> {
  const whole = await cpuMs((at) => Promise.all([...streams.map((stream) => stream.next(kind)), write(at)]))
  return whole - (await cpuMs((at) => Promise.all([setTimeout(PAUSE_MS), unheard(at)])))
}

/** Writes that move an instance of a service to another port. */
const moving =
  ({ state }: Datacenter, service: string) =>
  (at: number) =>
    state.write((tx) => tx.putService(NODE, sidecarOf(service, `${service}-0`, 30_000 + at)))

const manyEndpoints = () =>
  world(async ({ datacenter, connect }) => {
    await register(datacenter, [
      ...numbers(ENDPOINTS).map((at) => sidecarOf('api', `api-${at}`, 20_000 + at)),
      ...[sidecarOf('db', 'db', 1), sidecarOf('web', 'web', 2, ['api', 'db'])],
    ])
    const streams = await connect(['web'])
    const ms = await tellingMs(streams, 'endpoints', moving(datacenter, 'api'), moving(datacenter, 'other'))
    return benchResult(`CPU when one of ${ENDPOINTS} endpoints changes`, 'ms', ms, undefined, { valueAtMost: 5 })
  })

const manyEntries = () =>
  world(async ({ datacenter, connect }) => {
    const names = numbers(SERVICES).map((at) => `s${at}`)
    const put = (...entries: readonly object[]) =>
      datacenter.state.write((tx) => {
        for (const entry of entries) tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry)))
      })
    const resolver = (Name: string, seconds: number) => ({
      ...{ Kind: 'service-resolver', Name, ConnectTimeout: `${seconds}s` },
    })
    for (const Name of names) {
      const Match = { HTTP: { PathPrefix: '/a' } }
      await put(
        { Kind: 'service-defaults', Name, Protocol: 'http' },
        resolver(Name, 1),
        { Kind: 'service-splitter', Name, Splits: [{ Weight: 100 }] },
        { Kind: 'service-router', Name, Routes: [{ Match }] },
      )
    }
    const next = (at: number) => names[(at + 1) % SERVICES]!
    await register(
      datacenter,
      names.map((name, at) => sidecarOf(name, name, 20_000 + at, [next(at)])),
    )
    const streams = await connect(names)
    const changing = (name: string) => (at: number) => put(resolver(name, 2 + at))
    const ms = await tellingMs(streams.slice(0, 1), 'clusters', changing(next(0)), changing('other'))
    return benchResult(
      `CPU when an entry of one of ${SERVICES} services changes, each called by another`,
      'ms',
      ms,
      undefined,
      {
        valueAtMost: 1,
      },
    )
  })

export async function run(): Promise<readonly BenchResult[]> {
  return [await manyEndpoints(), await manyEntries()]
}
