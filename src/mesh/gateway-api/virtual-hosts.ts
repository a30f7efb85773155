/**
 * Assigns the hostnames and routes of a Gateway's HTTP listeners on one port to virtual hosts.
 *
 * A request belongs to the listener with the most specific hostname, even if that listener has no route for it. Within
 * a listener, routes with a more specific hostname are tried first, and unmatched requests fall through to routes with
 * a less specific hostname.
 */
import { hostnamePatternMatches, intersectHostnames } from '../entries/bind-api-gateways.ts'
import type { IngressVirtualHost, VirtualHostRoute } from '../proxy-config/edge-gateway-types.ts'
import { compareMatchPrecedence } from './route-table.ts'

/** The wildcard hostname used for a listener or route that specifies no hostname. */
export const ANY_HOST = '*'

/** A route that is attached to a listener. */
export interface AttachedRoute {
  readonly hostnames: readonly string[]
  readonly routes: readonly VirtualHostRoute[]
  /** The route's estimated size in one virtual host. */
  readonly bytes?: number
  /** Unset for a config entry. */
  readonly namespace?: string
  /** Whether it takes all requests of its virtual hosts, whatever other routes they have. */
  readonly isExclusive?: boolean
}

/** Returns the patterns that match a hostname, most specific first: `a.b.c`, `*.b.c`, `*.c`, `*`. */
export function coveringNames(hostname: string): readonly string[] {
  const labels = hostname.split('.')
  const wildcards = labels.slice(1).map((_, index) => `*.${labels.slice(index + 1).join('.')}`)
  return [...new Set([hostname, ...wildcards, ANY_HOST])]
}

/** Ranks the hostnames that match the same request: an exact one is highest, and then the longest wildcard. */
export const specificity = (hostname: string): number =>
  hostname.startsWith('*') ? hostname.length : Number.MAX_SAFE_INTEGER

/**
 * Limits the routes that the virtual hosts of one gateway inherit from less specific hostnames. Without a limit, the
 * count would grow as hostnames times wildcard routes.
 */
export const MAX_INHERITED_ROUTES = 20_000
/** For MAX_INHERITED_ROUTES, a large route is counted as one match per this many bytes. */
const BYTES_PER_MATCH = 1024

/** The number of routes that a gateway's virtual hosts may still inherit; negative if the limit was exceeded. */
export interface InheritedRouteBudget {
  left: number
  /** The routes that each namespace's hostnames have asked to inherit. */
  readonly demands?: Map<string, number>
  readonly perNamespace?: number
  /** Receives the routes of each hostname that inherits nothing because of the limit. */
  readonly refused?: Set<AttachedRoute>
}

/**
 * Builds a gateway's virtual hosts. If they exceed MAX_INHERITED_ROUTES, builds them again with a limit per namespace.
 * @returns the result, and the routes whose hostnames do not fall back to wildcard routes
 */
export function withinInheritanceLimit<T>(build: (budget: InheritedRouteBudget) => T) {
  const newBudget = () => ({
    left: MAX_INHERITED_ROUTES,
    demands: new Map<string, number>(),
    refused: new Set<AttachedRoute>(),
  })
  const first = newBudget()
  const built = build(first)
  if (first.left >= 0) return { built, refused: first.refused }
  const second = { ...newBudget(), perNamespace: fairInheritanceLimit(first.demands.values()) }
  return { built: build(second), refused: second.refused }
}

/** Returns the highest limit per namespace under which all namespaces together stay within MAX_INHERITED_ROUTES. */
function fairInheritanceLimit(demands: Iterable<number>): number {
  const sorted = [...demands].sort((a, b) => a - b)
  let left = MAX_INHERITED_ROUTES
  for (const [at, demand] of sorted.entries()) {
    const share = left / (sorted.length - at)
    if (demand > share) return share
    left -= demand
  }
  return MAX_INHERITED_ROUTES
}

const hostOf = (Name: string, Domains: readonly string[], Routes: readonly VirtualHostRoute[]): IngressVirtualHost => ({
  ...{ Name, Domains, Routes },
  ...{ Upstream: '', RequestHeaders: null, ResponseHeaders: null },
})

/**
 * Returns the virtual hosts of one listener.
 *
 * @param attached - the listener's routes, oldest first
 * @param portHostnames - the hostnames of all listeners on the port
 * @param hasDefaultJwt - whether the listener checks the rules that have no JWT requirement of their own
 */
