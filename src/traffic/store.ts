/**
 * An in-memory store for the last hour of traffic reported by the proxies that are connected to this server. Traffic is
 * stored per edge, which is a pair of source and destination services.
 *
 * The store has no timers. Instead, every report and query first removes expired data.
 */
import { internString } from '#base'
import type { TrafficEdgeCounters, TrafficSample } from '#codec'
import { COUNTER_INDEX_BY_FIELD, type EdgeServicePair, TrafficAccumulator } from './edge-counters.ts'
import { EgressCalls } from './egress-calls.ts'
import { TrafficHistory } from './history.ts'
import { type InstanceLimits, InstanceTrafficStore } from './instances.ts'
import { LimitedCallers } from './limited-callers.ts'
import { OutsideCallers } from './outside-callers.ts'
import { FairShareQuota, type QuotaLimits, type ServiceQuotaUsage } from './quota.ts'
import { ReachedLimits, type ReachedLimitsOptions } from './reached-limits.ts'
import {
  areSampleValuesInRange,
  fillAccumulatorFromSample,
  isQuietSample,
  isValidTrafficPeer,
  MAX_SAMPLES_PER_REPORT,
  nextDitherOffset,
} from './samples.ts'
import {
  formatTrafficForPrometheus,
  type PrometheusSeries,
  PrometheusSeriesRegistry,
  type SeriesLimits,
  type ServiceReadAuthorizer,
} from './totals.ts'
import { PROXY_TIMEOUT_MS } from './windows.ts'

/**
 * The identity of a proxy that reports traffic. Both fields must come from authentication, never from the untrusted
 * report.
 */
export interface ReportingProxyIdentity {
  /** The qualified name of the service that the proxy reports for: a sidecar's destination service, or the gateway. */
  readonly service: string
  /** Identifies the proxy's instance in the datacenter: `proxyInstanceKey(node, proxy service ID)`. */
  readonly proxy: string
}

/**
 * Builds the key that identifies a proxy instance (`ReportingProxyIdentity.proxy`). The node name is case-insensitive.
 */
export const proxyInstanceKey = (node: string, serviceId: string): string => `${node.toLowerCase()}/${serviceId}`

/**
 * Receives the traffic samples collected from proxies. A sample that is invalid or exceeds a limit is dropped and
 * counted, and nothing is thrown.
 */
export interface TrafficSink {
  /**
   * Records a proxy's periodic report, which may be empty. The proxy is considered active for the next three report
   * intervals. The report replaces all `OpenConnections` values that the proxy reported earlier. An empty
   * `PeerDatacenter` means this datacenter.
   */
  report(reporter: ReportingProxyIdentity, samples: readonly TrafficSample[]): void
  /**
   * Records denied calls that are reported separately from the periodic reports. May be called at any frequency.
   * `OpenConnections` is ignored.
   */
  reportDenials(service: string, samples: readonly TrafficSample[]): void
}

/** The limits of a `TrafficStore`. */
export interface TrafficLimits extends SeriesLimits, InstanceLimits {
  readonly edges: QuotaLimits
  /**
   * The quota for edges that record denied callers. It is separate from `edges`, so that a client that can merely reach
   * a proxy's port cannot crowd out legitimate traffic.
   */
  readonly deniedEdges: QuotaLimits
  /** The quota for the size of the stored history, in bytes. */
  readonly bytes: QuotaLimits
  readonly proxies: QuotaLimits
}

const MIB = 1 << 20

/** The default limits of a `TrafficStore`. */
export const TRAFFIC_LIMITS: TrafficLimits = {
  edges: { perService: 2000, total: 100_000 },
  deniedEdges: { perService: 1000, total: 20_000 },
  bytes: { perService: 16 * MIB, total: 256 * MIB },
  proxies: { perService: 20_000, total: 100_000 },
  instances: { perService: 2000, total: 20_000 },
  instanceBytes: { perService: 8 * MIB, total: 32 * MIB },
  edgeSeries: { perService: 500, total: 2000 },
  deniedSeries: { perService: 100, total: 2000 },
  destinationSeries: { perService: 500, total: 800 },
}

/** The arguments of a `TrafficStore`. */
export interface TrafficStoreOptions extends ReachedLimitsOptions {
  /**
   * Called when the store starts tracking a service, so that the store's owner can start calling `expire()`
   * periodically.
   */
  readonly onNewService?: () => void
  readonly limits?: TrafficLimits
}

/** The bytes charged to the quota for storing one proxy's open connection count for one upstream. */
const OPEN_ENTRY_BYTES = 16

type Resource = 'edges' | 'bytes' | 'proxies'
type EdgeResource = 'edges' | 'deniedEdges'

