/**
 * Collects the traffic that Envoys report through the metrics service (bootstrap/traffic-reports.ts).
 */
import { type Clock, HanseError, lazy, type Timer } from '#base'
import type { NodeService } from '#codec'
import { configEntrySourceForReads, resolvePreparedQuery } from '#endpoints'
import { additionalProxyIds, MAX_ADDITIONAL_PROXIES } from '#mesh'
import type { PodDialers } from '#proxy-watch'
import type { ReadTx, State } from '#state'
import { type InstanceTrafficStore, proxyInstanceKey, type ReachedLimits, type TrafficSink } from '#traffic'
import { PODS_CLUSTER_PREFIX } from '../resources/outbound/transparent.ts'
import { type CalledService, findServiceForCluster } from './callees.ts'
import { overflowToSample, servicesWithLimit } from './limit-samples.ts'
import {
  type ClusterStats,
  type Overflow,
  type ProtocolErrors,
  readMetricsReport,
  type StatSuffixes,
  statSuffixes,
} from './metrics-report.ts'
import { type ReportingProxy, serviceOfProxy } from './report-streams.ts'
import { clusterStatsToSamples, protocolErrorSamples, receivedSamples } from './samples.ts'

/** TTL and maximum size of the cache that maps cluster names to called services. */
const CALLEES = { ttlMs: 5_000, max: 20_000 }

interface KnownCallee {
  readonly callee: CalledService | undefined
  /**
   * Whether the callee was derived from the cluster name alone, without reading state. Such an entry stays cached as
   * long as the cluster keeps appearing in reports.
   */
  readonly isFixed: boolean
  isKept: boolean
}

/** The dependencies of `EnvoyTrafficCollector`. */
export interface TrafficCollectorDependencies {
  readonly sink: TrafficSink
  readonly limits: Pick<ReachedLimits, 'report'>
  readonly instances?: Pick<InstanceTrafficStore, 'report'>
  readonly podDialers?: Pick<PodDialers, 'reportCall'> | undefined
  readonly state: State
  readonly clock: Clock
  /** The configured domain, which is the name suffix of a mesh gateway's server clusters. */
  readonly domain?: string
  /** Receives the statistics of a mesh gateway, whose connections belong to no single caller. */
  readonly onGateway?: (proxy: ReportingProxy, clusters: ReadonlyMap<string, ClusterStats>) => void
}

/** Delivers the reports of one server's Envoys to its traffic store. */
export class EnvoyTrafficCollector {
  readonly #dependencies: TrafficCollectorDependencies
  readonly #gatewaySuffixes: () => StatSuffixes
  readonly #callees = new Map<string, KnownCallee>()
  /**
   * Prunes `#callees`. A timer is needed so that these client-supplied names are freed even if no more reports arrive.
   */
  #expiry: Timer | undefined

  constructor(dependencies: TrafficCollectorDependencies) {
    this.#dependencies = dependencies
    this.#gatewaySuffixes = lazy(() => statSuffixes(dependencies.domain))
  }

