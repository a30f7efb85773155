/**
 * Connections from before a service speaks a protocol whose requests are looked at. Envoy goes on with them for ten minutes, and looks
 * at none of their requests; callers use them for all they ask. So they end, as those of callers who lost their right do
 * (open-connections.ts): until then the clusters that they lead to stay as they were, and requests go to others beside them.
 */
import type { ProxyRuleset } from '#mesh'
import { LOCAL_APP } from './inbound.ts'
import type { Cluster, LoadAssignment, ProxyResources, RouteConfiguration } from './kinds.ts'
import { isGuard, judgedClusters, OPEN_CONNECTIONS, openingsFor } from './open-connections.ts'

/** What earlier connections need until they have ended. */
export interface EarlierConnections {
  /** The services that they are to. */
  readonly services: ReadonlySet<string>
  readonly clusters: readonly Cluster[]
  readonly endpoints: readonly LoadAssignment[]
}

/** The services whose connections were judged as a whole, and whose requests are looked at now; by the clusters that these led to. */
export function startingToBeRead(before: ProxyRuleset, now: ProxyRuleset): ReadonlyMap<string, string> {
  if (!isGuard(now)) return new Map()
  const still = judgedClusters(now)
  const services = new Set(still.values())
  // All connections of a service end together: a named port or a subset that is taken away is no reason for that.
  const isRead = ([cluster, service]: readonly [string, string]) =>
    now.Kind === 'connect-proxy' ? cluster === LOCAL_APP && !still.has(cluster) : !services.has(service)
  return new Map([...judgedClusters(before)].filter(isRead))
}

/** @param resources - what the proxy was told before */
export function earlierConnections(
  services: ReadonlyMap<string, string>,
  resources: ProxyResources,
): EarlierConnections | undefined {
  const clusters = resources.clusters.filter(({ name = '', health_checks }) => services.has(name) && health_checks)
  if (clusters.length === 0) return undefined
  const asked = new Set(clusters.map(assignmentOf))
  const endpoints = resources.endpoints.filter(({ cluster_name = '' }) => asked.has(cluster_name))
  return { services: new Set(clusters.map(({ name = '' }) => services.get(name) ?? '')), clusters, endpoints }
}

/** What the connections of both need. Of two clusters with one name, Envoy has the older one. */
export function bothEarlier(older: EarlierConnections, newer: EarlierConnections): EarlierConnections {
  const clusters = new Set(older.clusters.map(({ name }) => name))
  const endpoints = new Set(older.endpoints.map((each) => each.cluster_name))
  return {
    services: new Set([...older.services, ...newer.services]),
    clusters: [...older.clusters, ...newer.clusters.filter(({ name }) => !clusters.has(name))],
    endpoints: [...older.endpoints, ...newer.endpoints.filter((each) => !endpoints.has(each.cluster_name))],
  }
}

const assignmentOf = ({ name = '', eds_cluster_config: asked }: Cluster): string => asked?.service_name || name

/** The same resources beside what earlier connections need. */
export function besideEarlier(
  ruleset: ProxyRuleset,
  resources: ProxyResources,
  earlier: EarlierConnections,
): ProxyResources {
  const kept = new Set(earlier.clusters.map(({ name }) => name))
  const keptEndpoints = new Set(earlier.endpoints.map((each) => each.cluster_name))
  // With one underscore it would be the cluster of a port that is called "next".
  const beside = (name = '') => `${name}__next`
  const clusters = resources.clusters.map((cluster): Cluster => {
    if (!kept.has(cluster.name)) return cluster
    const asked = assignmentOf(cluster)
    return {
      ...cluster,
      name: beside(cluster.name),
      // Its statistics go on under the name that it will have.
      alt_stat_name: cluster.alt_stat_name || cluster.name || '',
      ...(cluster.eds_cluster_config && keptEndpoints.has(asked)
        ? { eds_cluster_config: { ...cluster.eds_cluster_config, service_name: beside(asked) } }
        : {}),
    }
  })
  const endpoints = resources.endpoints.map((each) =>
    keptEndpoints.has(each.cluster_name) ? { ...each, cluster_name: beside(each.cluster_name) } : each,
  )
  const leading = (routes: RouteConfiguration): RouteConfiguration => ({
    ...routes,
    virtual_hosts: (routes.virtual_hosts ?? []).map((host) => ({
      ...host,
      routes: (host.routes ?? []).map((each) =>
        each.route?.cluster && kept.has(each.route.cluster)
          ? { ...each, route: { ...each.route, cluster: beside(each.route.cluster) } }
          : each,
      ),
    })),
  })
  const isAsked = resources.listeners.some(({ name }) => name === OPEN_CONNECTIONS)
  const openings = isAsked ? { listeners: [], routes: [] } : openingsFor(ruleset)
  return {
    ...resources,
    clusters: [...clusters, ...earlier.clusters],
    endpoints: [...endpoints, ...earlier.endpoints],
    listeners: [...resources.listeners, ...openings.listeners],
    routes: [...resources.routes.map(leading), ...openings.routes],
  }
}
