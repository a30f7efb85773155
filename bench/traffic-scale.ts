/**
 * What traffic reports cost a server. Each simulated Envoy is a service of its own with ten busy upstreams, and sends a
 * report of about 110 kB every five seconds. Its connection exists before the measurement, as that of its xDS stream would.
 */
import { connect } from 'node:net'
import { setTimeout } from 'node:timers/promises'
import { freePorts } from '#local'
import { REPORT_INTERVAL_MS } from '#traffic'
import { METRICS_PATH } from '#xds'
import { framed, GrpcTestCall, grpcSession } from '../src/net/testing/grpc-fixture.ts'
import { metricsReport } from '../src/xds/traffic/testing/report-fixture.ts'
import { TestBed } from '../test/support/federation.ts'
import { busyReport } from './envoy-report.ts'
import { cpuUsOf, memoryOf } from './process-use.ts'

const UPSTREAMS = 10
const BATCH = 50
/** Reports are spread over the interval in this many groups. */
const TICKS = 500
const NODE = 'apps'
const numbers = (count: number) => Array.from({ length: count }, (_, at) => at)

const registration = (at: number) => {
  const proxy = { Kind: 'connect-proxy', ID: `p${at}`, Service: `s${at}-proxy`, Port: 21_000 }
  return { Service: { Verb: 'set', Node: NODE, Service: { ...proxy, Proxy: { DestinationServiceName: `s${at}` } } } }
}

/**
 * Returns the server's CPU use, in percent of a core, and the growth of its memory, in MB.
 *
 * @param intervals - the number of measured report intervals, which follow as many to warm up
 */
export async function serverCost(proxies: number, intervals = 8): Promise<{ percent: number; mb: number }> {
  const bed = new TestBed()
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await freePorts(6)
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
      const fresh = body.map(() => grpcSession(connect({ port: grpc, host: '127.0.0.1', noDelay: true })))
      sessions.push(...fresh)
      // The server closes a connection that makes no call.
      await Promise.all(fresh.map((session) => new GrpcTestCall(session, '/none/None', framed(Buffer.alloc(0))).end()))
    }
    const percentDuring = async (work: () => Promise<unknown>) => {
      const [beforeUs, beforeMs] = [cpuUsOf(pid), performance.now()]
      await work()
      return (cpuUsOf(pid) - beforeUs) / 10 / (performance.now() - beforeMs)
    }
    await setTimeout(REPORT_INTERVAL_MS)
    const idle = await percentDuring(() => setTimeout(intervals * REPORT_INTERVAL_MS))
    const before = memoryOf(pid)
    const envoys = sessions.map((session, at) => {
      const call = new GrpcTestCall(session, METRICS_PATH, undefined)
      call.send(metricsReport({}, { id: `p${at}`, node: NODE }))
      const upstreams = numbers(UPSTREAMS).map((each) => `s${(at + each + 1) % proxies}`)
      return { call, report: framed(busyReport(upstreams)) }
    })
    const report = async () => {
      const beginMs = performance.now()
      for (const tick of numbers(intervals * TICKS)) {
        for (let at = tick % TICKS; at < proxies; at += TICKS) envoys[at]?.call.stream.write(envoys[at]?.report)
        await setTimeout(Math.max(0, beginMs + ((tick + 1) * REPORT_INTERVAL_MS) / TICKS - performance.now()))
      }
    }
    await report()
    const busy = await percentDuring(report)
    if (envoys.some(({ call }) => call.stream.closed)) throw new Error('the server ended a report stream')
    return { percent: busy - idle, mb: (memoryOf(pid) - before) / 1e6 }
  } finally {
    for (const session of sessions) session.destroy()
    await bed.stop()
  }
}