export function buildVirtualHosts(
  listenerHostname: string,
  attached: readonly AttachedRoute[],
  portHostnames: ReadonlySet<string>,
  budget: InheritedRouteBudget,
  hasDefaultJwt = false,
): readonly IngressVirtualHost[] {
  const byHost = new Map<string, Set<AttachedRoute>>([[listenerHostname, new Set()]])
  for (const route of attached) {
    for (const name of route.hostnames.length > 0 ? route.hostnames : [listenerHostname]) {
      const host = intersectHostnames(listenerHostname, name)?.toLowerCase()
      if (host === undefined || coveringNames(host).find((each) => portHostnames.has(each)) !== listenerHostname)
        continue
      byHost.set(host, (byHost.get(host) ?? new Set()).add(route))
    }
  }
  const tables = new Map([...byHost].map(([host, all]) => [host, routesInOrder(host, [...all], hasDefaultJwt)]))
  const weightOf = ({ routes, bytes = 0 }: AttachedRoute) => Math.max(routes.length, bytes / BYTES_PER_MATCH)
  const weights = new Map(
    [...byHost].map(([host, all]) => [host, [...all].reduce((sum, each) => sum + weightOf(each), 0)]),
  )
  return [...tables].map(([host, table]) => {
    const covering = coveringNames(host).slice(1)
    const inherited = covering.map((name) => tables.get(name) ?? [])
    const count = covering.reduce((sum, name) => sum + (weights.get(name) ?? 0), 0)
    if (count === 0 || table.some(matchesEverything)) return hostOf(host, [host], table)
    // A hostname belongs to the namespace of its oldest route.
    const namespace = byHost.get(host)?.values().next().value?.namespace ?? ''
    const demand = (budget.demands?.get(namespace) ?? 0) + count
    budget.demands?.set(namespace, demand)
    const isWithinShare = demand <= (budget.perNamespace ?? demand)
    if (isWithinShare) budget.left -= count
    if (isWithinShare && budget.left >= 0) return hostOf(host, [host], [...new Set([table, ...inherited].flat())])
    for (const route of byHost.get(host) ?? []) budget.refused?.add(route)
    return hostOf(host, [host], table)
  })
}

/**
 * Orders the routes of one virtual host by the hostnames that they name, which the listener's may have narrowed, and then
 * by their matches. A route without hostnames, or one that may deny requests, ranks with the most specific, so that
 * naming the listener's hostname in another route does not hide it.
 */
function routesInOrder(host: string, attached: readonly AttachedRoute[], allMayDeny: boolean): VirtualHostRoute[] {
  const exclusive = attached.find(({ isExclusive }) => isExclusive)
  if (exclusive) return [...exclusive.routes]
  const covering = coveringNames(host)
  const ranks = attached.map(({ hostnames }) =>
    Math.max(0, ...hostnames.filter((name) => covering.includes(name.toLowerCase())).map(specificity)),
  )
  const highest = Math.max(0, ...ranks)
  const rankOf = ({ routes }: AttachedRoute, at: number) =>
    allMayDeny || routes.some(mayDeny) ? highest : ranks[at] || highest
  return [...Map.groupBy(attached, rankOf)]
    .sort(([a], [b]) => b - a)
    .flatMap(([, same]) => same.flatMap(({ routes }) => routes).sort(compareMatchPrecedence))
}

/**
 * Whether a rule has a check or fails its requests. The checks of a config entry are not known here. A backend with a
 * check among its own filters is invalid.
 */
const mayDeny = (route: VirtualHostRoute): boolean =>
  !('Backends' in route) ||
  Boolean(route.JWT ?? route.ExternalAuth) ||
  route.Backends.some(({ Upstream }) => Upstream === '') ||
  (route.Backends.length === 0 && !route.Filters.Redirect)

const matchesEverything = ({ Match: { Path, Method, Headers, Query } }: VirtualHostRoute): boolean =>
  Path.Type === 'prefix' && Path.Value === '/' && Method === '' && !Headers?.length && !Query?.length

/**
 * A listener returns 421 (Misdirected Request) for the hostnames of the other listeners on its port. If the port has
 * more listeners than this, `*` is used instead of listing those hostnames, so unknown hosts get 421 too.
 */
const MAX_LISTED_LISTENERS = 64

/**
 * Returns the virtual host that responds with 421 when a request's Host header and its SNI select different listeners.
 */
export function buildHttp421VirtualHosts(
  listenerHostname: string,
  portHostnames: ReadonlySet<string>,
): readonly IngressVirtualHost[] {
  const others = [...portHostnames].filter((other) => other !== listenerHostname)
  const domains =
    others.length < MAX_LISTED_LISTENERS || listenerHostname === ANY_HOST
      ? others
      : [...others.filter((other) => hostnamePatternMatches(listenerHostname, other)), ANY_HOST]
  return domains.length === 0 ? [] : [{ ...hostOf('misdirected_requests', domains, []), IsMisdirected: true }]
}
