/**
 * Checks the requests of an API gateway: JWTs, and then an external authorization service.
 *
 * A port with any check gets the same filters, all disabled. Each route enables and configures those that it needs, and
 * the JWT providers come by ECDS. No edit therefore changes the listener, or affects another route.
 */
import { escapeRegex } from '#base'
import type { JwtProvider, JwtRequirement } from '#codec'
import {
  AUTH_CONTROL_HEADERS,
  jwtProviderNames,
  largestClusterOf,
  type ResolvedUpstream,
  type RouteTableExternalAuth,
} from '#mesh'
import { type AnyMessage, type Message, packAny, typeUrlOf } from '../../messages.ts'
import { discoveredFilter } from '../../stability/filter-discovery.ts'
import {
  buildJwtProvider,
  failureOf,
  JWT_FILTER_NAME,
  jwtConditionsByProvider,
  lenientJwtRequirement,
} from '../authorization/json-web-tokens.ts'
import { NO_KEYS_MESSAGE, withProviderDefaults } from '../authorization/token-checks.ts'
import type { ExtensionConfig, Filter, HttpFilter, Route } from '../kinds.ts'
import { PATH_FILTERS } from './ingress-paths.ts'

type ExtAuthz = Message<'envoy.extensions.filters.http.ext_authz.v3.ExtAuthz'>

const MARK = 'hanse_access'
const VERIFY = 'hanse_access_jwt'
const CHALLENGE = 'hanse_access_challenge'
const CLAIMS = 'hanse_access_claims'
const STRIP = 'hanse_access_strip'
const ASK = 'hanse_access_external'
export const ACCESS_FILTER_NAMES = [
  MARK,
  VERIFY,
  CHALLENGE,
  CLAIMS,
  STRIP,
  ASK,
  ...PATH_FILTERS.map(({ name }) => name),
]

const JWT_TYPE = 'envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication'
const AUTH_TIMEOUT = '5s'

/**
 * Marks the connections that have the filters. Those from before the port's first check get the same routes, and must
 * not pass them unchecked.
 */
export const ACCESS_MARK_FILTER: Filter = {
  name: MARK,
  typed_config: packAny('envoy.extensions.filters.network.set_filter_state.v3.Config', {
    on_new_connection: [
      { object_key: MARK, factory_key: 'envoy.string', format_string: { text_format_source: { inline_string: 'on' } } },
    ],
  }),
}

/**
 * Responds with 401 unless each requirement has a verified token, which RBAC alone would answer with 403. It must change
 * no header, because Envoy would then select the route again.
 */
const CHALLENGE_SCRIPT = `function envoy_on_request(h)
  local verified = h:streamInfo():dynamicMetadata():get("${JWT_FILTER_NAME}") or {}
  for _, keys in ipairs(h:metadata():get("tokens")) do
    local found = false
    for _, key in ipairs(keys) do found = found or verified[key] ~= nil end
    if not found then
      for _, key in ipairs(keys) do
        local failure = verified[(key:gsub("^jwt_%a+_", "${failureOf('')}"))]
        if failure and failure.message == "${NO_KEYS_MESSAGE}" then
          h:streamInfo():dynamicMetadata():set("${CHALLENGE}", "lacks_keys", true)
          h:respond({[":status"] = "503"}, "the gateway cannot fetch the keys to verify this JWT")
        end
      end
      local challenge = h:headers():get("authorization") and 'Bearer error="invalid_token"' or "Bearer"
      h:respond({[":status"] = "401", ["www-authenticate"] = challenge}, "a valid JWT is required")
    end
  end
end`

export const ACCESS_HTTP_FILTERS: readonly HttpFilter[] = [
  ...PATH_FILTERS,
  discoveredFilter(VERIFY, packAny(JWT_TYPE, {}), [typeUrlOf(JWT_TYPE)]).filter,
  {
    name: CHALLENGE,
    typed_config: packAny('envoy.extensions.filters.http.lua.v3.Lua', {
      source_codes: { [CHALLENGE]: { inline_string: CHALLENGE_SCRIPT } },
    }),
  },
  { name: CLAIMS, typed_config: packAny('envoy.extensions.filters.http.rbac.v3.RBAC', {}) },
  { name: STRIP, typed_config: packAny('envoy.extensions.filters.http.header_mutation.v3.HeaderMutation', {}) },
  {
    name: ASK,
    typed_config: packAny('envoy.extensions.common.matching.v3.ExtensionWithMatcher', {
      extension_config: {
        name: ASK,
        typed_config: packAny('envoy.extensions.filters.http.composite.v3.Composite', {}),
      },
    }),
  },
].map((filter) => ({ ...filter, disabled: true }))