  /** Handles one StreamMetricsMessage. @throws Error if it is malformed */
  receive(message: Buffer, proxy: ReportingProxy): void {
    const { sink, clock, onGateway } = this.#dependencies
    const { node, service } = proxy
    const suffixes = service.Kind === 'mesh-gateway' ? this.#gatewaySuffixes() : undefined
    const overflows: Overflow[] = []
    const protocolErrors: ProtocolErrors[] = []
    const clusters = readMetricsReport(message, suffixes, overflows, protocolErrors)
    if (this.#callees.size >= CALLEES.max) this.#callees.clear()
    this.#expiry ??= clock.after(CALLEES.ttlMs, this.#forgetCallees)
    if (overflows.length > 0) this.#reportLimits(proxy, overflows)
    if (service.Kind === 'mesh-gateway') {
      onGateway?.(proxy, clusters)
      return
    }
    const calleeOf = (name: string) => this.#calleeOf(name)
    // Ignore a terminating gateway's statistics, because its callers' proxies already report the same traffic.
    const samples =
      service.Kind === 'terminating-gateway'
        ? []
        : [...clusterStatsToSamples(clusters, calleeOf), ...protocolErrorSamples(protocolErrors, calleeOf)]
    sink.report({ service: serviceOfProxy(service), proxy: proxyInstanceKey(node, service.ID) }, samples)
    const others = this.#additionalProxies(proxy)
    // All outbound calls are attributed to the primary service, so the other services would appear not to be reporting.
    for (const other of others)
      sink.report({ service: serviceOfProxy(other), proxy: proxyInstanceKey(node, other.ID) }, [])
    if (service.Kind !== 'connect-proxy') return
    this.#reportReceived(node, [service, ...others], clusters)
    this.#reportPodCalls(serviceOfProxy(service), clusters)
  }

  #reportPodCalls(caller: string, clusters: ReadonlyMap<string, ClusterStats>): void {
    for (const [name, { connections, openConnections }] of clusters) {
      const isToPods = name.startsWith(PODS_CLUSTER_PREFIX) && name.includes('~')
      const callee = isToPods && connections + openConnections > 0 && this.#calleeOf(name)
      if (callee) this.#dependencies.podDialers?.reportCall(caller, callee.service)
    }
  }

  #reportReceived(Node: string, proxies: readonly NodeService[], clusters: ReadonlyMap<string, ClusterStats>): void {
    const services = proxies.map(serviceOfProxy)
    for (const [service, samples] of Map.groupBy(receivedSamples(clusters, services), ({ Peer }) => Peer)) {
      const proxy = proxies[services.indexOf(service)]!
      const Instance = proxy.Meta?.['pod-name'] || proxy.Proxy.DestinationServiceID || proxy.ID
      this.#dependencies.instances?.report(service, { Node, Instance }, samples)
    }
  }

  readonly #forgetCallees = (): void => {
    for (const [cluster, known] of this.#callees) {
      if (known.isKept) known.isKept = false
      else this.#callees.delete(cluster)
    }
    const { clock } = this.#dependencies
    this.#expiry = this.#callees.size > 0 ? clock.after(CALLEES.ttlMs, this.#forgetCallees) : undefined
  }

  /** Returns the other registrations that a shared sidecar serves and may report for. */
  #additionalProxies({ node, service, rights }: ReportingProxy): readonly NodeService[] {
    return (additionalProxyIds(service)?.slice(0, MAX_ADDITIONAL_PROXIES) ?? []).flatMap((id) => {
      const other = this.#dependencies.state.read((tx) => tx.services.get(node, id)).value
      if (other?.Kind !== 'connect-proxy' || other === service) return []
      return rights.allows.serviceWrite(serviceOfProxy(other)) ? [other] : []
    })
  }

  #reportLimits(proxy: ReportingProxy, overflows: readonly Overflow[]): void {
    const { limits, state } = this.#dependencies
    const proxies = [proxy.service, ...this.#additionalProxies(proxy)]
    const samples = overflows.map((overflow) => overflowToSample(overflow, (name) => this.#calleeOf(name)))
    for (const [limit, same] of Map.groupBy(samples, ({ Limit }) => Limit)) {
      const services = state.read((tx) => servicesWithLimit(tx, proxies, limit)).value
      for (const service of services) limits.report(service, proxy.service.Kind, same)
    }
  }

  #calleeOf(cluster: string): CalledService | undefined {
    const known = this.#callees.get(cluster)
    if (known !== undefined) {
      known.isKept = known.isFixed
      return known.callee
    }
    let isFixed = true
    const read = <T>(query: (tx: ReadTx) => T): T => {
      isFixed = false
      return this.#dependencies.state.read(query).value
    }
    const callee = findServiceForCluster(cluster, {
      entries: {
        get: (kind, name) => read((tx) => configEntrySourceForReads(tx).get(kind, name)),
        all: (kind) => read((tx) => configEntrySourceForReads(tx).all(kind)),
      },
      serviceOfQuery: (name) => read((tx) => serviceOfQuery(tx, name)),
    })
    this.#callees.set(cluster, { callee, isFixed, isKept: false })
    return callee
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
