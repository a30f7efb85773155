/**
 * Collects the traffic that Envoys report through the metrics service (bootstrap/traffic-reports.ts).
 */
import { type Clock, HanseError, type Timer } from '#base'
import { configEntrySourceForReads, resolvePreparedQuery } from '#endpoints'
import { additionalProxyIds, MAX_ADDITIONAL_PROXIES } from '#mesh'
import type { ReadTx, State } from '#state'
import { proxyInstanceKey, type TrafficSink } from '#traffic'
import { type CalledService, findServiceForCluster } from './callees.ts'
import { type ClusterStats, readMetricsReport, type StatSuffixes, statSuffixes } from './metrics-report.ts'
import { type ReportingProxy, serviceOfProxy } from './report-streams.ts'
import { clusterStatsToSamples } from './samples.ts'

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
  readonly #gatewaySuffixes: StatSuffixes
  readonly #callees = new Map<string, KnownCallee>()
  /**
   * Prunes `#callees`. A timer is needed so that these client-supplied names are freed even if no more reports arrive.
   */
  #expiry: Timer | undefined

  constructor(dependencies: TrafficCollectorDependencies) {
    this.#dependencies = dependencies
    this.#gatewaySuffixes = statSuffixes(dependencies.domain)
  }

  /** Handles one StreamMetricsMessage. @throws Error if it is malformed */
  receive(message: Buffer, proxy: ReportingProxy): void {
    const { sink, clock, onGateway } = this.#dependencies
    const { node, service } = proxy
    const clusters = readMetricsReport(message, service.Kind === 'mesh-gateway' ? this.#gatewaySuffixes : undefined)
    if (service.Kind === 'mesh-gateway') {
      onGateway?.(proxy, clusters)
      return
    }
    if (this.#callees.size >= CALLEES.max) this.#callees.clear()
    this.#expiry ??= clock.after(CALLEES.ttlMs, this.#forgetCallees)
    // Ignore a terminating gateway's statistics, because its callers' proxies already report the same traffic.
    const samples =
      service.Kind === 'terminating-gateway' ? [] : clusterStatsToSamples(clusters, (name) => this.#calleeOf(name))
    sink.report({ service: serviceOfProxy(service), proxy: proxyInstanceKey(node, service.ID) }, samples)
    this.#reportAdditional(proxy)
  }

  readonly #forgetCallees = (): void => {
    for (const [cluster, known] of this.#callees) {
      if (known.isKept) known.isKept = false
      else this.#callees.delete(cluster)
    }
    const { clock } = this.#dependencies
    this.#expiry = this.#callees.size > 0 ? clock.after(CALLEES.ttlMs, this.#forgetCallees) : undefined
  }

  /**
   * Records an empty report for each additional service of a sidecar. All outbound calls are attributed to the primary
   * service, so the other services would otherwise appear not to be reporting.
   */
  #reportAdditional({ node, service, rights }: ReportingProxy): void {
    const { sink, state } = this.#dependencies
    for (const id of additionalProxyIds(service)?.slice(0, MAX_ADDITIONAL_PROXIES) ?? []) {
      const other = state.read((tx) => tx.services.get(node, id)).value
      if (other?.Kind !== 'connect-proxy' || other === service) continue
      const name = serviceOfProxy(other)
      if (rights.allows.serviceWrite(name)) sink.report({ service: name, proxy: proxyInstanceKey(node, other.ID) }, [])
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
