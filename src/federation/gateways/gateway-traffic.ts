/**
 * Aggregates the cross-datacenter traffic reported by this datacenter's mesh gateways into rates per datacenter.
 *
 * The leader holds the data in memory, and other servers forward reports to the leader. To send a report, a gateway
 * needs the same ACL permissions as for registering itself. A gateway whose token cannot register services needs
 * `event:write` on `mesh-gateway-traffic` instead.
 */
import { BoundedMap, type Clock, type Metrics } from '#base'
import { Empty, GatewayTrafficRequest, NodeService } from '#codec'
import { authorizeRegistration, type CallOperation } from '#endpoints'
import type { GatewayTrafficStatus } from '../status/status.ts'

/**
 * A gateway's report expires after three missed reporting intervals. By then the gateway has either stopped or is
 * reporting to another server.
 */
export const GATEWAY_TRAFFIC_REPORT_TTL_MS = 15_000
/** Maximum number of gateways tracked. At the limit, the gateway with the oldest report is evicted. */
const MAX_GATEWAYS = 1_024

/** A token with `event:write` on this event name may report traffic. */
export const GATEWAY_TRAFFIC_EVENT = 'mesh-gateway-traffic'

const NO_TRAFFIC = { Connections: 0, BytesSent: 0, BytesReceived: 0 }

/** Maximum combined length of a gateway's service and address; longer keys are truncated. */
const MAX_KEY_LENGTH = 400

interface Report {
  readonly atMs: number
  readonly rates: ReadonlyMap<string, GatewayTrafficStatus>
  readonly passed: ReadonlyMap<string, { readonly BytesSent: number; readonly BytesReceived: number }>
}

export interface GatewayTrafficDependencies {
  readonly clock: Clock
  readonly metrics: Metrics
  /** Returns the known remote datacenters. Traffic reported for an unknown datacenter is ignored. */
  readonly datacenters: () => readonly string[]
}

export class GatewayTrafficCollector {
  readonly #dependencies: GatewayTrafficDependencies
  /** The last report of each gateway, the newest last. */
  readonly #reports = new BoundedMap<string, Report>({ maxEntries: MAX_GATEWAYS })

  /** The datacenters that have a traffic gauge. */
  #gauged: readonly string[] = []

  constructor(dependencies: GatewayTrafficDependencies) {
    this.#dependencies = dependencies
  }

  /** Traffic by datacenter, excluding reports older than GATEWAY_TRAFFIC_REPORT_TTL_MS. */
  get status(): Readonly<Record<string, GatewayTrafficStatus>> {
    const sums = new Map<string, GatewayTrafficStatus>()
    const sinceMs = this.#dependencies.clock.nowMs() - GATEWAY_TRAFFIC_REPORT_TTL_MS
    for (const [gateway, { atMs, rates }] of this.#reports) {
      if (atMs < sinceMs) this.#reports.delete(gateway)
      else for (const [datacenter, rate] of rates) sums.set(datacenter, added(sums.get(datacenter), rate))
    }
    return Object.fromEntries(sums)
  }

  /**
   * Records a gateway's report of its traffic counters. A cumulative counter that has decreased means that the gateway
   * has restarted.
   */
  report({ Service, Address, Passed, IsDelta }: GatewayTrafficRequest): void {
    const { clock, metrics, datacenters } = this.#dependencies
    const gateway = `${Service} ${Address}`.slice(0, MAX_KEY_LENGTH)
    const before = this.#reports.get(gateway)
    const atMs = clock.nowMs()
    const seconds = before === undefined ? 0 : (atMs - before.atMs) / 1_000
    const rates = new Map<string, GatewayTrafficStatus>()
    const passed = new Map<string, { BytesSent: number; BytesReceived: number }>()
    for (const datacenter of datacenters()) {
      const now = (Passed !== null && Object.hasOwn(Passed, datacenter) && Passed[datacenter]) || NO_TRAFFIC
      const last = before?.passed.get(datacenter) ?? NO_TRAFFIC
      const since = (total: number, old: number) => (total >= old && !IsDelta ? total - old : total)
      const [sent, received] = [since(now.BytesSent, last.BytesSent), since(now.BytesReceived, last.BytesReceived)]
      const perSecond = (bytes: number) => (seconds > 0 ? Math.round(bytes / seconds) : 0)
      passed.set(datacenter, now)
      rates.set(datacenter, {
        Connections: now.Connections,
        SentPerSecond: perSecond(sent),
        ReceivedPerSecond: perSecond(received),
        Unknown: seconds > 0 ? [] : ['SentPerSecond', 'ReceivedPerSecond'],
      })
      // Use a gateway's first report only as the baseline: the previous leader may already have counted that traffic.
      if (before === undefined && !IsDelta) continue
      metrics.count('hanse.federation.bytes_sent', sent, { datacenter })
      metrics.count('hanse.federation.bytes_received', received, { datacenter })
    }
    this.#reports.set(gateway, { atMs, rates, passed })
    this.measure()
  }

  /** Updates the traffic gauges, and drops those for which no gateway reports to this server. */
  measure(): void {
    const { status } = this
    const { metrics } = this.#dependencies
    for (const datacenter of this.#gauged) metrics.dropGauge('hanse.federation.connections', { datacenter })
    for (const [datacenter, { Connections }] of Object.entries(status))
      metrics.gauge('hanse.federation.connections', Connections, { datacenter })
    this.#gauged = Object.keys(status)
  }
}

function added(one: GatewayTrafficStatus | undefined, other: GatewayTrafficStatus): GatewayTrafficStatus {
  if (one === undefined) return other
  return {
    Connections: one.Connections + other.Connections,
    SentPerSecond: one.SentPerSecond + other.SentPerSecond,
    ReceivedPerSecond: one.ReceivedPerSecond + other.ReceivedPerSecond,
    Unknown: [...new Set([...one.Unknown, ...other.Unknown])],
  }
}

export type GatewayTrafficOperation = CallOperation<GatewayTrafficRequest, Empty>

/** @param tunnels - receives the reports of tunnel agents, which have the same address as their Envoy's */
export function createGatewayTrafficOperation(
  traffic: GatewayTrafficCollector,
  tunnels: Pick<GatewayTrafficCollector, 'report'>,
): GatewayTrafficOperation {
  return {
    name: 'Hanse.GatewayTraffic',
    access: 'call',
    args: GatewayTrafficRequest,
    reply: Empty,
    scope: 'here',
    onLeader: true,
    authorize: ({ Service }, rights) => {
      if (rights.allows.eventWrite(GATEWAY_TRAFFIC_EVENT)) return
      const services = [NodeService.of({ Kind: 'mesh-gateway', ID: Service, Service })]
      authorizeRegistration(rights, {
        services,
        checks: [],
        held: { node: '', services: () => [], checks: () => [] },
      })
    },
    run: async ({ ports }, request) => {
      if (request.Tunnels) tunnels.report(request)
      else traffic.report(request)
      ports.traffic?.reachedLimits.report(request.Service, 'mesh-gateway', request.Limits ?? [])
      return Empty.of()
    },
  }
}
