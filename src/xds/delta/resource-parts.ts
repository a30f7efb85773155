/**
 * Splits a listener or route configuration into parts that can be closed (disabled) individually: filter chains,
 * virtual hosts and routes. Pure.
 *
 * A closed part keeps its match condition, so that its traffic is rejected instead of falling through to another
 * service. If the match condition itself is invalid, only its valid portion is kept.
 */
import { CLOSE_CONNECTION_FILTER, httpConnectionManager } from '../resources/http-manager.ts'
import type { FilterChain, Listener, ResourceKind, Route, RouteConfiguration } from '../resources/kinds.ts'
import { buildEnvoyAddress } from '../resources/values.ts'
import { baseChainName } from '../stability/chain-history.ts'
import type { ListenerOrRouteKind } from './types.ts'

export type ListenerOrRouteConfig = Listener | RouteConfiguration
type VirtualHost = NonNullable<RouteConfiguration['virtual_hosts']>[number]
type RouteMatch = NonNullable<Route['match']>

export const isListenerOrRouteKind = (kind: ResourceKind): kind is ListenerOrRouteKind =>
  kind === 'listeners' || kind === 'routes'

/**
 * One part of a listener or route configuration: a filter chain, virtual host or route. The first part, called the
 * frame, is special: it holds all fields of the resource that belong to no other part.
 */
export interface ResourcePart {
  /** Identifies the part in reports and across versions of the resource. */
  readonly label: string
  /** The index of the enclosing part; undefined for the frame. */
  readonly parent: number | undefined
  readonly value: object
  /** Replacements that reject the part's traffic, narrowest match first. */
  readonly closed: readonly object[]
}

/** The variant chosen for each part, by index; undefined omits the part. */
export type ResourcePartVariants = readonly (object | undefined)[]

export interface SplitResource {
  readonly parts: readonly ResourcePart[]
  readonly assemble: (choice: ResourcePartVariants) => ListenerOrRouteConfig
  /** Whether sending the resource with this choice of parts is better than sending no resource at all. */
  readonly serves: (choice: ResourcePartVariants) => boolean
}

export const splitResource = (kind: ListenerOrRouteKind, resource: ListenerOrRouteConfig): SplitResource =>
  kind === 'listeners' ? splitListener(resource) : splitRoutes(resource)

/**
 * Whether a part still serves traffic, that is, was neither omitted nor replaced by a variant that rejects all traffic.
 */
export const servesTraffic = ({ closed }: ResourcePart, form: object | undefined): boolean =>
  form !== undefined && !closed.includes(form)

/**
 * Returns the resource with its unencodable parts replaced by variants that reject all traffic. A part is unencodable
 * if `write` throws for it. Returns undefined if nothing usable remains.
 */
export function replaceUnencodableParts(
  { parts, assemble, serves }: SplitResource,
  write: (resource: ListenerOrRouteConfig) => unknown,
): ListenerOrRouteConfig | undefined {
  const choice: (object | undefined)[] = []
  for (const [index, { parent = 0, value, closed }] of parts.entries()) {
    const isWritable = (form: object) => {
      try {
        write(assemble(Object.assign([], { 0: choice[0], [parent]: choice[parent], [index]: form })))
        return true
      } catch {
        return false
      }
    }
    choice.push([value, ...closed].find(isWritable))
  }
  return serves(choice) ? assemble(choice) : undefined
}

function splitListener({ filter_chains: chains = [], ...frame }: Listener): SplitResource {
  const parts: ResourcePart[] = [
    { label: 'the listener', parent: undefined, value: frame, closed: [] },
    ...chains.map((chain) => {
      const { name, filter_chain_match } = chain
      const closed = { ...(name ? { name } : {}), ...(filter_chain_match ? { filter_chain_match } : {}) }
      return {
        label: chainLabel(chain),
        parent: 0,
        value: chain,
        closed: [{ ...closed, filters: [CLOSE_CONNECTION_FILTER] }],
      }
    }),
  ]
  return {
    parts,
    assemble: ([chosen, ...rest]) => ({ ...chosen, filter_chains: rest.filter((each) => each !== undefined) }),
    // A listener whose filter chains all reject their traffic is worse than no listener: it would still accept
    // connections, and so pass TCP health checks.
    serves: (choice) =>
      choice[0] !== undefined &&
      (frame.default_filter_chain !== undefined || parts.some((part, at) => at > 0 && servesTraffic(part, choice[at]))),
  }
}

function chainLabel({ name: own, filter_chain_match: match, filters = [] }: FilterChain): string {
  const name = match?.server_names?.[0] ?? (own && baseChainName(own)) ?? filters.at(-1)?.typed_config?.['stat_prefix']
  return `filter chain ${JSON.stringify(name ?? match ?? '')}`
}

const UNAVAILABLE = { direct_response: { status: 503 } }

