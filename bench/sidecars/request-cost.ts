/**
 * The CPU time of two sidecars for an HTTP/1.1 request and for a gRPC call, against the baseline release. Requires
 * HANSE_ENVOY.
 *
 * The builds take turns in rounds of a few milliseconds, because machine speed drifts. Each has several pairs of
 * sidecars, because equal processes differ by about a percent.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect, createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo, Server } from 'node:net'
import { SECOND_MS } from '#base'
import { eventually } from '../../test/support/eventually.ts'
import { type Fleet, numbers } from '../../test/support/fleet/fleet.ts'
import { invite } from '../../test/support/invited.ts'
import { baselineRelease, NO_WORSE } from '../support/baseline.ts'
import { median } from '../support/child.ts'
import { openFor } from '../support/http-load.ts'
import { FEDERATED, untilCallSucceeds, withFleet } from '../support/loopback-mesh.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { cpuUsOf, meshPair, type Pair } from './sidecar-cost.ts'

const PAIRS = sized(3, 1)
const CONCURRENCY = 16
const CALLS_PER_ROUND = 10
const WARM_UP_MS = sized(2 * SECOND_MS, 100)
const MEASURE_MS = sized(30 * SECOND_MS, 500)

/** Some of Envoy's work is for each header, so the messages have as many as usual. */
const REQUEST = Buffer.from(
  [
    'GET /orders/4711?fields=all HTTP/1.1',
    'Host: api',
    'User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0',
    'Accept: application/json',
    'Accept-Language: en-US,en;q=0.5',
    'Accept-Encoding: gzip, deflate',
    'Referer: https://shop.example/orders',
    'Cookie: session=0123456789abcdef0123456789abcdef',
    'X-Correlation-ID: 0123456789abcdef',
    '\r\n',
  ].join('\r\n'),
)
const RESPONSE_HEADERS = { 'Content-Type': 'text/plain', 'Content-Length': 5, 'Cache-Control': 'no-cache', ETag: '"1"' }
const GRPC = { 'content-type': 'application/grpc' }
const GRPC_REQUEST = { ...GRPC, ':method': 'POST', ':path': '/shop.Orders/Get', te: 'trailers', 'user-agent': 'bench' }
const GRPC_MESSAGE = Buffer.concat([Buffer.from([0, 0, 0, 0, 100]), Buffer.alloc(100)])

/** One of the concurrent clients. */
interface Client {
  ask(): Promise<void>
  close(): void
}

/** A protocol's application and clients. */
interface Workload {
  readonly label: string
  readonly protocol: 'http' | 'grpc'
  application(served: () => void): Server
  clients(port: number): Promise<readonly Client[]>
}

const HTTP_WORKLOAD: Workload = {
  label: 'an HTTP/1.1 request',
  protocol: 'http',
  application: (served) =>
    createServer((_, response) => response.writeHead(200, RESPONSE_HEADERS).end('hello', served)),
  async clients(port) {
    await untilCallSucceeds(port)
    return openFor(port, Array(CONCURRENCY).fill(REQUEST))
  },
}

const GRPC_WORKLOAD: Workload = {
  label: 'a gRPC call',
  protocol: 'grpc',
  application: (served) =>
    createHttp2Server().on('stream', (stream: ServerHttp2Stream) => {
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
      stream.resume().on('end', () => {
        served()
        stream.respond(GRPC, { waitForTrailers: true })
        stream.end(GRPC_MESSAGE)
      })
    }),
  async clients(port) {
    const session = connect(`http://127.0.0.1:${port}`)
    const ask = async () => {
      const stream = session.request(GRPC_REQUEST).end(GRPC_MESSAGE).resume()
      await once(stream, 'close')
      assert.ok(stream.readableDidRead, 'the call has no response')
    }
    await eventually('a call succeeds', ask)
    return Array(CONCURRENCY).fill({ ask, close: () => session.destroy() })
  },
}

type Loaded = Pair & { readonly clients: readonly Client[] }

/** Returns the CPU time of both sidecars for one call, in microseconds. */
async function round({ envoys, clients }: Loaded): Promise<number> {
  const beforeUs = cpuUsOf(envoys)
  await Promise.all(
    clients.map(async (client) => {
      for (let sent = 0; sent < CALLS_PER_ROUND; sent++) await client.ask()
    }),
  )
  return (cpuUsOf(envoys) - beforeUs) / (CONCURRENCY * CALLS_PER_ROUND)
}

/** Returns the costs of adjacent rounds of both builds. Each pair meets every other, and goes first half of the time. */
async function inTurns(own: readonly Loaded[], released: readonly Loaded[], durationMs: number) {
  const turns: { ownUs: number; releasedUs: number }[] = []
  for (const endMs = performance.now() + durationMs; performance.now() < endMs;) {
    const at = turns.length
    const [mine, theirs] = [own[at % PAIRS]!, released[(at + Math.floor(at / (4 * PAIRS))) % PAIRS]!]
    if (at % 2 === 0) turns.push({ ownUs: await round(mine), releasedUs: await round(theirs) })
    else turns.push({ releasedUs: await round(theirs), ownUs: await round(mine) })
  }
  return turns
}

/** Returns half the width of the median's 95% confidence interval. */
function uncertaintyOf(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  const rank = Math.max(0, Math.floor(values.length / 2 - Math.sqrt(values.length)))
  return (sorted.at(-1 - rank)! - sorted[rank]!) / 2
}

async function compare(fleets: readonly Fleet[], workload: Workload, version: string): Promise<BenchResult[]> {
  let served = 0
  const application = workload.application(() => served++)
  await once(application.listen(0, '127.0.0.1').unref(), 'listening')
  const start = async (fleet: Fleet) => {
    const pairs: Loaded[] = []
    for (const _ of numbers(PAIRS)) {
      const pair = await meshPair(fleet, workload.protocol, (application.address() as AddressInfo).port)
      pairs.push({ ...pair, clients: await workload.clients(pair.port) })
    }
    return pairs
  }
  const [own = [], released = []] = await Promise.all(fleets.map(start))
  await inTurns(own, released, WARM_UP_MS)
  served = 0
  const turns = await inTurns(own, released, MEASURE_MS)
  assert.equal(served, 2 * turns.length * CONCURRENCY * CALLS_PER_ROUND, 'the application has served every call')
  for (const { clients } of [...own, ...released]) for (const client of clients) client.close()
  const ratios = turns.map(({ ownUs, releasedUs }) => ownUs / releasedUs)
  const baselineUs = median(turns.map(({ releasedUs }) => releasedUs))
  const question = `CPU time of two sidecars for ${workload.label}, against ${version}`
  return [
    benchResult(question, 'µs', median(ratios) * baselineUs, baselineUs, NO_WORSE),
    benchResult(`${question}: uncertainty of the ratio`, '%', 100 * uncertaintyOf(ratios), undefined),
  ]
}

export async function run(): Promise<readonly BenchResult[]> {
  const { version, ...release } = baselineRelease()
  const measure = async (...fleets: readonly Fleet[]) => {
    for (const { datacenter, bed } of fleets) {
      datacenter.startGateway(await bed.address())
      await invite(datacenter, 'dc2')
    }
    return [...(await compare(fleets, HTTP_WORKLOAD, version)), ...(await compare(fleets, GRPC_WORKLOAD, version))]
  }
  return withFleet(FEDERATED, (own) => withFleet({ ...FEDERATED, ...release }, (released) => measure(own, released)))
}
