/**
 * Assigns the hostnames of a Gateway's TLS listeners on one port to routes.
 *
 * A connection belongs to the listener with the most specific hostname, even if that listener has no route for it.
 */
import type { KubernetesRoute } from '#codec'
import { intersectHostnames } from '../entries/bind-api-gateways.ts'
import { ANY_HOST, coveringNames, specificity } from './virtual-hosts.ts'

/**
 * Returns the route of each hostname of one listener. If several routes yield the same hostname, the one that names it
 * most specifically wins, and then the oldest.
 *
 * @param routes - the listener's TLSRoutes, oldest first
 * @param portHostnames - the hostnames of all listeners on the port
 */
export function assignSniHostnames(
  listenerHostname: string,
  routes: readonly KubernetesRoute[],
  portHostnames: ReadonlySet<string>,
): ReadonlyMap<string, KubernetesRoute> {
  const claims = routes
    .flatMap((route) => (route.Hostnames?.length ? route.Hostnames : [ANY_HOST]).map((name) => ({ name, route })))
    .sort((a, b) => specificity(b.name) - specificity(a.name))
  const assigned = new Map<string, KubernetesRoute>()
  for (const { name, route } of claims) {
    const host = intersectHostnames(listenerHostname, name)?.toLowerCase()
    if (host === undefined || assigned.has(host)) continue
    if (coveringNames(host).find((each) => portHostnames.has(each)) === listenerHostname) assigned.set(host, route)
  }
  return assigned
}
