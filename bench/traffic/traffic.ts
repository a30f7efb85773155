/**
 * Traffic collection: its cost for requests, how soon another datacenter sees a change, and how
 * exact its figures are. Requires HANSE_ENVOY, the path of an Envoy binary.
 */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { HttpClient, TRAFFIC_SUMMARY_RESOURCE } from '#client'
import { ProxyDefaults } from '#codec'
import { findFreePorts } from '#local'
import { TRAFFIC_REPORT_INTERVAL_MS } from '#traffic'
import { buildBootstrap } from '#xds'
import { type Datacenter, readEachOther } from '../../test/support/datacenter.ts'
import { ENVOY } from '../../test/support/envoy.ts'
import { eventually } from '../../test/support/eventually.ts'
import { TestBed } from '../../test/support/federation.ts'
import { median } from '../support/child.ts'
import { load, open } from '../support/http-load.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { application } from '../support/static-envoys.ts'

const LOOPBACK = '127.0.0.1'
const CONNECTIONS = 16
/** A round is as long as the flush interval, so that each contains one report. */
const ROUND_MS = sized(TRAFFIC_REPORT_INTERVAL_MS, 200)
const ROUNDS = sized(11, 1)
const KNOWN_REQUESTS = sized(4_000, 100)
const CHANGES = sized(5, 1)

/** Two federated datacenters. The services run in the first one. */
class Mesh {
  readonly bed = new TestBed()
  readonly datacenters: Datacenter[] = []

  async start(): Promise<void> {
    const first = await this.bed.address()
    for (const [name, gateway] of [
      ['dc1', first],
      ['dc2', await this.bed.address()],
    ] as const) {
      const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
      const ports = { http, dns, server, serf_lan, serf_wan, grpc }
      const datacenter = await this.bed.make({ name, ports, ...(name === 'dc1' ? {} : { primaryGateways: [first] }) })
      datacenter.startServer()
      await datacenter.ready()
      datacenter.startGateway(gateway)
      this.datacenters.push(datacenter)
    }
    await readEachOther(this.datacenters)
    await this.#put('/v1/config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
  }

  startEnvoy(name: string, config: object): void {
    const file = join(this.bed.root, `${name}.json`)
    writeFileSync(file, JSON.stringify(config), { mode: 0o600 })
    const flags = ['--concurrency', '1', '--disable-hot-restart', '--log-level', 'warning']
    this.bed.programs.start(name, [ENVOY, '-c', file, ...flags])
  }

  /** Starts the sidecars of `<name>-caller` and of `<name>`, and returns the port that leads through both. */
  async startPair(name: string, appPort: number, reports: boolean): Promise<number> {
    const [port = 0] = await findFreePorts(1)
    await this.#startSidecar(name, appPort, [], reports)
    await this.#startSidecar(`${name}-caller`, appPort, [{ DestinationName: name, LocalBindPort: port }], reports)
    return port
  }

  /** Returns the figures of the calls to a service, as the other datacenter sees them. */
  async figuresOf(service: string) {
    const { Edges } = await this.datacenters[1]!.client.get(TRAFFIC_SUMMARY_RESOURCE, {
      query: { service, window: '5m' },
    })
    return Edges?.[0]?.Figures
  }

  async #startSidecar(service: string, appPort: number, Upstreams: readonly object[], reports: boolean): Promise<void> {
    const [Port, admin = 0] = await findFreePorts(2)
    const proxyId = `${service}-proxy`
    const proxy = { DestinationServiceName: service, LocalServicePort: appPort, Upstreams }
    const Service = { Kind: 'connect-proxy', Service: proxyId, Port, Proxy: proxy }
    await this.#put('/v1/catalog/register', { Node: 'apps', Address: LOOPBACK, Service })
    const bootstrap = buildBootstrap({
      ...{ proxyId, service, datacenter: 'dc1', node: 'apps', config: { envoy_traffic_reports: reports } },
      server: { at: { host: LOOPBACK, port: this.datacenters[0]?.ports.grpc ?? 0 }, token: '' },
      admin: { host: LOOPBACK, port: admin },
      prometheus: { path: '/metrics' },
      ...{ omitDeprecatedTags: false, accessLogs: ProxyDefaults.zero().AccessLogs, environment: {} },
    })
    this.startEnvoy(service, bootstrap)
    const client = new HttpClient({ address: `${LOOPBACK}:${admin}` })
    await eventually(`the Envoy of ${service} is ready`, () => client.expect('GET', '/ready')).finally(() =>
      client.close(),
    )
  }

  #put(path: string, body: object) {
    return this.datacenters[0]!.client.expect('PUT', path, { body })
  }
}