function splitRoutes({ virtual_hosts: hosts = [], ...frame }: RouteConfiguration): SplitResource {
  const parts: ResourcePart[] = [{ label: 'the route table', parent: undefined, value: frame, closed: [] }]
  const claims = Map.groupBy(
    hosts.flatMap(({ domains = [] }) => [...new Set(domains.map((each) => each.toLowerCase()))]),
    (domain) => domain,
  )
  const isOwn = (domain: string) => claims.get(domain)?.length === 1 && /^[!-~]+$/.test(domain)
  /** The replacement routes that reject traffic and match more paths than the configured routes did. */
  const widened = new Set<Route>()
  const ranges = hosts.map(({ routes = [], ...host }) => {
    const at = parts.length
    const label = `virtual host ${JSON.stringify(host.name ?? '')}`
    const { domains = [] } = host
    const own = [...new Set(domains.map((each) => each.toLowerCase()))].filter(isOwn)
    const closed = [domains, own].map((each) => closedHost(host, each))
    parts.push({ label, parent: 0, value: host, closed: own.length > 0 ? closed : closed.slice(0, 1) })
    for (const route of routes) {
      const { match = {} } = route
      const wider = widenedRoutes(match)
      for (const each of wider) widened.add(each)
      const closedForms = [{ match, ...UNAVAILABLE }, ...wider]
      parts.push({
        label: `route ${JSON.stringify(match)} of ${label}`,
        parent: at,
        value: route,
        closed: closedForms,
      })
    }
    return { at, end: parts.length }
  })
  const hostOf = (choice: ResourcePartVariants, { at, end }: (typeof ranges)[number]): VirtualHost[] => {
    const host = choice[at]
    if (!servesTraffic(parts[at]!, host)) return host ? [host] : []
    const routes = choice.slice(at + 1, end).filter((each) => each !== undefined)
    return [{ ...host, routes: withWidenedMoved(routes, widened) }]
  }
  return {
    parts,
    assemble: (choice) => ({ ...choice[0], virtual_hosts: ranges.flatMap((range) => hostOf(choice, range)) }),
    serves: ([chosen]) => chosen !== undefined,
  }
}

const closedHost = ({ name }: VirtualHost, domains: readonly string[]): VirtualHost => ({
  name: name || 'closed',
  domains,
  routes: [{ match: { prefix: '/' }, ...UNAVAILABLE }],
})

/** Returns a route configuration that responds to every request with 503. */
export const rejectAllRouteConfig = (name: string): RouteConfiguration => ({
  name,
  virtual_hosts: [closedHost({}, ['*'])],
})

/**
 * Returns a route that rejects all requests under the literal prefix of the original route's path. Returns no route if
 * that prefix matches every path, because such a route would not be specific to one service.
 */
function widenedRoutes(match: RouteMatch): Route[] {
  const literal = literalPathOf(match)
  if (literal.length <= 1 && match.path === undefined) return []
  const field = (['path', 'path_separated_prefix'] as const).find((each) => match[each] !== undefined) ?? 'prefix'
  const ignoresCase = match.case_sensitive === false || match.safe_regex?.regex?.startsWith('(?i)')
  return [{ match: { [field]: literal, ...(ignoresCase ? { case_sensitive: false } : {}) }, ...UNAVAILABLE }]
}

/** Returns the literal prefix that all paths of a match share. */
function literalPathOf({ path, prefix, path_separated_prefix, safe_regex }: RouteMatch): string {
  const regex = safe_regex?.regex
  if (regex === undefined) return path ?? prefix ?? path_separated_prefix ?? ''
  // A character that is followed by `*`, `?` or `{` may be optional, so it is not part of the literal prefix.
  const [, literal = ''] = /^(?:\(\?i\))?\^?((?:(?:[^\\^$.|?*+()[\]{}]|\\\W)(?![*?{]))*)/.exec(regex) ?? []
  return literal.replace(/\\(.)/g, '$1')
}

/**
 * Reorders routes so that a rejecting route from widenedRoutes() does not shadow the routes that it overlaps. The
 * rejecting route moves down to just before the first route with a shorter prefix. If the rejecting route moved
 * further, its requests would match the route with the shorter prefix instead.
 */
function withWidenedMoved(routes: readonly Route[], widened: ReadonlySet<Route>): Route[] {
  const moved: Route[] = []
  let waiting: Route[] = []
  for (const route of routes) {
    if (widened.has(route)) {
      waiting.push(route)
      continue
    }
    const { match = {} } = route
    const isCovered = ({ match: closed = {} }: Route) => {
      const [own, other] = [literalPathOf(match), literalPathOf(closed)]
      return match.path === undefined && own.length < other.length && other.startsWith(own)
    }
    moved.push(...waiting.filter(isCovered), route)
    waiting = waiting.filter((each) => !isCovered(each))
  }
  return [...moved, ...waiting]
}

/**
 * The name of the probe listener, which receives no traffic. It is sent only to find out whether Envoy accepts parts of
 * a resource.
 */
export const VALIDATION_PROBE_LISTENER_NAME = 'hanse_validation_probe'

/** The probe binds no socket and receives no connections, so it does not affect traffic. */
const PROBE_LISTENER_FIELDS = {
  name: VALIDATION_PROBE_LISTENER_NAME,
  address: buildEnvoyAddress({ Address: '127.255.255.254', Port: 1 }),
  bind_to_port: false,
}

/** Builds a listener that Envoy accepts if and only if the resource's content is valid. */
export function buildValidationProbeListener(kind: ListenerOrRouteKind, resource: ListenerOrRouteConfig): Listener {
  if (kind === 'listeners') {
    const { additional_addresses: _, internal_listener: __, filter_chains: chains = [], ...frame }: Listener = resource
    return {
      ...frame,
      ...PROBE_LISTENER_FIELDS,
      filter_chains:
        chains.length > 0 ? chains : [{ name: VALIDATION_PROBE_LISTENER_NAME, filters: [CLOSE_CONNECTION_FILTER] }],
    }
  }
  const routes: RouteConfiguration = resource
  const manager = httpConnectionManager('internal', {
    statPrefix: VALIDATION_PROBE_LISTENER_NAME,
    protocol: 'http',
    // `validate_clusters` defaults to true for inline routes. Use the RDS default, so that the probe is validated like
    // the real resource.
    routes: { validate_clusters: false, ...routes },
  })
  return { ...PROBE_LISTENER_FIELDS, filter_chains: [{ filters: [manager] }] }
}
