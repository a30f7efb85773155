/**
 * Collects the traffic that Envoys report through the metrics service (bootstrap/traffic-reports.ts).
 */
import { BoundedMap, type Clock, HanseError, internString, type Timer } from '#base'
import type { NodeService } from '#codec'
import { configEntrySourceForReads, resolvePreparedQuery } from '#endpoints'
import { additionalProxyIds, MAX_ADDITIONAL_PROXIES, PLAINTEXT_CLUSTER_PREFIX } from '#mesh'
import type { ReadTx, State } from '#state'
import {
  type EgressCalls,
  type InstanceTrafficStore,
  type LimitedCallers,
  proxyInstanceKey,
  type ReachedLimits,
  type TrafficSink,
} from '#traffic'
import { routeBackendSampleOf } from '../denials/egress-samples.ts'
import { type CalledService, findServiceForCluster } from './callees.ts'
import { overflowToSample, servicesWithLimit } from './limit-samples.ts'
import { type ClusterStats, type MetricsReport, type Overflow, readMetricsReport } from './metrics-report.ts'
import type { ReportLayout } from './report-layout.ts'
import { type ReportingProxy, serviceOfProxy } from './report-streams.ts'
import { clusterStatsToSamples, protocolErrorSamples, receivedSamples } from './samples.ts'

/** How often the caches are pruned, and how many times an unused callee survives that. */
const PRUNING = { intervalMs: 5_000, maxIdleRounds: 3 }
/** A new callee survives one round, which is long enough for the next report. */
const NEW_IDLE_ROUNDS = PRUNING.maxIdleRounds - 1
const MAX_CALLEES = 20_000
/** Enough for about 19,000 proxies that each call ten upstreams. */
const MAX_LAYOUT_BYTES = 64 << 20
/** Keeps a few proxies from filling the cache. One that calls 2,000 upstreams needs less. */
const MAX_BYTES_PER_LAYOUT = 512 << 10
/** Long enough for a flush interval of a minute. */
const MAX_LAYOUT_IDLE_ROUNDS = 13

interface KnownLayout {
  readonly layout: ReportLayout
  /** One for each cluster of the layout. */
  readonly callees: KnownCallee[]
  idleRounds: number
}

interface KnownCallee {
  readonly callee: CalledService | undefined
  /** Whether the cluster carries calls to a route's backend without sidecars. */
  readonly isPlaintext: boolean
  /**
   * Whether the callee was derived from the cluster name alone, without reading state. Such an entry stays cached as
   * long as the cluster keeps appearing in reports.
   */
  readonly isFixed: boolean
  idleRounds: number
}

/** The dependencies of `EnvoyTrafficCollector`. */
export interface TrafficCollectorDependencies {
  readonly sink: TrafficSink
  readonly limits: Pick<ReachedLimits, 'report'>
  readonly limitedCallers?: Pick<LimitedCallers, 'report'>
  readonly instances?: Pick<InstanceTrafficStore, 'report'>
  readonly egress?: Pick<EgressCalls, 'report'>
  readonly state: State
  readonly clock: Clock
  /** The configured domain, which is the name suffix of a mesh gateway's server clusters. */
  readonly domain?: string
  /** Receives the statistics of a mesh gateway, whose connections belong to no single caller. */
  readonly onGateway?: (proxy: ReportingProxy, clusters: readonly ClusterStats[]) => void
  /** Receives the expiry of a gateway's supplied certificates. */
  readonly onCertificates?: (proxy: ReportingProxy, notAfterMs: ReadonlyMap<string, number>) => void
}

