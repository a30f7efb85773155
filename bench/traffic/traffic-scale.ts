/**
 * What traffic reports cost a server in the recommended set-up. Each simulated Envoy is a service of its own with ten
 * busy upstreams, and reports every five seconds on the TLS connection of its xDS stream. A server of the previous
 * release gets the same load at the same time.
 */
import { setTimeout } from 'node:timers/promises'
import { MAX_QUERY_WINDOW_MS, TRAFFIC_REPORT_INTERVAL_MS, TrafficStore } from '#traffic'
import { pointsOf } from '../../src/xds/traffic/testing/report-fixture.ts'
import { Fleet, numbers } from '../../test/support/fleet/fleet.ts'
import { Meter } from '../fleet/meter.ts'
import { Reports } from '../fleet/reports.ts'
import { baselineRelease, NO_WORSE } from '../support/baseline.ts'
import { type BenchResult, benchResult } from '../support/result.ts'
import { sized } from '../support/smoke.ts'
import { TIMES } from './envoy-report.ts'

const PROXIES = sized(1_000, 100)
const UPSTREAMS = 10
/** The history starts to downsample full periods after this time. By then, V8 has also optimized the code. */
const WARM_UP_MS = sized(90_000, 2 * TRAFFIC_REPORT_INTERVAL_MS)
/** The history downsamples once in this time. */
const MEASURED_MS = sized(20_000, 1_000)
const IDLE_MS = sized(1_500, 200)
const NODE = 'apps'

const upstreamsOf = (at: number, proxies: number) => numbers(UPSTREAMS).map((each) => `s${(at + each + 1) % proxies}`)

/** Returns the server's CPU use for the reports, in percent of a core, and its memory. */
async function serverCost(fleet: Fleet) {
  const meter = new Meter(fleet)
  const cpuMsDuring = async (wallMs: number) => {
    const beforeMs = meter.cpuMs
    await setTimeout(wallMs)
    return meter.cpuMs - beforeMs
  }
  const reports = new Reports(fleet, PROXIES, PROXIES)
  try {
    await setTimeout(WARM_UP_MS)
    const sentBefore = reports.sent
    const busyMs = await cpuMsDuring(MEASURED_MS)
    const { memoryMib } = meter
    reports.isPaused = true
    // A late garbage collection must not count as the idle cost.
    const idleShare = Math.min(await cpuMsDuring(IDLE_MS), await cpuMsDuring(IDLE_MS)) / IDLE_MS
    if (reports.streams !== PROXIES) throw new Error(`the server has ended ${PROXIES - reports.streams} report streams`)
    // A load generator that falls behind sends fewer reports per second.
    const reportMs = (busyMs - idleShare * MEASURED_MS) / (reports.sent - sentBefore)
    return { percent: (100 * reportMs * PROXIES) / TRAFFIC_REPORT_INTERVAL_MS, memoryMib }
  } finally {
    reports.stop()
  }
}

async function compareWithRelease() {
  const fleets = [new Fleet(), new Fleet(baselineRelease())] as const
  try {
    for (const fleet of fleets) {
      await fleet.start()
      await fleet.populate(PROXIES, PROXIES, UPSTREAMS)
      await fleet.connect()
    }
    return await Promise.all([serverCost(fleets[0]), serverCost(fleets[1])])
  } finally {
    for (const fleet of fleets) await fleet.stop()
  }
}

/**
 * Returns the size of a full hour of history for each proxy, in bytes. It uses a simulated clock, and latencies that
 * vary by 30 % from report to report, so that older slots fill more buckets.
 */
export function hourOfHistory(proxies = sized(50, UPSTREAMS + 1)): number {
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
  const [own, released] = await compareWithRelease()
  const { version } = baselineRelease()
  const question = (what: string) => `1,000 proxies with 10 upstreams each: ${what} of the server, against ${version}`
  return [
    benchResult(question('CPU'), '% of a core', own.percent, released.percent, NO_WORSE),
    benchResult(question('memory'), 'MiB', own.memoryMib, released.memoryMib, NO_WORSE),
    benchResult('1,000 proxies: size of a full hour of history', 'MB', (hourOfHistory() * PROXIES) / 1e6, undefined),
  ]
}
