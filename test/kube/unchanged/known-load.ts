/**
 * Sends a fixed load to each URL in the arguments, and prints what it measured as JSON. Runs in a pod, against
 * known-server.ts.
 */
import { once } from 'node:events'
import { Agent, get } from 'node:http'
import { connect } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'

/** The results for one URL. `Failures` are those that the load did not ask for. */
export interface Measured {
  readonly counts: Readonly<Record<string, number>>
  /** Each percentile of the injected delays, and of the measured times. The proxy's view lies between the two. */
  readonly percentiles: Readonly<Record<string, readonly [number, number]>>
  readonly failures: readonly string[]
}

const REQUESTS = 300
const CONNECTIONS = 30
const DURATION_MS = 15_000
const PAYLOAD = Buffer.alloc(100_000, 'x')
const agent = new Agent({ keepAlive: true })

/** Starts the calls at even intervals, whether or not earlier ones have ended. */
const spread = <T>(count: number, call: (index: number) => Promise<T>): Promise<PromiseSettledResult<T>[]> =>
  Promise.allSettled(
    Array.from({ length: count }, (_, index) => pause((index * DURATION_MS) / count, index).then(call)),
  )

const failuresOf = (results: readonly PromiseSettledResult<unknown>[]): string[] =>
  results.flatMap((each) => (each.status === 'rejected' ? [String(each.reason)] : []))

/** Of 100 requests, 92 take from 300 to 482 ms, 5 take 900 ms and 3 take 2 s. */
function delayOf(index: number): number {
  const rank = (index * 37) % 100
  if (rank < 92) return 300 + rank * 2
  return rank < 97 ? 900 : 2_000
}

const percentile = (values: readonly number[], quantile: number): number =>
  values.toSorted((a, b) => a - b)[Math.ceil(quantile * values.length) - 1] ?? 0

/** The URL's parameter `every` says which requests get a 500. */
async function http(url: URL): Promise<Measured> {
  const every = Number(url.searchParams.get('every'))
  const times: number[] = []
  let Errors = 0
  const results = await spread(REQUESTS, async (index) => {
    const status = index % every === 0 ? 500 : 200
    const startMs = performance.now()
    const [response] = await once(get(`${url.origin}/?delay=${delayOf(index)}&status=${status}`, { agent }), 'response')
    await response.toArray()
    times.push(Math.round(performance.now() - startMs))
    if (response.statusCode >= 500) Errors++
    if (response.statusCode !== status) throw new Error(`status ${response.statusCode}`)
  })
  const delays = Array.from({ length: REQUESTS }, (_, index) => delayOf(index))
  const at = (quantile: number) => [percentile(delays, quantile), percentile(times, quantile)] as const
  const percentiles = { P50Ms: at(0.5), P95Ms: at(0.95), P99Ms: at(0.99) }
  return { counts: { Requests: times.length, Errors, Denied: 0 }, percentiles, failures: failuresOf(results) }
}

async function tcp({ hostname, port }: URL): Promise<Measured> {
  const counts = { Requests: 0, Denied: 0, Connections: 0, FailedConnections: 0, BytesSent: 0, BytesReceived: 0 }
  const exchange = async () => {
    const socket = connect(Number(port), hostname)
    socket.end(PAYLOAD)
    const { length } = Buffer.concat(await socket.toArray())
    counts.Connections++
    counts.BytesSent += PAYLOAD.length
    counts.BytesReceived += length
    if (length !== 2 * PAYLOAD.length) throw new Error(`${length} bytes`)
  }
  const results = await spread(CONNECTIONS, exchange)
  return { counts, percentiles: {}, failures: failuresOf(results) }
}

const urls = process.argv.slice(2).map((each) => new URL(each))
const measured = await Promise.all(urls.map((url) => (url.protocol === 'http:' ? http(url) : tcp(url))))
process.stdout.write(JSON.stringify(measured), () => process.exit())
