/**
 * Selects the routes whose parent is a Service or ServiceImport, and applies them to the upstreams of a caller's
 * sidecar.
 *
 * Applying routes changes neither an upstream's ID nor its filter chain, so route changes take effect on open
 * connections without closing them.
 */
import { foldCase } from '#base'
import type { KubernetesRoute, KubernetesService, NodeService, ServiceParentRef } from '#codec'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { POD_NAMESPACE_META_KEY } from '../pod-registration.ts'
import type { UpstreamWithClusters } from '../proxy-config/build-upstream.ts'
import { clusterIpsOf, type ImplicitUpstreamRoute } from '../proxy-config/implicit-routes.ts'
import type { TransparentProxyInputs } from '../proxy-config/transparent.ts'
import type { UpstreamQuery } from '../proxy-config/upstreams.ts'
import { routeTraitsOf } from './route-kinds.ts'

/** One port of a Service or ServiceImport, with the routes that apply to one caller. */
export interface ServicePortWithRoutes {
  readonly parent: ServiceParentRef
  /** Never empty. */
  readonly routes: readonly KubernetesRoute[]
}

/**
 * Returns the Kubernetes namespace of a sidecar's pod. Returns an empty string for a sidecar outside Kubernetes, so no
 * consumer routes (GAMMA) apply to that sidecar.
 */
export const sidecarPodNamespace = ({ Meta }: Pick<NodeService, 'Meta'>): string => Meta?.[POD_NAMESPACE_META_KEY] ?? ''

/** The config entry kinds that override Gateway API routes attached to a Service. */
export const ROUTE_OVERRIDING_ENTRY_KINDS = ['service-router', 'service-splitter'] as const

/**
 * Returns the kind of config entry that overrides the service's Gateway API routes, or undefined if the service has no
 * such entry.
 */
export const findOverridingEntryKind = (entries: Pick<ConfigEntrySource, 'get'>, service: string): string | undefined =>
  ROUTE_OVERRIDING_ENTRY_KINDS.find((kind) => entries.get(kind, service) !== undefined)

/**
 * Returns the ports of a service that have routes for a caller. On each port, the routes of the caller's own namespace
 * replace those of the Service's namespace, and GRPCRoutes replace HTTPRoutes.
 */
export function findServicePortsWithRoutes(
  records: readonly KubernetesRoute[],
  service: string,
  callerNamespace: string,
): readonly ServicePortWithRoutes[] {
  const attached = records.flatMap((route) =>
    (routeTraitsOf(route.Kind)?.allowsServiceParents ? (route.Services ?? []) : [])
      .filter(({ Service }) => foldCase(Service) === foldCase(service))
      .filter(({ CallerNamespace }) => CallerNamespace === '' || CallerNamespace === callerNamespace)
      .map((parent) => ({ parent, route })),
  )
  const byPort = Map.groupBy(attached, ({ parent }) => `${parent.ClusterSet} ${parent.Record} ${parent.Port}`)
  return [...byPort.values()].map((all) => {
    const ofCaller = preferred(all, ({ parent }) => parent.CallerNamespace !== '')
    const winners = preferred(ofCaller, ({ route }) => routeTraitsOf(route.Kind)?.isGrpc === true)
    return { parent: winners[0]!.parent, routes: [...new Set(winners.map(({ route }) => route))] }
  })
}

const preferred = <T>(items: readonly T[], isPreferred: (item: T) => boolean): readonly T[] =>
  items.some(isPreferred) ? items.filter(isPreferred) : items

/** A Service port that has Gateway API routes, with a function that applies those routes to an upstream. */
export interface ServicePortRouting {
  readonly parent: ServiceParentRef
  /** Undefined for a ServiceImport. */
  readonly record: KubernetesService | undefined
  /** Applies the port's routes to an upstream. @param id - the ID of the resulting upstream */
  apply(built: UpstreamWithClusters, id: string): UpstreamWithClusters
}

