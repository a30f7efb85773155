/**
 * Assigns the hostnames and routes of a Gateway's HTTP listeners on one port to virtual hosts.
 *
 * A request belongs to the listener with the most specific hostname, even if that listener has no route for it. In the
 * listener, routes with a more specific hostname come first, and the others get the requests that those do not match.
 */
import { hostnameCovers } from '../entries/bind-api-gateways.ts'
import type { HostRoute, IngressHost } from '../proxy-config/edge-gateway-types.ts'
import { byPrecedence } from './route-table.ts'

/** The hostname of a listener or route that has none. */
export const ANY_HOST = '*'

/** A route that is attached to a listener. */
export interface AttachedRoute {
  readonly hostnames: readonly string[]
  readonly routes: readonly HostRoute[]
  /** Whether its hosts must reject all requests, because it demands a check that gateways do not implement. */
  readonly closesHosts: boolean
  /** Its estimated size in one virtual host. */
  readonly bytes?: number
}

/** Returns the hostnames that cover a hostname, from itself to the least specific. */
function coveringNames(hostname: string): readonly string[] {
  const labels = hostname.split('.')
  const wildcards = labels.slice(1).map((_, index) => `*.${labels.slice(index + 1).join('.')}`)
  return [...new Set([hostname, ...wildcards, ANY_HOST])]
}

/**
 * Limits the routes that the virtual hosts of one gateway inherit from less specific hostnames. Their number is the
 * product of two inputs.
 */
export const MAX_INHERITED_ROUTES = 20_000
/** Large matches count as several. */
const BYTES_PER_MATCH = 1024

/** The number of routes that a gateway's virtual hosts may still inherit; negative once one was left out. */
export interface InheritanceBudget {
  left: number
}

const hostOf = (Name: string, Domains: readonly string[], Routes: readonly HostRoute[]): IngressHost => ({
  ...{ Name, Domains, Routes },
  ...{ Upstream: '', RequestHeaders: null, ResponseHeaders: null },
})

/**
 * Returns the virtual hosts of one listener.
 *
 * @param attached - from the oldest to the newest
 * @param ofPort - the hostnames of all listeners on the port
 */
export function virtualHosts(
  own: string,
  attached: readonly AttachedRoute[],
  ofPort: ReadonlySet<string>,
  budget: InheritanceBudget,
): readonly IngressHost[] {
  const byHost = new Map<string, Set<AttachedRoute>>([[own, new Set()]])
  for (const route of attached) {
    for (const name of route.hostnames.length > 0 ? route.hostnames : [own]) {
      const host = hostnameCovers(own, name) ? name.toLowerCase() : hostnameCovers(name, own) ? own : undefined
      if (host === undefined || coveringNames(host).find((each) => ofPort.has(each)) !== own) continue
      byHost.set(host, (byHost.get(host) ?? new Set()).add(route))
    }
  }
  const tables = new Map(
    [...byHost].map(([host, all]) => [host, [...all].flatMap(({ routes }) => routes).sort(byPrecedence)]),
  )
  const weightOf = ({ routes, bytes = 0 }: AttachedRoute) => Math.max(routes.length, bytes / BYTES_PER_MATCH)
  const weights = new Map(
    [...byHost].map(([host, all]) => [host, [...all].reduce((sum, each) => sum + weightOf(each), 0)]),
  )
  const closed = new Set([...byHost].flatMap(([host, all]) => ([...all].some((each) => each.closesHosts) ? host : [])))
  return [...tables].map(([host, table]) => {
    const names = coveringNames(host)
    const end = names.findIndex((name) => closed.has(name))
    if (end === 0) return hostOf(host, [host], [])
    const covering = names.slice(1, end < 0 ? undefined : end)
    const inherited = covering.map((name) => tables.get(name) ?? [])
    const count = covering.reduce((sum, name) => sum + (weights.get(name) ?? 0), 0)
    if (count === 0 || table.some(matchesEverything)) return hostOf(host, [host], table)
    budget.left -= count
    return hostOf(host, [host], budget.left < 0 ? table : [...new Set([table, ...inherited].flat())])
  })
}

const matchesEverything = ({ Match: { Path, Method, Headers, Query } }: HostRoute): boolean =>
  Path.Type === 'prefix' && Path.Value === '/' && Method === '' && !Headers?.length && !Query?.length

/** Beyond this many listeners on a port, each would list too many others, and an unknown host gets 421 too. */
const MAX_LISTED_LISTENERS = 64

/** Returns the virtual host for requests that belong to another listener than the one that the SNI has selected. */
export function misdirectedHosts(own: string, ofPort: ReadonlySet<string>): readonly IngressHost[] {
  const others = [...ofPort].filter((other) => other !== own)
  const domains =
    others.length < MAX_LISTED_LISTENERS || own === ANY_HOST
      ? others
      : [...others.filter((other) => hostnameCovers(own, other)), ANY_HOST]
  return domains.length === 0 ? [] : [{ ...hostOf('misdirected_requests', domains, []), IsMisdirected: true }]
}