/** The two pairs are loaded alternately, because machine speed drifts. */
async function requestRate(mesh: Mesh, rounds: number): Promise<BenchResult> {
  const [appPort = 0] = await findFreePorts(1)
  mesh.startEnvoy('application', application(appPort))
  const on = await open(await mesh.startPair('on', appPort, true), '/', CONNECTIONS)
  const off = await open(await mesh.startPair('off', appPort, false), '/', CONNECTIONS)
  const rates: (readonly [number, number])[] = []
  const rate = async (connections: typeof on) => ((await load(connections, ROUND_MS)) * 1_000) / ROUND_MS
  while (rates.length <= rounds) rates.push([await rate(on), await rate(off)])
  for (const connection of [...on, ...off]) connection.close()
  // The first round warms up.
  const of = (index: 0 | 1) => median(rates.slice(1).map((each) => each[index]))
  const question = 'HTTP through two sidecars, with collection against without'
  return benchResult(question, 'requests/s', of(0), of(1), { ratioAtLeast: 0.98 })
}

/** Of the requests, 5 % fail and 8 % take 400 to 500 ms. The others take 30 to 90 ms. */
async function knownLoad(mesh: Mesh, changes: number): Promise<BenchResult[]> {
  const [appPort = 0] = await findFreePorts(1)
  const app = createServer(({ url = '' }, response) => {
    const at = Number(url.slice(1))
    response.statusCode = at % 20 === 7 ? 500 : 200
    void setTimeout(at % 25 < 2 ? 400 + ((at * 37) % 101) : 30 + ((at * 37) % 61)).then(() => response.end())
  })
  await once(app.listen(appPort, LOOPBACK), 'listening')
  const port = await mesh.startPair('known', appPort, true)
  const tookMs: number[] = []
  let [sent, errors] = [0, 0]
  const call = async () => {
    const beginMs = performance.now()
    const response = await fetch(`http://${LOOPBACK}:${port}/${sent++}`)
    await response.arrayBuffer()
    tookMs.push(performance.now() - beginMs)
    if (response.status >= 500) errors++
  }
  try {
    await Promise.all(
      Array.from({ length: CONNECTIONS }, async () => {
        while (sent < KNOWN_REQUESTS) await call()
      }),
    )
    await setTimeout(2 * TRAFFIC_REPORT_INTERVAL_MS)
    const seen = await mesh.figuresOf('known')
    if (!seen) throw new Error('the other datacenter sees no traffic')
    const sorted = tookMs.toSorted((left, right) => left - right)
    const off = (value: number | null, truth = Number.NaN) => Math.abs((value ?? 0) / truth - 1) * 100
    const counts = Math.max(off(seen.Requests, sent), off(seen.Errors, errors))
    const percentiles = (
      [
        ['P50Ms', 0.5],
        ['P95Ms', 0.95],
        ['P99Ms', 0.99],
      ] as const
    ).map(([name, quantile]) => off(seen[name], sorted[Math.floor(sorted.length * quantile)]))
    // After the first, each call comes just after a report, and so waits longest for the next.
    const delaysMs: number[] = []
    while (delaysMs.length < changes) {
      const before = (await mesh.figuresOf('known'))?.Requests ?? 0
      await call()
      const isSeen = async () => ((await mesh.figuresOf('known'))?.Requests ?? 0) > before
      delaysMs.push(await eventually('the other datacenter sees the call', isSeen, { pollMs: 100 }))
    }
    return [
      benchResult(
        'Time until the other datacenter sees a change, at most',
        's',
        Math.max(...delaysMs) / 1_000,
        undefined,
        { valueAtMost: 10 },
      ),
      benchResult(
        'Requests and errors against those of the load generator: largest deviation',
        '%',
        counts,
        undefined,
        { valueAtMost: 1 },
      ),
      benchResult(
        'p50, p95 and p99 against those of the load generator: largest deviation',
        '%',
        Math.max(...percentiles),
        undefined,
        { valueAtMost: 10 },
      ),
    ]
  } finally {
    app.close().closeAllConnections()
  }
}

export async function run(rounds = ROUNDS, changes = CHANGES): Promise<BenchResult[]> {
  const mesh = new Mesh()
  try {
    await mesh.start()
    return [await requestRate(mesh, rounds), ...(await knownLoad(mesh, changes))]
  } finally {
    await mesh.bed.stop()
  }
}