/** Returns the quota that an edge is charged to. An inbound edge has only denied calls. */
const resourceOf = (isInbound: boolean): EdgeResource => (isInbound ? 'deniedEdges' : 'edges')

interface Service {
  readonly name: string
  readonly edges: Map<string, Edge>
  /** The active proxies. A shared sidecar is one in each of its services. */
  readonly proxies: Map<string, Proxy>
  readonly accounts: Readonly<Record<Exclude<keyof TrafficLimits, keyof InstanceLimits>, ServiceQuotaUsage>>
}

/**
 * The traffic from a source to a destination service, as reported by one of the two. If both services report, there are
 * two records, each charged to the quota of the service that reported it.
 */
interface Edge extends EdgeServicePair {
  readonly id: number
  readonly key: string
  readonly isInbound: boolean
  readonly service: Service
  readonly series: PrometheusSeries
  bytes: number
  /** The sum of the open connections in the latest report of each proxy. */
  open: number
  /** Whether `open` has changed since the edge's latest record. */
  isOpenStale: boolean
  offset: number
}

interface Proxy {
  readonly key: string
  readonly service: Service
  reportedMs: number
  /**
   * The edges on which the proxy has open connections, and the count for each. The arrays are reused for every report,
   * because newly allocated arrays would live long enough to reach V8's old generation.
   */
  readonly openEdges: Edge[]
  readonly openCounts: number[]
  /** The number of entries in `openEdges` and `openCounts` that belong to the latest report. */
  openLength: number
}

