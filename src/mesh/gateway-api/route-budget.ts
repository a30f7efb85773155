/**
 * Bounds the Envoy configuration that the routes of one gateway expand to. A route is repeated for each listener and
 * hostname, so a few small records could otherwise exhaust the memory of the servers and of Envoy.
 */
import { foldCase, ObjectIdentityMemo } from '#base'
import type { KubernetesListener, KubernetesRoute } from '#codec'
import { hostnamePatternMatches } from '../entries/bind-api-gateways.ts'
import { MAX_GATEWAY_ROUTE_BYTES } from '../entries/gateway-size.ts'
import { estimateRouteBytesPerHost } from './envoy-problems.ts'
import { routeTraitsOf } from './route-kinds.ts'
import { compareRoutesOldestFirst } from './route-table.ts'

export { MAX_GATEWAY_ROUTE_BYTES }

/**
 * The cost of each hostname of a TLSRoute: a filter chain, and a pattern that Envoy tries on new connections. It limits a
 * gateway to fewer than 4,096 such hostnames.
 */
const SNI_CHAIN_BYTES = 8 * 1024

const sizes = new ObjectIdentityMemo<number>()

/** Estimates the size of a route in one virtual host. */
export const estimateRouteBytes = (route: KubernetesRoute): number =>
  sizes.get([route], () => estimateRouteBytesPerHost(route))

/** The fields of a KubernetesGateway that determine how many virtual hosts contain a copy of a route. */
export interface GatewayHostnames {
  readonly Service: string
  readonly Listeners: readonly Pick<KubernetesListener, 'Name' | 'Hostname' | 'ClientCAs'>[] | null
}

/** Returns a function that estimates the size of all copies of a route in a gateway. */
export function createRouteSizeEstimator({ Service, Listeners }: GatewayHostnames): (route: KubernetesRoute) => number {
  const listeners = new Map(Listeners?.map((each) => [each.Name, each]))
  return (route) =>
    (route.Gateways ?? []).reduce((sum, { Gateway, Listener }) => {
      const own = foldCase(Gateway) === foldCase(Service) ? listeners.get(Listener) : undefined
      if (own === undefined) return sum
      const copies = route.Hostnames?.filter((name) => hostnamePatternMatches(own.Hostname, name)).length || 1
      const chainBytes = routeTraitsOf(route.Kind)?.matchesSni ? SNI_CHAIN_BYTES + own.ClientCAs.length : 0
      return sum + copies * (estimateRouteBytes(route) + chainBytes)
    }, 0)
}

/**
 * Splits routes into those that fit within the gateway's size limit and those that are omitted. Namespaces are admitted
 * in order of total size, smallest first, so a tenant can never displace a smaller tenant's routes. Within a namespace,
 * the oldest routes are admitted first.
 */
export function selectRoutesWithinSizeLimit(
  gateway: GatewayHostnames,
  routes: readonly KubernetesRoute[],
  limit = MAX_GATEWAY_ROUTE_BYTES,
): { readonly kept: readonly KubernetesRoute[]; readonly omitted: readonly KubernetesRoute[] } {
  const sizeOf = createRouteSizeEstimator(gateway)
  const costs = routes.toSorted(compareRoutesOldestFirst).map((route) => ({ route, bytes: sizeOf(route) }))
  const namespaces = [...Map.groupBy(costs, ({ route }) => route.Namespace).values()]
    .map((own) => ({ own, total: own.reduce((sum, { bytes }) => sum + bytes, 0) }))
    .sort((a, b) => a.total - b.total)
  const kept: KubernetesRoute[] = []
  const omitted: KubernetesRoute[] = []
  let left = limit
  for (const { route, bytes } of namespaces.flatMap(({ own }) => own)) {
    if (bytes > left) omitted.push(route)
    else {
      left -= bytes
      kept.push(route)
    }
  }
  return { kept, omitted }
}