/** Looks up a service in the local datacenter and returns its ports that have Gateway API routes. */
export type ServicePortRoutingLookup = (service: string) => readonly ServicePortRouting[]

/**
 * Applies Gateway API routes to an explicit upstream. The routes come from the Kubernetes Service whose name and
 * namespace match the mesh service's qualified name.
 */
export function applyRoutesToExplicitUpstream(
  { name, port, datacenter }: UpstreamQuery,
  built: UpstreamWithClusters,
  routingOf: ServicePortRoutingLookup,
  here: string,
): UpstreamWithClusters {
  if (datacenter !== here) return built
  const routing = routingOf(name).find(({ parent, record }) => {
    const called = record?.Ports?.find(({ Name, Default }) => (port === '' ? Default : !Default && Name === port))
    return record?.AppliesToVirtualIPs && called?.Port === parent.Port
  })
  return routing?.apply(built, built.upstream.ID) ?? built
}

/**
 * Applies Gateway API routes to the implicit upstreams. If service names are not qualified by namespace, several ports
 * and several tenants' Services can share one upstream. In that case, a ClusterIP and port that have routes are split
 * off into a separate upstream.
 */
export function applyRoutesToImplicitUpstreams(
  inputs: TransparentProxyInputs,
  routingOf: ServicePortRoutingLookup,
  here: string,
): TransparentProxyInputs {
  const routes = [...inputs.routes]
  const routedIds = new Map<string, ServicePortRouting>()
  const split: UpstreamWithClusters[] = []
  for (const [index, route] of inputs.routes.entries()) {
    const { Service, Datacenter } = route.called
    const { clusterSet } = route
    const ofImport =
      clusterSet && routingOf(Service).find(({ parent }) => parent.ClusterSet && parent.Port === clusterSet.port)
    if (ofImport) routedIds.set(route.id, ofImport)
    for (const routing of Datacenter === here ? routingOf(Service) : []) {
      const { parent, record } = routing
      const clusterIps = (record ? clusterIpsOf(record) : []).map((address) => ({ address, port: parent.Port }))
      const isRouted = ({ address, port }: ClusterIp) => port === parent.Port && has(clusterIps, address, port)
      if (!clusterIps.some(({ address, port }) => receives(route, record, address, port))) continue
      if (record?.AppliesToVirtualIPs && route.clusterIps.every(isRouted)) {
        routedIds.set(route.id, routing)
        continue
      }
      const id = `${route.id}?parent=${parent.Record}:${parent.Port}`
      routes[index] = { ...route, clusterIps: routes[index]!.clusterIps.filter((each) => !isRouted(each)) }
      routes.push({ ...route, id, isFallback: false, virtualPorts: [], clusterIps })
      split.push(routing.apply(inputs.upstreams[index]!, id))
    }
  }
  if (routedIds.size + split.length === 0) return inputs
  // Match by upstream ID, so that the routes also apply to a named port's virtual IP, which shares the Service port's
  // ID.
  const upstreams = inputs.upstreams.map((built, index) => {
    const { id } = inputs.routes[index]!
    return routedIds.get(id)?.apply(built, id) ?? built
  })
  return { routes, upstreams: [...upstreams, ...split] }
}

type ClusterIp = ImplicitUpstreamRoute['clusterIps'][number]

const has = (clusterIps: readonly ClusterIp[], address: string, port: number): boolean =>
  clusterIps.some((each) => each.address === address && each.port === port)

/**
 * Whether connections to a ClusterIP and port go to this implicit upstream, either by an exact match or through the
 * ClusterIP's catch-all route (port 0).
 */
function receives(
  { clusterIps }: ImplicitUpstreamRoute,
  record: KubernetesService | undefined,
  address: string,
  port: number,
) {
  const isSecondary = record?.Ports?.some(({ Port, Default }) => Port === port && !Default)
  return has(clusterIps, address, port) || (!isSecondary && has(clusterIps, address, 0))
}
