/**
 * Converts the filters of Gateway API routes to fields of Envoy routes: headers, redirects, rewrites and CORS.
 *
 * Each function takes the filters of a rule followed by those of a backend. The backend's filters win.
 */
import type { GatewayHeaderFilter, GatewayPathChange, GatewayRedirect, GatewayValueMatch } from '#codec'
import { escapeUnsafeFormatVariables, type RouteTable, type RouteTableFilters, withoutTrailingSlashes } from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import type { HttpFilter, Route } from '../kinds.ts'

type Action = Message<'envoy.config.route.v3.RouteAction'>
type Redirect = Message<'envoy.config.route.v3.RedirectAction'>
type AddedHeader = Message<'envoy.config.core.v3.HeaderValueOption'>

/** Returns the changes to request and response headers. */
export function headerModifierRouteFields(filters: readonly RouteTableFilters[]): Route {
  const request = headerChanges(filters.flatMap(({ RequestHeaders }) => RequestHeaders ?? []))
  const response = headerChanges(filters.flatMap(({ ResponseHeaders }) => ResponseHeaders ?? []))
  return {
    ...(request.added.length > 0 ? { request_headers_to_add: request.added } : {}),
    ...(request.removed.length > 0 ? { request_headers_to_remove: request.removed } : {}),
    ...(response.added.length > 0 ? { response_headers_to_add: response.added } : {}),
    ...(response.removed.length > 0 ? { response_headers_to_remove: response.removed } : {}),
  }
}

/**
 * Merges the header changes of several filters. Envoy removes headers before it adds any, so a removal must also cancel
 * what earlier filters add.
 */
function headerChanges(filters: readonly GatewayHeaderFilter[]) {
  let added: AddedHeader[] = []
  const removed = new Set<string>()
  for (const { Add, Set: set, Remove } of filters) {
    const names = new Set(Remove?.map((name) => name.toLowerCase()))
    for (const name of names) removed.add(name)
    added = added.filter(({ header }) => !names.has(header?.key ?? ''))
    for (const { Name, Value } of set ?? []) added.push(addedHeader(Name, Value, 'OVERWRITE_IF_EXISTS_OR_ADD'))
    for (const { Name, Value } of Add ?? []) added.push(addedHeader(Name, Value, 'APPEND_IF_EXISTS_OR_ADD'))
  }
  return { added, removed: [...removed] }
}

const addedHeader = (name: string, text: string, action: NonNullable<AddedHeader['append_action']>): AddedHeader => ({
  header: { key: name.toLowerCase(), value: escapeUnsafeFormatVariables(text.replaceAll('%', '%%')) },
  append_action: action,
})

const literal = (text: string): string => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')

/** Matches a whole path. Uses `\C` (any byte), because `.` would not match a path with malformed UTF-8. */
const WHOLE_PATH = '^\\C*$'

const replacing = (regex: string, text: string) => ({
  regex_rewrite: { pattern: { regex }, substitution: text.replaceAll('\\', '\\\\') },
})

const absolute = (path: string): string => (path.startsWith('/') ? path : `/${path}`)

/** Returns the route fields that replace the full path or its prefix. The query string is preserved. */
function pathFields(
  change: GatewayPathChange | null,
  matched: GatewayValueMatch,
): Pick<Action, 'prefix_rewrite' | 'regex_rewrite'> {
  if (!change) return {}
  if (change.Type === 'full') return replacing(WHOLE_PATH, absolute(change.Value))
  const prefix = withoutTrailingSlashes(absolute(change.Value))
  if (matched.Value === '/') return prefix === '' ? {} : { prefix_rewrite: `${prefix}/` }
  return prefix === '' ? replacing(`^${literal(matched.Value)}/?`, '/') : { prefix_rewrite: prefix }
}

/** Returns the changes to the host and the path of a forwarded request. */
export function urlRewriteActionFields(filters: readonly RouteTableFilters[], matched: GatewayValueMatch): Action {
  const rewrites = filters.flatMap(({ Rewrite }) => Rewrite ?? [])
  const host = rewrites.findLast(({ Hostname }) => Hostname !== '')?.Hostname
  return {
    ...(host ? { host_rewrite_literal: host } : {}),
    ...pathFields(rewrites.findLast(({ Path }) => Path)?.Path ?? null, matched),
  }
}

