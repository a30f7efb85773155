/**
 * Closes TCP connections that were opened before a service's protocol changed to HTTP. Downstream proxies keep sending
 * requests over these connections, and the requests would bypass L7 intentions during the ten minutes that the old
 * listener drains. The connections are therefore closed in the same way as the connections of denied services
 * (tcp-close.ts). Until the connections are closed, their clusters stay unchanged, and new requests use duplicate
 * clusters with different names.
 *
 * Only Envoys without lanes use this file, so it gets no new features.
 */
import { isL7Protocol, type ProxyConfig, type SidecarConfig } from '#mesh'
import { inboundPortClusterName, servedInboundPorts } from '../resources/inbound/inbound-groups.ts'
import type { Cluster, LoadAssignment, ProxyResources, RouteConfiguration } from '../resources/kinds.ts'
import { enforcesIntentions } from './enforcing-config.ts'
import { CONNECTION_REVOCATION_LISTENER } from './health-checks.ts'
import { connectionRevocationResources, serviceByL4Cluster } from './tcp-close.ts'

/** The resources that must be kept until the connections that predate a protocol change are closed. */
export interface RetainedL4Resources {
  /** The destination services of the connections that predate the protocol change. */
  readonly services: ReadonlySet<string>
  readonly clusters: readonly Cluster[]
  readonly endpoints: readonly LoadAssignment[]
}

/** The services that have changed from L4 to L7, keyed by the clusters that their L4 connections use. */
export function servicesChangedToL7(before: ProxyConfig, now: ProxyConfig): ReadonlyMap<string, string> {
  if (!enforcesIntentions(now)) return new Map()
  const still = serviceByL4Cluster(now)
  const services = new Set(still.values())
  // All connections to a service close together, so removing a named port or a subset must not count as a protocol
  // change.
  const isNowL7 = ([cluster, service]: readonly [string, string]) =>
    now.Kind === 'connect-proxy' && before.Kind === 'connect-proxy'
      ? !still.has(cluster) && hasL7Successor(cluster, before, now)
      : !services.has(service)
  return new Map([...serviceByL4Cluster(before)].filter(isNowL7))
}

/**
 * Whether an L4 cluster was replaced by an L7 port, either with the same cluster name or with the same service and
 * application port.
 */
function hasL7Successor(cluster: string, before: SidecarConfig, now: SidecarConfig): boolean {
  const old = servedInboundPorts(before).find((each) => inboundPortClusterName(each) === cluster)
  return servedInboundPorts(now).some(
    (each) =>
      isL7Protocol(each.protocol) &&
      (inboundPortClusterName(each) === cluster ||
        (each.service.Service === old?.service.Service && each.port === old.port)),
  )
}

/**
 * Extracts the clusters and endpoints that the L4 connections use. @param resources - the resources from before the
 * protocol change
 */
export function extractRetainedL4Resources(
  services: ReadonlyMap<string, string>,
  resources: ProxyResources,
): RetainedL4Resources | undefined {
  const clusters = resources.clusters.filter(({ name = '', health_checks }) => services.has(name) && health_checks)
  if (clusters.length === 0) return undefined
  const asked = new Set(clusters.map(assignmentOf))
  const endpoints = resources.endpoints.filter(({ cluster_name = '' }) => asked.has(cluster_name))
  return { services: new Set(clusters.map(({ name = '' }) => services.get(name) ?? '')), clusters, endpoints }
}

/**
 * Merges two sets of resources that were kept for connections that predate a protocol change. If two clusters have the
 * same name, the older cluster wins, because Envoy already has the older cluster.
 */
export function mergeRetainedL4Resources(older: RetainedL4Resources, newer: RetainedL4Resources): RetainedL4Resources {
  const clusters = new Set(older.clusters.map(({ name }) => name))
  const endpoints = new Set(older.endpoints.map((each) => each.cluster_name))
  return {
    services: new Set([...older.services, ...newer.services]),
    clusters: [...older.clusters, ...newer.clusters.filter(({ name }) => !clusters.has(name))],
    endpoints: [...older.endpoints, ...newer.endpoints.filter((each) => !endpoints.has(each.cluster_name))],
  }
}

const assignmentOf = ({ name = '', eds_cluster_config: asked }: Cluster): string => asked?.service_name || name

/** Adds the clusters of the old connections to `resources`, and renames the new clusters that have the same names. */
export function withRetainedL4Clusters(
  proxyConfig: ProxyConfig,
  resources: ProxyResources,
  legacy: RetainedL4Resources,
): ProxyResources {
  const kept = new Set(legacy.clusters.map(({ name }) => name))
  const keptEndpoints = new Set(legacy.endpoints.map((each) => each.cluster_name))
  // The suffix has two underscores. With a single underscore, the name would collide with the cluster of a port named
  // "next".
  const renamed = (name = '') => `${name}__next`
  const clusters = resources.clusters.map((cluster): Cluster => {
    if (!kept.has(cluster.name)) return cluster
    const asked = assignmentOf(cluster)
    return {
      ...cluster,
      name: renamed(cluster.name),
      // Record statistics under the cluster's regular name, without the temporary suffix.
      alt_stat_name: cluster.alt_stat_name || cluster.name || '',
      ...(cluster.eds_cluster_config && keptEndpoints.has(asked)
        ? { eds_cluster_config: { ...cluster.eds_cluster_config, service_name: renamed(asked) } }
        : {}),
    }
  })
  const endpoints = resources.endpoints.map((each) =>
    keptEndpoints.has(each.cluster_name) ? { ...each, cluster_name: renamed(each.cluster_name) } : each,
  )
  const reroute = (routes: RouteConfiguration): RouteConfiguration => ({
    ...routes,
    virtual_hosts: (routes.virtual_hosts ?? []).map((host) => ({
      ...host,
      routes: (host.routes ?? []).map((each) =>
        each.route?.cluster && kept.has(each.route.cluster)
          ? { ...each, route: { ...each.route, cluster: renamed(each.route.cluster) } }
          : each,
      ),
    })),
  })
  const hasCheckListener = resources.listeners.some(({ name }) => name === CONNECTION_REVOCATION_LISTENER)
  const checkResources = hasCheckListener ? { listeners: [], routes: [] } : connectionRevocationResources(proxyConfig)
  return {
    ...resources,
    clusters: [...clusters, ...legacy.clusters],
    endpoints: [...endpoints, ...legacy.endpoints],
    listeners: [...resources.listeners, ...checkResources.listeners],
    routes: [...resources.routes.map(reroute), ...checkResources.routes],
  }
}
