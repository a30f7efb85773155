/**
 * Bounds the Envoy configuration that the routes of one gateway expand to. A route is repeated for each listener and
 * hostname, so a few small records could otherwise exhaust the memory of the servers and of Envoy.
 */
import { foldCase, IdentityMemo } from '#base'
import type { KubernetesGateway, KubernetesRoute } from '#codec'
import { hostnameCovers } from '../entries/bind-api-gateways.ts'
import { bytesPerHost } from './envoy-problems.ts'
import { byRouteAge } from './route-table.ts'

/** Enough for tens of thousands of ordinary matches. */
export const MAX_GATEWAY_BYTES = 32 * 1024 * 1024

const sizes = new IdentityMemo<number>()

/** Estimates the size of a route in one virtual host. */
export const sizeOfRoute = (route: KubernetesRoute): number => sizes.get([route], () => bytesPerHost(route))

/**
 * Returns the routes that fit into a gateway. The namespaces that need least come first, so that a tenant displaces only
 * its own routes and those of larger tenants. In a namespace, the oldest routes come first.
 */
export function fittingRoutes(
  { Service, Listeners }: KubernetesGateway,
  routes: readonly KubernetesRoute[],
  limit = MAX_GATEWAY_BYTES,
): { readonly kept: readonly KubernetesRoute[]; readonly omitted: readonly KubernetesRoute[] } {
  const hostnames = new Map(Listeners?.map(({ Name, Hostname }) => [Name, Hostname]))
  const copiesOf = ({ Gateways, Hostnames }: KubernetesRoute) =>
    (Gateways ?? []).reduce((sum, { Gateway, Listener }) => {
      const own = foldCase(Gateway) === foldCase(Service) ? hostnames.get(Listener) : undefined
      return own === undefined ? sum : sum + (Hostnames?.filter((name) => hostnameCovers(own, name)).length || 1)
    }, 0)
  const costs = routes.toSorted(byRouteAge).map((route) => ({ route, bytes: copiesOf(route) * sizeOfRoute(route) }))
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