/** Stores the traffic metrics that this server's proxies report. */
export class TrafficStore implements TrafficSink {
  readonly reachedLimits: ReachedLimits
  readonly outsideCallers: OutsideCallers
  readonly limitedCallers: LimitedCallers
  readonly egress: EgressCalls
  readonly instances: InstanceTrafficStore
  readonly #options: TrafficStoreOptions
  readonly #quotas: Readonly<Record<Resource | EdgeResource, FairShareQuota>>
  readonly #totals: PrometheusSeriesRegistry
  readonly #services = new Map<string, Service>()
  /** All edges, in ascending order of ID. */
  readonly #edges = new Set<Edge>()
  readonly #proxies = new Set<Proxy>()
  readonly #tally = new TrafficAccumulator()
  readonly #history = new TrafficHistory<Edge>({
    all: () => this.#edges,
    resized: (edge, bytes) => this.#resized(edge, bytes),
  })
  #lastId = 0
  #truncatedMs = Number.NEGATIVE_INFINITY

  constructor(options: TrafficStoreOptions) {
    const { edges, deniedEdges, bytes, proxies, ...series } = options.limits ?? TRAFFIC_LIMITS
    this.#totals = new PrometheusSeriesRegistry(series)
    this.instances = new InstanceTrafficStore(options, options.limits ?? TRAFFIC_LIMITS)
    this.#options = options
    this.reachedLimits = new ReachedLimits(options)
    this.outsideCallers = new OutsideCallers(options)
    this.limitedCallers = new LimitedCallers(options)
    this.egress = new EgressCalls(options)
    this.#quotas = {
      edges: new FairShareQuota(edges),
      deniedEdges: new FairShareQuota(deniedEdges),
      bytes: new FairShareQuota(bytes),
      proxies: new FairShareQuota(proxies),
    }
  }

  report(reporter: ReportingProxyIdentity, samples: readonly TrafficSample[]): void {
    const nowMs = this.expire()
    const service = this.#service(reporter.service)
    let proxy = service.proxies.get(reporter.proxy)
    if (proxy === undefined && this.#quotas.proxies.allows(service.accounts.proxies, 1)) {
      proxy = {
        key: internString(reporter.proxy),
        service,
        reportedMs: nowMs,
        openEdges: [],
        openCounts: [],
        openLength: 0,
      }
      this.#quotas.proxies.charge(service.accounts.proxies, 1)
      this.#proxies.add(proxy)
      service.proxies.set(proxy.key, proxy)
    }
    if (proxy === undefined) this.#overLimit()
    else {
      proxy.reportedMs = nowMs
      const closed = this.#closeConnections(proxy)
      this.#addAll(service, samples, proxy)
      if (proxy.openLength < closed.length) {
        proxy.openEdges.length = proxy.openLength
        proxy.openCounts.length = proxy.openLength
      }
      this.#recordOpen(closed)
    }
    this.#forgetIfUnused(service)
  }

  reportDenials(name: string, samples: readonly TrafficSample[]): void {
    this.expire()
    const service = this.#service(name)
    this.#addAll(service, samples)
    this.#forgetIfUnused(service)
  }

  /**
   * Returns this server's partial result for a traffic query. Pass the results of all servers to `mergeEdgeCounters`.
   * Even one server's result needs merging, because an edge appears twice if both its source and its destination report
   * to this server.
   *
   * @param bounds - the boundaries of the time intervals, from `alignQueryWindow` or `chartStepBoundaries`
   * @param limit - the maximum number of records to return; `isTruncated` is set if there are more, or if the store
   *   dropped samples
   */
  read(
    bounds: readonly number[],
    selects: (edge: EdgeServicePair) => boolean = () => true,
    limit = Number.POSITIVE_INFINITY,
  ): { tallies: TrafficEdgeCounters[]; isTruncated: boolean } {
    this.expire()
    const tallies: TrafficEdgeCounters[] = []
    for (const [edge, Step, tally] of this.#history.read(bounds, [...this.#edges].filter(selects))) {
      if (tallies.length >= limit) return { tallies, isTruncated: true }
      tallies.push(tally.toCounters(edge, Step))
    }
    return { tallies, isTruncated: this.#truncatedMs >= (bounds[0] ?? 0) }
  }

  /** Returns the proxies that report to this server now. A shared sidecar is listed once for each of its services. */
  reporters(): ReportingProxyIdentity[] {
    this.expire()
    return [...this.#proxies].map(({ key, service }) => ({ service: service.name, proxy: key }))
  }

  /** Returns the counters of the edges that a token may read, in the Prometheus text format. */
  prometheusText(reader: ServiceReadAuthorizer): string {
    this.expire()
    return formatTrafficForPrometheus(this.#totals.all(), reader)
  }

  /** The store's current size, for metrics. While all values are 0, there is no need to call `expire()`. */
  get usage(): Record<Resource, number> {
    const { bytes, proxies } = this.#quotas
    return { edges: this.#edges.size, bytes: bytes.used + this.instances.bytes, proxies: proxies.used }
  }

  /**
   * Removes expired data and returns the current time. Call this method periodically, so that memory is freed even when
   * there are no reports or queries.
   */
  expire(): number {
    const nowMs = this.instances.expire()
    if (!this.#history.advance(nowMs)) return nowMs
    for (const proxy of this.#proxies) {
      if (Math.abs(nowMs - proxy.reportedMs) <= PROXY_TIMEOUT_MS) continue
      this.#proxies.delete(proxy)
      proxy.service.proxies.delete(proxy.key)
      this.#recordOpen(this.#closeConnections(proxy))
      this.#quotas.proxies.charge(proxy.service.accounts.proxies, -1)
      this.#forgetIfUnused(proxy.service)
    }
    return nowMs
  }

  #service(name: string): Service {
    let service = this.#services.get(name)
    if (service === undefined) {
      const account = () => FairShareQuota.account(name)
      const accounts = {
        edges: account(),
        deniedEdges: account(),
        bytes: account(),
        proxies: account(),
        edgeSeries: account(),
        deniedSeries: account(),
        destinationSeries: account(),
      }
      service = { name, edges: new Map(), proxies: new Map(), accounts }
      this.#services.set(name, service)
      this.#options.onNewService?.()
    }
    return service
  }

  #forgetIfUnused(service: Service): void {
    if (service.edges.size === 0 && service.accounts.proxies.used === 0) this.#services.delete(service.name)
  }

  #addAll(service: Service, samples: readonly TrafficSample[], proxy?: Proxy): void {
    if (samples.length > MAX_SAMPLES_PER_REPORT) this.#overLimit()
    for (const sample of samples.slice(0, MAX_SAMPLES_PER_REPORT)) {
      if (areSampleValuesInRange(sample)) this.#add(service, sample, proxy)
      else this.#options.onDropped?.('invalid')
    }
  }

  #add(service: Service, sample: TrafficSample, proxy?: Proxy): void {
    if (isQuietSample(sample)) return
    const tally = this.#tally
    const datacenter = sample.PeerDatacenter || this.#options.datacenter
    // Most edges are found by the peer's name, which saves building a key. Only other keys contain a NUL.
    const isPlain = !sample.IsInbound && datacenter === this.#options.datacenter && !sample.Peer.includes('\0')
    const key = isPlain ? sample.Peer : `${sample.IsInbound ? '<' : '>'}${datacenter}\0${sample.Peer}`
    let edge = service.edges.get(key)
    fillAccumulatorFromSample(tally, sample, edge?.offset ?? 0.5)
    if (proxy === undefined) tally.counts[COUNTER_INDEX_BY_FIELD.OpenConnections] = 0
    if (tally.isEmpty) return
    if (edge === undefined && !isValidTrafficPeer(sample.Peer, datacenter)) {
      this.#options.onDropped?.('invalid')
      return
    }
    const { bytes } = this.#quotas
    const resource = resourceOf(sample.IsInbound)
    const hasRoom = edge !== undefined || this.#quotas[resource].allows(service.accounts[resource], 1)
    if (!hasRoom || !bytes.allows(service.accounts.bytes, 1)) {
      // Dropping an inbound sample does not mark query results as truncated. Such a sample contains only denials, so no
      // allowed traffic is lost, and an unauthorized client must not be able to make every result look incomplete.
      if (sample.IsInbound) this.#options.onDropped?.('limit')
      else this.#overLimit()
      return
    }
    edge ??= this.#newEdge(service, internString(key), sample)
    edge.offset = nextDitherOffset(edge.offset)
    edge.series.add(sample, tally)
    const open = tally.counts[COUNTER_INDEX_BY_FIELD.OpenConnections] ?? 0
    if (open > 0 && proxy !== undefined) {
      proxy.openEdges[proxy.openLength] = edge
      proxy.openCounts[proxy.openLength++] = open
      edge.open += open
      bytes.charge(service.accounts.bytes, OPEN_ENTRY_BYTES)
    }
    tally.counts[COUNTER_INDEX_BY_FIELD.OpenConnections] = edge.open
    edge.isOpenStale = false
    this.#history.add(edge, tally)
  }

  #chargeEdge({ isInbound, service }: Edge, amount: number): void {
    const resource = resourceOf(isInbound)
    this.#quotas[resource].charge(service.accounts[resource], amount)
  }

  #newEdge(service: Service, key: string, { Peer, PeerDatacenter, IsInbound: isInbound }: TrafficSample): Edge {
    const peer = internString(Peer)
    const datacenter = internString(PeerDatacenter || this.#options.datacenter)
    const Source = isInbound ? peer : service.name
    const SourceDatacenter = isInbound ? datacenter : this.#options.datacenter
    const Destination = isInbound ? service.name : peer
    const DestinationDatacenter = isInbound ? this.#options.datacenter : datacenter
    const series = this.#totals.acquire(
      { Source, SourceDatacenter, Destination, DestinationDatacenter },
      service.accounts,
      isInbound ? 'deniedSeries' : 'edgeSeries',
    )
    const id = ++this.#lastId
    const edge = {
      Source,
      SourceDatacenter,
      Destination,
      DestinationDatacenter,
      id,
      key,
      isInbound,
      service,
      series,
      bytes: 0,
      open: 0,
      isOpenStale: false,
      offset: 0.5,
    }
    series.edges.add(edge)
    service.edges.set(key, edge)
    this.#edges.add(edge)
    this.#chargeEdge(edge, 1)
    return edge
  }

  /** Subtracts a proxy's open connections from the totals of its edges, and returns those edges. */
  #closeConnections(proxy: Proxy): Edge[] {
    const { openEdges, openCounts } = proxy
    for (let at = 0; at < openEdges.length; at++) {
      const edge = openEdges[at]!
      edge.open = Math.max(0, edge.open - openCounts[at]!)
      edge.isOpenStale = true
    }
    this.#quotas.bytes.charge(proxy.service.accounts.bytes, -openEdges.length * OPEN_ENTRY_BYTES)
    proxy.openLength = 0
    return openEdges.slice()
  }

  /**
   * Writes these edges' open connection counts to the history. Needed when a count changes without a new sample, for
   * example when a proxy times out.
   */
  #recordOpen(edges: readonly Edge[]): void {
    for (const edge of edges) {
      if (!edge.isOpenStale || !this.#edges.has(edge)) continue
      edge.isOpenStale = false
      this.#tally.clear()
      this.#tally.counts[COUNTER_INDEX_BY_FIELD.OpenConnections] = edge.open
      this.#history.add(edge, this.#tally)
    }
  }

  #resized(edge: Edge, bytes: number): void {
    const { service } = edge
    edge.bytes += bytes
    this.#quotas.bytes.charge(service.accounts.bytes, bytes)
    if (edge.bytes > 0) return
    service.edges.delete(edge.key)
    this.#edges.delete(edge)
    this.#totals.release(edge.series, edge)
    this.#chargeEdge(edge, -1)
    this.#forgetIfUnused(service)
  }

  /**
   * Records that a sample was dropped at a limit. Queries that cover this time are marked as truncated regardless of
   * their filter, because the sample could have described a call to any service.
   */
  #overLimit(): void {
    this.markIncomplete()
    this.#options.onDropped?.('limit')
  }

  /** Makes the queries that cover this moment report missing calls. */
  markIncomplete(): void {
    this.#truncatedMs = this.#options.wallMs()
  }
}