/** Matches the requests that a gateway refused because it has no keys for their token. */
export const LACKS_KEYS = { filter: CHALLENGE, path: [{ key: 'lacks_keys' }], value: { bool_match: true } }

/** A route with one provider verifies only that one's tokens, so that it never waits for another's key server. */
const requirementNameOf = ([name, ...others]: readonly string[]) => (others.length > 0 ? VERIFY : `provider:${name}`)

/** Returns the filter that verifies tokens. It rejects none, so that it need not change with a route's requirements. */
export function jwtVerifierConfig(providers: readonly JwtProvider[]): ExtensionConfig {
  const built = providers.map((each) => [
    each.Name,
    { ...withProviderDefaults(each.Name, buildJwtProvider(each)), forward: true },
  ])
  const names = providers.map(({ Name }) => Name)
  const sets = [...names.map((name) => [name]), ...(names.length > 1 ? [names] : [])]
  return {
    name: VERIFY,
    typed_config: packAny(JWT_TYPE, {
      providers: Object.fromEntries(built),
      requirement_map: Object.fromEntries(sets.map((set) => [requirementNameOf(set), lenientJwtRequirement(set)])),
    }),
  }
}

/** Whether a route of withChecks() is protected. */
export const isCheckedRoute = ({ match }: Route): boolean =>
  match?.filter_state?.some(({ key }) => key === MARK) === true

export interface RouteChecks {
  readonly tokens: readonly JwtRequirement[]
  readonly auth: RouteTableExternalAuth | undefined
}

/** Adds checks to a rule's Envoy routes. If a check cannot be made, the rule's requests get status 500. */
export function withChecks(
  unchecked: readonly Route[],
  { tokens, auth }: RouteChecks,
  providers: readonly JwtProvider[],
  upstreams: ReadonlyMap<string, ResolvedUpstream>,
): readonly Route[] {
  const names = jwtProviderNames(tokens).filter((name) => providers.some(({ Name }) => Name === name))
  const routes = withoutForgedClaims(unchecked, providers, names, auth)
  if (tokens.length === 0 && !auth) return routes
  const required = tokens.map((requirement) => jwtConditionsByProvider(requirement, providers))
  const upstream = upstreams.get(auth?.Upstream ?? '')
  const cluster = auth && !upstream?.IsDenied ? largestClusterOf(auth, auth, { upstreams }) : undefined
  if (required.some(({ length }) => length === 0) || (auth && !cluster))
    return routes.flatMap((each) => [failing(marked(each), 500), failing(each, 500)])
  const filters = {
    ...(tokens.length > 0 && tokenFilters(required, requirementNameOf(names))),
    ...(auth && cluster && authFilters(auth, cluster)),
  }
  // The first condition for a provider reads the metadata that only a verified token has.
  const keys = required.map((alternatives) => alternatives.map(([isVerified]) => isVerified?.path?.[0]?.key))
  return routes.flatMap((route) => [
    {
      ...marked(route),
      typed_per_filter_config: { ...route.typed_per_filter_config, ...filters },
      ...(tokens.length > 0 && {
        metadata: { filter_metadata: { ...route.metadata?.filter_metadata, [CHALLENGE]: { tokens: keys } } },
      }),
    },
    failing(route, 503),
  ])
}

/** Removes the claims headers that none of a rule's filters replaces, because its backend may also have a checked rule. */
function withoutForgedClaims(
  routes: readonly Route[],
  providers: readonly JwtProvider[],
  verified: readonly string[],
  auth: RouteChecks['auth'],
): readonly Route[] {
  const headersOf = (some: readonly JwtProvider[]) =>
    some.flatMap(({ Forwarding }) => Forwarding?.HeaderName.toLowerCase() || [])
  const replaced = [
    ...headersOf(providers.filter(({ Name }) => verified.length > 1 || Name === verified[0])),
    ...(auth?.ResponseHeaders ?? []).map((name) => name.toLowerCase()),
    ...CREDENTIALS,
  ]
  const forged = new Set(headersOf(providers).filter((name) => !replaced.includes(name)))
  if (forged.size === 0) return routes
  return routes.map((route) => ({
    ...route,
    request_headers_to_remove: [...(route.request_headers_to_remove ?? []), ...forged],
  }))
}