/** Delivers the reports of one server's Envoys to its traffic store. */
export class EnvoyTrafficCollector {
  readonly #dependencies: TrafficCollectorDependencies
  /** The layout of each proxy's latest report. */
  readonly #layouts = new BoundedMap<string, KnownLayout>({
    maxWeight: MAX_LAYOUT_BYTES,
    weigh: ({ layout }, key) => layout.bytes + key.length,
  })
  readonly #callees = new Map<string, KnownCallee>()
  /**
   * Prunes the caches. A timer is needed so that these client-supplied names are freed even if no more reports arrive.
   */
  #expiry: Timer | undefined

  constructor(dependencies: TrafficCollectorDependencies) {
    this.#dependencies = dependencies
  }

  /** Handles one StreamMetricsMessage. @throws Error if it is malformed */
  receive(message: Buffer, proxy: ReportingProxy): void {
    const { sink, clock, domain, onGateway } = this.#dependencies
    const { node, service } = proxy
    const key = proxyInstanceKey(node, service.ID)
    const known = this.#layouts.get(key)
    const report = readMetricsReport(message, known?.layout, service.Kind === 'mesh-gateway' ? domain : undefined)
    const { clusters, overflows, protocolErrors } = report
    if (this.#callees.size >= MAX_CALLEES) this.#callees.clear()
    this.#expiry ??= clock.after(PRUNING.intervalMs, this.#prune)
    const { callees } = report.layout === known?.layout ? this.#refresh(known) : this.#remember(key, report)
    if (overflows.length > 0) this.#reportLimits(proxy, overflows)
    if (report.certificates && service.Kind !== 'connect-proxy')
      this.#dependencies.onCertificates?.(proxy, report.certificates)
    if (service.Kind === 'mesh-gateway') {
      onGateway?.(proxy, clusters)
      return
    }
    const samples = clusterStatsToSamples(clusters, (_, index) => callees[index]?.callee)
    if (protocolErrors.length > 0)
      samples.push(...protocolErrorSamples(protocolErrors, (name) => this.#lookUp(name).callee))
    // Ignore a terminating gateway's statistics, because its callers' proxies already report the same traffic.
    sink.report({ service: serviceOfProxy(service), proxy: key }, service.Kind === 'terminating-gateway' ? [] : samples)
    const others = this.#additionalProxies(proxy)
    // All outbound calls are attributed to the primary service, so the other services would appear not to be reporting.
    for (const other of others)
      sink.report({ service: serviceOfProxy(other), proxy: proxyInstanceKey(node, other.ID) }, [])
    if (service.Kind !== 'connect-proxy') return
    this.#reportReceived(
      node,
      [service, ...others],
      clusters.filter((_, index) => !callees[index]?.callee),
    )
    this.#reportRouteBackends(service, clusters, callees)
  }

  #remember(key: string, { layout, clusters }: MetricsReport): KnownLayout {
    const known = { layout, callees: clusters.map(({ name }) => this.#lookUp(name)), idleRounds: 0 }
    this.#layouts.delete(key)
    // Proxies report in turn, so evicting the oldest layout would make every report miss.
    const roomBytes = Math.min(MAX_BYTES_PER_LAYOUT, MAX_LAYOUT_BYTES - this.#layouts.weight)
    if (layout.bytes + key.length <= roomBytes) this.#layouts.set(internString(key), known)
    return known
  }

  /** Marks a layout and its callees as used, and looks up again those that depend on the state. */
  #refresh(known: KnownLayout): KnownLayout {
    const { layout, callees } = known
    known.idleRounds = 0
    callees.forEach((each, index) => {
      if (each.isFixed) each.idleRounds = 0
      else callees[index] = this.#lookUp(layout.owners[index]!)
    })
    return known
  }

  /** Enforcing egress denies these calls. Unlike a log, statistics include mirrors and connections that were open. */
  #reportRouteBackends(proxy: NodeService, clusters: readonly ClusterStats[], callees: readonly KnownCallee[]): void {
    clusters.forEach(({ connections, openConnections, attempts }, index) => {
      const { callee, isPlaintext } = callees[index]!
      if (!callee || !isPlaintext || connections + openConnections + attempts === 0) return
      const { state, egress } = this.#dependencies
      const count = Number.isSafeInteger(connections) ? Math.max(0, connections) : 0
      const sample = state.readUntracked((tx) => routeBackendSampleOf(tx, proxy, callee.service, count))
      if (sample) egress?.report(sample)
    })
  }

  #reportReceived(Node: string, proxies: readonly NodeService[], clusters: readonly ClusterStats[]): void {
    const services = proxies.map(serviceOfProxy)
    for (const [service, samples] of Map.groupBy(receivedSamples(clusters, services), ({ Peer }) => Peer)) {
      const proxy = proxies[services.indexOf(service)]!
      const Instance = proxy.Meta?.['pod-name'] || proxy.Proxy.DestinationServiceID || proxy.ID
      this.#dependencies.instances?.report(service, { Node, Instance }, samples)
    }
  }

  readonly #prune = (): void => {
    const { intervalMs, maxIdleRounds } = PRUNING
    for (const [cluster, known] of this.#callees)
      if (!known.isFixed || ++known.idleRounds > maxIdleRounds) this.#callees.delete(cluster)
    for (const [key, known] of this.#layouts) if (++known.idleRounds > MAX_LAYOUT_IDLE_ROUNDS) this.#layouts.delete(key)
    const isEmpty = this.#callees.size + this.#layouts.size === 0
    this.#expiry = isEmpty ? undefined : this.#dependencies.clock.after(intervalMs, this.#prune)
  }

  /** Returns the other registrations that a shared sidecar serves and may report for. */
  #additionalProxies({ node, service, rights }: ReportingProxy): readonly NodeService[] {
    return (additionalProxyIds(service)?.slice(0, MAX_ADDITIONAL_PROXIES) ?? []).flatMap((id) => {
      const other = this.#dependencies.state.readUntracked((tx) => tx.services.get(node, id))
      if (other?.Kind !== 'connect-proxy' || other === service) return []
      return rights.allows.serviceWrite(serviceOfProxy(other)) ? [other] : []
    })
  }

  #reportLimits(proxy: ReportingProxy, overflows: readonly Overflow[]): void {
    const { limits, limitedCallers, state } = this.#dependencies
    const proxies = [proxy.service, ...this.#additionalProxies(proxy)]
    const samples = overflows.map((overflow) => overflowToSample(overflow, (name) => this.#lookUp(name).callee))
    for (const [limit, same] of Map.groupBy(samples, ({ Limit }) => Limit)) {
      const services = state.read((tx) => servicesWithLimit(tx, proxies, limit)).value
      for (const service of services) limits.report(service, proxy.service.Kind, same)
      // A shared sidecar's counter does not say which of several services has rejected the requests.
      if (limit !== 'RateLimits' || services.length !== 1) continue
      const total = { Service: services[0]!, Caller: '', CallerDatacenter: '' }
      for (const { Count } of same)
        if (Count > 0 && Number.isSafeInteger(Count)) limitedCallers?.report({ ...total, Connections: Count })
    }
  }

  #lookUp(cluster: string): KnownCallee {
    const known = this.#callees.get(cluster)
    if (known !== undefined) {
      known.idleRounds = 0
      return known
    }
    let isFixed = true
    const read = <T>(query: (tx: ReadTx) => T): T => {
      isFixed = false
      return this.#dependencies.state.read(query).value
    }
    const found = findServiceForCluster(cluster, {
      entries: {
        get: (kind, name) => read((tx) => configEntrySourceForReads(tx).get(kind, name)),
        all: (kind) => read((tx) => configEntrySourceForReads(tx).all(kind)),
      },
      serviceOfQuery: (name) => read((tx) => serviceOfQuery(tx, name)),
    })
    // The store looks these names up for every sample.
    const callee = found && {
      ...found,
      service: internString(found.service),
      datacenter: internString(found.datacenter),
    }
    const isPlaintext = cluster.startsWith(PLAINTEXT_CLUSTER_PREFIX) && cluster.includes('~')
    const entry = { callee, isPlaintext, isFixed, idleRounds: NEW_IDLE_ROUNDS }
    this.#callees.set(cluster, entry)
    return entry
  }
}

function serviceOfQuery(tx: ReadTx, name: string): string | undefined {
  try {
    return resolvePreparedQuery(tx, name).Service.Service
  } catch (error) {
    if (error instanceof HanseError) return undefined
    throw error
  }
}
