/**
 * Keeps the clusters of a sidecar's removed L7 ports for a short time. Pure: time is an argument.
 *
 * Callers learn of the removal slightly later than the sidecar, and meanwhile send requests over their open
 * connections. Without the cluster, Envoy would answer those requests with 503.
 */
import { isL7Protocol, type ProxyConfig } from '#mesh'
import { inboundPortClusterName, servedInboundPorts } from '../resources/inbound/inbound-groups.ts'
import { type Cluster, distinctByName, type ProxyResources } from '../resources/kinds.ts'

/**
 * How long the cluster of a removed port is kept. The time is short, because the connections of a removed port get no
 * further intention updates.
 */
export const REMOVED_CLUSTER_GRACE_MS = 10_000
/** The prefix of the clusters for the application and for the local services of extensions. */
const LOCAL_PREFIX = 'local_'

/** The recently removed clusters of one xDS stream. */
export class RecentlyRemovedClusters {
  #batches: { readonly clusters: readonly Cluster[]; untilMs: number | undefined }[] = []

  get isEmpty(): boolean {
    return this.#batches.length === 0
  }

  /**
   * Retains the clusters of the L7 ports that the new config removes.
   * @param renderPrevious - renders `previous`; called only if an L7 port was removed
   */
  configChanged(previous: ProxyConfig, current: ProxyConfig, renderPrevious: () => ProxyResources): void {
    if (previous.Kind !== 'connect-proxy' || current.Kind !== 'connect-proxy') return
    const kept = new Set(servedInboundPorts(current).map(inboundPortClusterName))
    const ports = servedInboundPorts(previous)
    if (ports.every((each) => !isL7Protocol(each.protocol) || kept.has(inboundPortClusterName(each)))) return
    const clusters = renderPrevious().clusters.filter(
      ({ name = '', type }) => type === 'STATIC' && name.startsWith(LOCAL_PREFIX) && !kept.has(name),
    )
    this.#batches.push({ clusters, untilMs: undefined })
  }

  /** Adds the recently removed clusters to `resources`, except where a current cluster has the same name. */
  apply(resources: ProxyResources): ProxyResources {
    if (this.#batches.length === 0) return resources
    const all = [...this.#batches.flatMap(({ clusters }) => clusters), ...resources.clusters]
    return { ...resources, clusters: distinctByName(all) }
  }

  /** Drops expired clusters. Returns whether any were dropped, and the time of the next expiry. */
  step(nowMs: number): { readonly hasExpired: boolean; readonly nextMs: number | undefined } {
    const before = this.#batches.length
    for (const batch of this.#batches) batch.untilMs ??= nowMs + REMOVED_CLUSTER_GRACE_MS
    this.#batches = this.#batches.filter(({ untilMs = 0 }) => untilMs > nowMs)
    return { hasExpired: this.#batches.length < before, nextMs: this.#batches[0]?.untilMs }
  }
}
