/**
 * What traffic reports cost a server in the recommended set-up. Each simulated Envoy is a service of its own with ten
 * busy upstreams, and reports every five seconds on the TLS connection of its xDS stream.
 */
import { setTimeout } from 'node:timers/promises'
import { MAX_QUERY_WINDOW_MS, TRAFFIC_REPORT_INTERVAL_MS, TrafficStore } from '#traffic'
import { pointsOf } from '../src/xds/traffic/testing/report-fixture.ts'
import { Fleet, numbers } from '../test/support/fleet/fleet.ts'
import { TIMES } from './envoy-report.ts'
import { Meter, MIB } from './fleet/meter.ts'
import { Reports } from './fleet/reports.ts'
import { type BenchResult, benchResult } from './result.ts'

const PROXIES = 1_000
const UPSTREAMS = 10
/** By then, the idle server has collected the garbage of the registrations, which would hide its growth. */
const SETTLE_MS = 32_000
const NODE = 'apps'

const upstreamsOf = (at: number, proxies: number) => numbers(UPSTREAMS).map((each) => `s${(at + each + 1) % proxies}`)

/**
 * Returns the server's CPU use for the reports, in percent of a core, and the growth of its memory, in MB.
 *
 * @param intervals - the number of measured report intervals, which follow as many to warm up
 */
export async function serverCost(proxies: number, intervals = 4, settleMs = SETTLE_MS) {
  const fleet = new Fleet()
  const meter = new Meter(fleet)
  const cpuMsDuring = async (count: number) => {
    const beforeMs = meter.cpuMs
    await setTimeout(count * TRAFFIC_REPORT_INTERVAL_MS)
    return meter.cpuMs - beforeMs
  }
  let reports: Reports | undefined
  try {
    await fleet.start()
    await fleet.populate(proxies, proxies, UPSTREAMS)
    await fleet.connect()
    await setTimeout(settleMs)
    // A late garbage collection in one interval must not count as the idle cost.
    const idleMs = Math.min(await cpuMsDuring(0.5), await cpuMsDuring(0.5)) * 2
    const beforeMib = meter.memoryMib
    reports = new Reports(fleet, proxies, proxies)
    await cpuMsDuring(intervals)
    const sentBefore = reports.sent
    // A load generator that falls behind sends fewer reports per second.
    const reportMs = ((await cpuMsDuring(intervals)) - intervals * idleMs) / (reports.sent - sentBefore)
    if (reports.streams !== proxies) throw new Error(`the server has ended ${proxies - reports.streams} report streams`)
    return {
      percent: (100 * reportMs * proxies) / TRAFFIC_REPORT_INTERVAL_MS,
      mb: ((meter.memoryMib - beforeMib) * MIB) / 1e6,
    }
  } finally {
    reports?.stop()
    await fleet.stop()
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
  const rest = {
    PeerDatacenter: '',
    IsInbound: false,
    Denied: 0,
    Connections: 1,
    FailedConnections: 0,
    ProtocolErrors: 0,
  }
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

export async function run(): Promise<readonly BenchResult[]> {
  const { percent, mb } = await serverCost(PROXIES)
  const question = (what: string) => `1,000 proxies with 10 upstreams each: ${what} of the server`
  return [
    benchResult(question('CPU'), '% of a core', percent, undefined, { valueAtMost: 5 }),
    benchResult(question('memory'), 'MB', mb, undefined, { valueAtMost: 50 }),
    benchResult('1,000 proxies: size of a full hour of history', 'MB', (hourOfHistory() * PROXIES) / 1e6, undefined),
  ]
}
