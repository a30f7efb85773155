/**
 * What traffic reports cost a server. Each simulated Envoy is a service of its own with ten busy upstreams, and sends a
 * report of about 110 kB every five seconds. Like Envoy, it opens a plaintext connection only for its reports.
 */
import { connect } from 'node:net'
import { setTimeout } from 'node:timers/promises'
import { findFreePorts } from '#local'
import { MAX_QUERY_WINDOW_MS, TRAFFIC_REPORT_INTERVAL_MS, TrafficStore } from '#traffic'
import { STREAM_METRICS_METHOD_PATH } from '#xds'
import { framed, GrpcTestCall, grpcSession } from '../src/net/testing/grpc-fixture.ts'
import { metricsReport, pointsOf } from '../src/xds/traffic/testing/report-fixture.ts'
import { TestBed } from '../test/support/federation.ts'
import { busyReport, TIMES } from './envoy-report.ts'
import { cpuUsOf, memoryOf } from './process-use.ts'

const UPSTREAMS = 10
const BATCH = 50
/** Reports are spread over the interval in this many groups. */
const TICKS = 500
/** By then, the idle server has collected the garbage of the registrations, which would hide its growth. */
const SETTLE_MS = 32_000
const NODE = 'apps'
const numbers = (count: number) => Array.from({ length: count }, (_, at) => at)

const upstreamsOf = (at: number, proxies: number) => numbers(UPSTREAMS).map((each) => `s${(at + each + 1) % proxies}`)

const registration = (at: number) => {
  const proxy = { Kind: 'connect-proxy', ID: `p${at}`, Service: `s${at}-proxy`, Port: 21_000 }
  return { Service: { Verb: 'set', Node: NODE, Service: { ...proxy, Proxy: { DestinationServiceName: `s${at}` } } } }
}

/**
 * Returns the server's CPU use, in percent of a core, the growth of its memory, in MB, and the share of the reports
 * whose stream it ended.
 *
 * @param intervals - the number of measured report intervals, which follow as many to warm up
 */
export async function serverCost(proxies: number, intervals = 8) {
  const bed = new TestBed()
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  const ports = { http, dns, server, serf_lan, serf_wan, grpc }
  const datacenter = await bed.make({ name: 'dc1', ports, settings: { limits: { http_max_conns_per_client: 0 } } })
  const sessions: ReturnType<typeof grpcSession>[] = []
  try {
    const { pid } = datacenter.startServer()
    await datacenter.ready()
    await datacenter.client.expect('PUT', '/v1/catalog/register', { body: { Node: NODE, Address: '127.0.0.1' } })
    for (let first = 0; first < proxies; first += BATCH) {
      const body = numbers(BATCH).map((at) => registration(first + at))
      await datacenter.client.expect('PUT', '/v1/txn', { body })
    }
    const percentDuring = async (work: () => Promise<unknown>) => {
      const [beforeUs, beforeMs] = [cpuUsOf(pid), performance.now()]
      await work()
      return (cpuUsOf(pid) - beforeUs) / 10 / (performance.now() - beforeMs)
    }
    await setTimeout(SETTLE_MS)
    const idle = await percentDuring(() => setTimeout(TRAFFIC_REPORT_INTERVAL_MS))
    const before = memoryOf(pid)
    let ended = 0
    const envoys = numbers(proxies).map((at) => {
      const report = framed(busyReport(upstreamsOf(at, proxies)))
      let call: GrpcTestCall | undefined
      return () => {
        // Like Envoy, it opens a stream for its first report, and again if the server has ended that one.
        if (call === undefined || call.stream.closed) {
          if (call !== undefined) ended++
          sessions[at]?.destroy()
          const session = grpcSession(connect({ port: grpc, host: '127.0.0.1', noDelay: true }))
          sessions[at] = session
          call = new GrpcTestCall(session, STREAM_METRICS_METHOD_PATH, undefined)
          call.send(metricsReport({}, { id: `p${at}`, node: NODE }))
        }
        call.stream.write(report)
      }
    })
    const report = async () => {
      const beginMs = performance.now()
      for (const tick of numbers(intervals * TICKS)) {
        for (let at = tick % TICKS; at < proxies; at += TICKS) envoys[at]?.()
        await setTimeout(Math.max(0, beginMs + ((tick + 1) * TRAFFIC_REPORT_INTERVAL_MS) / TICKS - performance.now()))
      }
    }
    await report()
    ended = 0
    const beginMs = performance.now()
    const busy = await percentDuring(report)
    // A load generator that falls behind sends fewer reports per second.
    const slowdown = (performance.now() - beginMs) / (intervals * TRAFFIC_REPORT_INTERVAL_MS)
    return {
      percent: (busy - idle) * slowdown,
      mb: (memoryOf(pid) - before) / 1e6,
      lostPercent: (100 * ended) / (proxies * intervals),
    }
  } finally {
    for (const session of Object.values(sessions)) session.destroy()
    await bed.stop()
  }
}

/**
 * Returns the size of a full hour of history for each proxy, in bytes. It uses a simulated clock, and latencies that
 * vary by 30 % from report to report, so that older slots fill more buckets.
 */
export function hourOfHistory(proxies = 50): number {
  let nowMs = 0
  const store = new TrafficStore({ datacenter: 'dc1', wallMs: () => nowMs })
  const counts = { Requests: TIMES.count, Errors: 3, OpenConnections: 4, BytesSent: 120_000, BytesReceived: 900_000 }
  const rest = { PeerDatacenter: '', IsInbound: false, Denied: 0, Connections: 1, FailedConnections: 0 }
  const Statuses = [
    { Code: 200, Count: counts.Requests - counts.Errors },
    { Code: 503, Count: counts.Errors },
  ]
  for (; nowMs < MAX_QUERY_WINDOW_MS * 1.1; nowMs += TRAFFIC_REPORT_INTERVAL_MS) {
    for (const at of numbers(proxies)) {
      const samples = upstreamsOf(at, proxies).map((Peer) => {
        const factor = 0.7 + 0.6 * Math.random()
        const times = TIMES.times.map((ms) => ms * factor)
        return { ...counts, ...rest, Peer, Statuses, Latency: pointsOf(TIMES.count, times) }
      })
      store.report({ service: `s${at}`, proxy: `p${at}` }, samples)
      store.instances.report(`s${at}`, { Node: NODE, Instance: `p${at}` }, samples.slice(0, 1))
    }
  }
  return store.usage.bytes / proxies
}