const STATUS_CODES: Readonly<Record<number, Redirect['response_code']>> = {
  301: 'MOVED_PERMANENTLY',
  303: 'SEE_OTHER',
  307: 'TEMPORARY_REDIRECT',
  308: 'PERMANENT_REDIRECT',
}

const HOST_HAS_PORT = { name: ':authority', string_match: { safe_regex: { regex: '.*:[0-9]+' } } }

/**
 * Returns the routes that respond with a redirect. `Location` omits the scheme's default port. The exception is a
 * request whose Host header includes a port: Envoy can replace that port but not remove it, so `Location` then has an
 * explicit `:80` or `:443`.
 */
export function redirectRoutes(
  route: Route,
  { Scheme, Hostname, Port, Path, StatusCode }: GatewayRedirect,
  matched: GatewayValueMatch,
  table: Pick<RouteTable, 'Port' | 'IsTls'>,
): readonly Route[] {
  const redirect: Redirect = {
    ...(Scheme === '' ? {} : { scheme_redirect: Scheme }),
    ...(Hostname === '' ? {} : { host_redirect: Hostname }),
    ...pathFields(Path, matched),
    response_code: STATUS_CODES[StatusCode] ?? 'FOUND',
  }
  const defaultPort = (Scheme === '' ? table.IsTls : Scheme === 'https') ? 443 : 80
  const port = Port || (Scheme === '' ? table.Port : defaultPort)
  const [plain, withPort] = [redirect, { ...redirect, port_redirect: port }].map((each) => ({
    ...route,
    redirect: each,
  }))
  if (port === 0 || (port === defaultPort && Hostname !== '')) return [plain!]
  if (port !== defaultPort) return [withPort!]
  return [{ ...withPort, match: { ...route.match, headers: [...(route.match?.headers ?? []), HOST_HAS_PORT] } }, plain!]
}

const CORS = 'envoy.filters.http.cors'

/** Applies the CORS policies of routes. The filter does nothing on a route that has no CORS policy. */
export const CORS_FILTER: HttpFilter = {
  name: CORS,
  typed_config: packAny('envoy.extensions.filters.http.cors.v3.Cors', {}),
}

/** The Gateway API's default for how long browsers may cache a preflight response. */
const CORS_MAX_AGE_SECONDS = 5

/**
 * Formats allowed methods or headers. A list that contains `*` becomes just `*`. Envoy then echoes the requested method
 * or headers, which works even for requests with credentials.
 */
const corsList = (items: readonly string[] | null): string => (items?.includes('*') ? '*' : (items ?? []).join(', '))

/**
 * Builds the matcher for an allowed origin, in the form that browsers send: in lower case and without the scheme's
 * default port.
 */
function originMatch(origin: string): Message<'envoy.type.matcher.v3.StringMatcher'> {
  const text = origin.toLowerCase().replace(/^(http:.*):80$|^(https:.*):443$/, '$1$2')
  if (!text.includes('*')) return { exact: text }
  return { safe_regex: { regex: text === '*' ? '.*' : text.split('*').map(literal).join('[^/:]+') } }
}

/** Returns the route's CORS policy. */
export function corsRouteFields(filters: readonly RouteTableFilters[]): Route {
  const cors = filters.findLast((each) => each.CORS)?.CORS
  if (!cors) return {}
  const policy = packAny('envoy.extensions.filters.http.cors.v3.CorsPolicy', {
    allow_origin_string_match: (cors.AllowOrigins ?? []).map(originMatch),
    allow_methods: corsList(cors.AllowMethods),
    allow_headers: corsList(cors.AllowHeaders),
    expose_headers: (cors.ExposeHeaders ?? []).join(', '),
    max_age: String(cors.MaxAgeSeconds || CORS_MAX_AGE_SECONDS),
    allow_credentials: cors.AllowCredentials,
    forward_not_matching_preflights: false,
  })
  return { typed_per_filter_config: { [CORS]: policy } }
}
