/**
 * Explains Gateway API routes in plain language, as lines of a tree. Each line names the route that it comes from.
 */
import { formatDuration, NS_PER_MS } from '#base'
import type { GatewayRouteMatch, GatewayTarget, GatewayValueMatch } from '#codec'
import { jwtProviderNames, type RouteTableEntry, type RouteTableFilters, routeTraitsOf } from '#mesh'
import type { ExplanationLine } from '../explained-line.ts'
import type { PortRoutes, RouteFacts, RouteList } from './route-facts.ts'

const line = (Depth: number, Text: string, Source = ''): ExplanationLine => ({ Depth, Text, Source })

/** Returns the explanation lines: one tree for each Service port or gateway listener that has routes. */
export const explainRoutes = ({ ports, listeners, unreadable }: RouteFacts): readonly ExplanationLine[] => [
  ...(unreadable === undefined ? [] : [line(0, unreadable)]),
  ...ports.flatMap(portLines),
  ...listeners.flatMap(({ listener, hostnames, ...list }) => [
    line(0, `listener ${listener}${hostnames.length === 0 ? '' : `, for ${hostnames.join(', ')}`}`),
    ...ruleLines(list),
  ]),
]

function portLines(port: PortRoutes): readonly ExplanationLine[] {
  const { overriddenBy, parent } = port
  if (overriddenBy !== '') {
    return [
      line(
        0,
        `${describeRouteScope(port)} ignore ${formatRouteNames(port)}: a config entry takes precedence`,
        overriddenBy,
      ),
    ]
  }
  return [
    line(0, `${describeRouteScope(port)} follow routes${parent.ClusterSet ? '' : ' instead'}`),
    ...ruleLines(port),
    ...(port.routes.some(({ Match }) => describeRequests(Match) === ALL)
      ? []
      : [line(1, 'all other requests: status 404')]),
  ]
}

/** Lists the routes of a port, such as `HTTPRoute/shop/api`. */
export const formatRouteNames = ({ routes }: RouteList): string =>
  [...new Set(routes.map(({ Route }) => Route))].join(', ')

/** Describes the calls that the routes of a port apply to. */
export function describeRouteScope({ parent: { CallerNamespace, Port, ClusterSet } }: PortRoutes): string {
  const from = CallerNamespace === '' ? '' : ` from namespace ${CallerNamespace}`
  return `calls${from} to port ${Port} of the ${ClusterSet ? 'ServiceImport' : 'Service'}`
}

function ruleLines({ routes, targets }: RouteList): readonly ExplanationLine[] {
  return routes.flatMap((route) => {
    const { Route, Match, Filters, Backends } = route
    const [kind = ''] = Route.split('/')
    const requests = routeTraitsOf(kind)?.layer === 'L4' ? 'all connections' : describeRequests(Match)
    const head = line(
      1,
      [requests, ...describeChecks(route), ...describeFilters(Filters, targets), ...describeLimits(route)].join(', '),
      Route,
    )
    if (Filters.Redirect) return [head]
    if (Backends.length === 0) return [head, line(2, 'fail, because the rule has no backend', Route)]
    const total = Backends.reduce((sum, { Weight }) => sum + Weight, 0)
    const backends = Backends.map(({ Upstream, Weight, Filters: own }) => {
      const target = targets.get(Upstream)
      const share = Backends.length === 1 ? '' : `${Number(((100 * Weight) / total).toFixed(2))} % of them `
      const action = target ? `go to ${describeBackend(target)}` : 'fail, because the backend is invalid'
      return line(2, [`${share}${action}`, ...describeFilters(own, targets)].join(', '), Route)
    })
    return [head, ...backends]
  })
}

/** Describes a backend, such as `port 80 of shop_api`. */
export const describeBackend = ({ Service, Port, ClusterSet }: GatewayTarget): string =>
  `${Port === 0 ? '' : `port ${Port} of `}${Service}${ClusterSet ? ' in all exporting clusters' : ''}`

const ALL = 'all requests'

function describeRequests({ Path, Method, Headers, Query }: GatewayRouteMatch): string {
  const value = (what: string) => (match: GatewayValueMatch) =>
    `${what} ${match.Name} ${match.Type === 'regex' ? 'matches' : 'is'} ${match.Value}`
  const prefix = Path.Value === '/' ? '' : `path ${Path.Value} or below`
  const conditions = [
    Method,
    Path.Type === 'prefix' ? prefix : `path ${Path.Type === 'regex' ? 'matching ' : ''}${Path.Value}`,
    ...(Headers ?? []).map(value('header')),
    ...(Query ?? []).map(value('parameter')),
  ].filter((text) => text !== '')
  return conditions.length === 0 ? ALL : `requests with ${conditions.join(', ')}`
}

function describeChecks({ JWT = [], ExternalAuth: auth }: RouteTableEntry): readonly string[] {
  const tokens = JWT.map(
    (each) => `only with a JWT from ${jwtProviderNames([each]).join(' or ') || 'no valid provider'}`,
  )
  if (!auth) return tokens
  return [...tokens, `only if ${auth.Upstream ? describeBackend(auth.Target) : 'an invalid backend'} allows them`]
}

function describeFilters(filters: RouteTableFilters, targets: RouteList['targets']): readonly string[] {
  const { Redirect, Rewrite, RequestHeaders, ResponseHeaders, CORS, Mirrors } = filters
  return [
    Redirect && `redirected with status ${Redirect.StatusCode || 302}`,
    Rewrite?.Hostname && `host rewritten to ${Rewrite.Hostname}`,
    Rewrite?.Path && `${Rewrite.Path.Type === 'full' ? 'path' : 'prefix'} rewritten to ${Rewrite.Path.Value || '/'}`,
    RequestHeaders && 'request headers changed',
    ResponseHeaders && 'response headers changed',
    CORS && 'with a CORS policy',
    ...Mirrors.map(({ Upstream, Percent }) => `${Percent} % mirrored to ${describeBackend(targets.get(Upstream)!)}`),
  ].flatMap((text) => text || [])
}

const describeLimits = ({ RequestTimeoutMs, BackendTimeoutMs, Retry }: RouteTableEntry): readonly string[] => [
  ...(RequestTimeoutMs > 0 ? [`timeout ${formatDuration(RequestTimeoutMs * NS_PER_MS)}`] : []),
  ...(BackendTimeoutMs > 0 ? [`backend timeout ${formatDuration(BackendTimeoutMs * NS_PER_MS)}`] : []),
  ...(Retry ? [`retried up to ${Retry.Attempts || 1} times`] : []),
]