const marked = (route: Route): Route => ({
  ...route,
  match: { ...route.match, filter_state: [{ key: MARK, string_match: { exact: 'on' } }] },
})

const failing = ({ match }: Route, status: number): Route => ({ match, direct_response: { status } })

function tokenFilters(
  required: readonly ReturnType<typeof jwtConditionsByProvider>[],
  requirement_name: string,
): Record<string, AnyMessage> {
  const ids = required.map((alternatives) => ({
    or_ids: {
      ids: alternatives.map((all) => ({
        and_ids: { ids: all.map((metadata_matcher) => ({ sourced_metadata: { metadata_matcher } })) },
      })),
    },
  }))
  const claims = { permissions: [{ any: true }], principals: [{ and_ids: { ids } }] }
  return {
    [VERIFY]: packAny('envoy.extensions.filters.http.jwt_authn.v3.PerRouteConfig', { requirement_name }),
    [CHALLENGE]: packAny('envoy.extensions.filters.http.lua.v3.LuaPerRoute', { name: CHALLENGE }),
    [CLAIMS]: packAny('envoy.extensions.filters.http.rbac.v3.RBACPerRoute', {
      rbac: { rules: { policies: { claims } } },
    }),
  }
}

/** The authorization service needs the client's credentials, even if it replaces them. */
const CREDENTIALS = ['authorization', 'cookie']

function authFilters(auth: RouteTableExternalAuth, cluster: string): Record<string, AnyMessage> {
  // CGI and WSGI applications cannot distinguish underscores from dashes.
  const request_mutations = (auth.ResponseHeaders ?? [])
    .map((name) => name.toLowerCase())
    .filter((name) => !CREDENTIALS.includes(name))
    .map((name) => name.split(/[-_]/).map(escapeRegex).join('[-_]'))
    .map((regex) => ({ remove_on_match: { key_matcher: { safe_regex: { regex } } } }))
  const action = packAny('envoy.extensions.filters.http.composite.v3.ExecuteFilterAction', {
    typed_config: {
      name: 'envoy.filters.http.ext_authz',
      typed_config: packAny('envoy.extensions.filters.http.ext_authz.v3.ExtAuthz', extAuthz(auth, cluster)),
    },
  })
  return {
    [STRIP]: packAny('envoy.extensions.filters.http.header_mutation.v3.HeaderMutationPerRoute', {
      mutations: { request_mutations },
    }),
    [ASK]: packAny('envoy.extensions.common.matching.v3.ExtensionWithMatcherPerRoute', {
      xds_matcher: { on_no_match: { action: { name: ASK, typed_config: action } } },
    }),
  }
}

const named = (names: readonly string[]) => ({ patterns: names.map((exact) => ({ exact, ignore_case: true })) })

function extAuthz(auth: RouteTableExternalAuth, cluster: string): ExtAuthz {
  const { IsGrpc, PathPrefix, RequestHeaders, ResponseHeaders, MaxBodyBytes } = auth
  const common: ExtAuthz = {
    transport_api_version: 'V3',
    status_on_error: { code: 'ServiceUnavailable' },
    validate_mutations: true,
    ...(RequestHeaders?.length && { allowed_headers: named(RequestHeaders) }),
    ...(MaxBodyBytes > 0 && { with_request_body: { max_request_bytes: MaxBodyBytes, pack_as_bytes: IsGrpc } }),
  }
  if (IsGrpc) {
    const envoy_grpc = { cluster_name: cluster, authority: 'ext-authz' }
    return { ...common, grpc_service: { envoy_grpc, timeout: AUTH_TIMEOUT } }
  }
  return {
    ...common,
    // A stored rule may list a header that a write no longer can.
    decoder_header_mutation_rules: { disallow_expression: { regex: AUTH_CONTROL_HEADERS.join('|') } },
    http_service: {
      server_uri: { uri: 'http://ext-authz', cluster, timeout: AUTH_TIMEOUT },
      path_prefix: PathPrefix,
      authorization_response: {
        ...(ResponseHeaders?.length && { allowed_upstream_headers: named(ResponseHeaders) }),
        // A service that has refreshed a session must be able to store it.
        allowed_client_headers_on_success: named(['set-cookie']),
      },
    },
  }
}
