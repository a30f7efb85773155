/**
 * Renders the filters of the route model as fields of Envoy routes: headers, path rewrites, redirects and CORS.
 */
import { escapeRegex } from '#base'
import type { GatewayCors } from '#codec'
import { type AddedHeader, escapeUnsafeFormatVariables, type PathRewrite, type RouteRedirect } from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import type { HttpFilter, Route } from '../kinds.ts'

type Redirect = Message<'envoy.config.route.v3.RedirectAction'>

/** The fields for header changes, which are the same in a virtual host, a route and a weighted cluster. */
export const HEADER_FIELDS = {
  addToRequest: (headers: readonly AddedHeader[]) => ({ request_headers_to_add: headers.map(headerOption) }),
  removeFromRequest: (names: readonly string[]) => ({ request_headers_to_remove: names }),
  addToResponse: (headers: readonly AddedHeader[]) => ({ response_headers_to_add: headers.map(headerOption) }),
  removeFromResponse: (names: readonly string[]) => ({ response_headers_to_remove: names }),
}

const headerOption = ({ name, value, append }: AddedHeader): Message<'envoy.config.core.v3.HeaderValueOption'> => ({
  header: { key: name, value: escapeUnsafeFormatVariables(value) },
  append_action: append ? 'APPEND_IF_EXISTS_OR_ADD' : 'OVERWRITE_IF_EXISTS_OR_ADD',
})

/** Matches a whole path. Uses `\C` (any byte), because `.` would not match a path with malformed UTF-8. */
const WHOLE_PATH = '^\\C*$'

/** Returns the fields that rewrite the path of a forwarded or redirected request. */
export function pathRewriteFields(rewrite: PathRewrite): Pick<Redirect, 'prefix_rewrite' | 'regex_rewrite'> {
  if (rewrite.type === 'prefix') return { prefix_rewrite: rewrite.value }
  const regex = rewrite.type === 'directory' ? `^${escapeRegex(rewrite.prefix)}/?` : WHOLE_PATH
  return { regex_rewrite: { pattern: { regex }, substitution: rewrite.value.replaceAll('\\', '\\\\') } }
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
export function redirectRoutes(route: Route, { scheme, host, path, status, port, isDefaultPort }: RouteRedirect) {
  const redirect: Redirect = {
    ...(scheme && { scheme_redirect: scheme }),
    ...(host && { host_redirect: host }),
    ...(path && pathRewriteFields(path)),
    response_code: STATUS_CODES[status] ?? 'FOUND',
  }
  const plain: Route = { ...route, redirect }
  if (port === 0 || (isDefaultPort && host)) return [plain]
  const withPort: Route = { ...route, redirect: { ...redirect, port_redirect: port } }
  if (!isDefaultPort) return [withPort]
  return [{ ...withPort, match: { ...route.match, headers: [...(route.match?.headers ?? []), HOST_HAS_PORT] } }, plain]
}

const CORS = 'envoy.filters.http.cors'

/** Applies the CORS policies of routes. The filter does nothing on a route that has no CORS policy. */
export const CORS_FILTER: HttpFilter = {
  name: CORS,
  typed_config: packAny('envoy.extensions.filters.http.cors.v3.Cors', {}),
}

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
  return { safe_regex: { regex: text === '*' ? '.*' : text.split('*').map(escapeRegex).join('[^/:]+') } }
}

/** Returns the route's CORS policy. */
export function corsRouteFields(cors: GatewayCors): Route {
  const policy = packAny('envoy.extensions.filters.http.cors.v3.CorsPolicy', {
    allow_origin_string_match: (cors.AllowOrigins ?? []).map(originMatch),
    allow_methods: corsList(cors.AllowMethods),
    allow_headers: corsList(cors.AllowHeaders),
    expose_headers: (cors.ExposeHeaders ?? []).join(', '),
    max_age: String(cors.MaxAgeSeconds),
    allow_credentials: cors.AllowCredentials,
    forward_not_matching_preflights: false,
  })
  return { typed_per_filter_config: { [CORS]: policy } }
}
