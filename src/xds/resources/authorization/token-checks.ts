/**
 * Completes the JWT filter of sidecars and terminating gateways. Only Envoys with Hanse's bootstrap get these
 * changes, because they would drain the filter chains of an Envoy that Consul started.
 *
 * - The filter's configuration moves to ECDS, so that editing a provider drains nothing.
 * - RBAC shadow rules tell whether a token would have admitted a denied request, which then gets 401 instead of 403.
 * - A provider removes its tokens only for the callers whose intentions name it.
 * - Conditions on claims use `sourced_metadata` instead of RBAC's deprecated `metadata`.
 */
import { isDeepStrictEqual } from 'node:util'
import type { ProxyConfig } from '#mesh'
import { type AnyMessage, type Message, packAny } from '../../messages.ts'
import { configTypeOf, discoveredFilter } from '../../stability/filter-discovery.ts'
import { peerInName } from '../inbound/peer-chains.ts'
import type { ExtensionConfig, FilterChain, HttpFilter, ProxyResources } from '../kinds.ts'
import { type HttpConnectionManagerConfig, mapFilterChains, mapTerminalFilters } from '../listener-settings.ts'
import { commonTlsContextOf } from '../tls/tls.ts'
import { failureOf, JWT_FILTER_NAME, jwtMetadataMatcher } from './json-web-tokens.ts'
import { tokenKeepers } from './kept-tokens.ts'

const JWT_TYPE = 'envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication'
type Provider = Message<'envoy.extensions.filters.http.jwt_authn.v3.JwtProvider'>
type Rules = Message<'envoy.config.rbac.v3.RBAC'>
type Permission = Message<'envoy.config.rbac.v3.Permission'>
type Principal = Message<'envoy.config.rbac.v3.Principal'>
type Manager = AnyMessage & HttpConnectionManagerConfig

/** Starts the names of the filters that this file adds. */
export const DISCOVERED_JWT_PREFIX = 'jwt_authn:'
/** Starts the names of those that only give callers their tokens back. */
export const TOKEN_KEEPER_PREFIX = `${DISCOVERED_JWT_PREFIX}keep:`
/** Envoy's reason for rejecting a token for whose provider it has no keys. */
export const NO_KEYS_MESSAGE = 'Jwks remote fetch is failed'
const RBAC_FILTER = 'envoy.filters.http.rbac'
/** Envoy does not fetch keys when it sees an unknown key ID, so a rotation takes this long to reach it. */
const KEY_REFRESH = '60s'
const KEY_RETRY = '5s'
const BEARER_SPELLINGS = ['Bearer ', 'bearer ', 'BEARER ']

/** Makes a provider keep its keys while its key server fails, accept `bearer`, and by default forward the token. */
export function withProviderDefaults(name: string, provider: Provider): Provider {
  const { remote_jwks: remote, from_headers, from_params, from_cookies } = provider
  const isDefault = !from_headers && !from_params && !from_cookies
  const headers = isDefault ? [{ name: 'Authorization', value_prefix: 'Bearer ' }] : from_headers
  return {
    ...provider,
    ...(isDefault && { from_params: ['access_token'], forward: true }),
    ...(headers && {
      from_headers: headers.flatMap((header) =>
        header.value_prefix === 'Bearer '
          ? BEARER_SPELLINGS.map((value_prefix) => ({ ...header, value_prefix }))
          : header,
      ),
    }),
    // Keys that were fetched in the background never expire. `fast_listener` keeps the filter out of the init manager.
    ...(remote && {
      remote_jwks: {
        cache_duration: KEY_REFRESH,
        ...remote,
        async_fetch: { fast_listener: true, failed_refetch_duration: KEY_RETRY },
      },
    }),
    failed_status_in_metadata: failureOf(name),
  }
}

/** Replaces each RBAC permission and principal that reads the JWT filter's metadata. */
const mapClaims = <T>(holder: T, change: (matcher: object) => object): T =>
  JSON.parse(JSON.stringify(holder), (_, value) =>
    value?.metadata?.filter === JWT_FILTER_NAME ? change(value.metadata) : value,
  )

/** Moves an RBAC filter's conditions on claims out of the deprecated `metadata` field. */
export const withSourcedClaims = (filter: HttpFilter): HttpFilter =>
  mapClaims(filter, (metadata_matcher) => ({ sourced_metadata: { metadata_matcher } }))

/** Returns a condition on requests in the form that can be combined with conditions on callers. */
function asPrincipal({
  and_rules,
  or_rules,
  not_rule,
  any,
  header,
  url_path,
  sourced_metadata,
}: Permission): Principal {
  if (and_rules) return { and_ids: { ids: and_rules.rules?.map(asPrincipal) ?? [] } }
  if (or_rules) return { or_ids: { ids: or_rules.rules?.map(asPrincipal) ?? [] } }
  if (not_rule) return { not_id: asPrincipal(not_rule) }
  if (header) return { header }
  if (url_path) return { url_path }
  if (sourced_metadata) return { sourced_metadata }
  return any ? { any } : { not_id: { any: true } }
}

/**
 * Returns rules that allow a request if it has no valid token, Envoy has the keys, and every token together would
 * admit it. They are one policy, because each further one would repeat the list of providers.
 */
function shadowRules(rules: Rules, providers: readonly Provider[]): Rules {
  const known = providers
    .flatMap(({ header_in_metadata: header, payload_in_metadata: payload = '', failed_status_in_metadata = '' }) => [
      jwtMetadataMatcher(header ? [header, 'alg'] : [payload, 'iss'], { present_match: true }),
      jwtMetadataMatcher([failed_status_in_metadata, 'message'], { string_match: { exact: NO_KEYS_MESSAGE } }),
    ])
    .map((metadata) => ({ metadata }))
  const matched = Object.values(mapClaims(rules.policies ?? {}, () => ({ any: true }))).map(
    ({ permissions = [], principals: ids = [] }) => ({
      and_ids: { ids: [{ or_ids: { ids } }, asPrincipal({ or_rules: { rules: permissions } })] },
    }),
  )
  const denying = (principals: readonly Principal[]): Rules => ({
    action: 'DENY',
    policies: { challenge: { permissions: [{ any: true }], principals } },
  })
  if (rules.action === 'DENY') return denying([...known, ...matched])
  return matched.length === 0 ? rules : denying([...known, { not_id: { or_ids: { ids: matched } } }])
}

/** The filter that evaluates the shadow rules. The enforcing filter would record their result only after its response. */
export const challengeFilter = (shadow_rules?: Rules): HttpFilter => ({
  name: `${DISCOVERED_JWT_PREFIX}challenge`,
  typed_config: packAny('envoy.extensions.filters.http.rbac.v3.RBAC', shadow_rules ? { shadow_rules } : {}),
})

const rbacResult = (key: string, exact: string, match_if_key_not_found: boolean) => ({
  metadata_filter: {
    matcher: { filter: RBAC_FILTER, path: [{ key }], value: { string_match: { exact } } },
    match_if_key_not_found,
  },
})
/** The enforcing filter comes next, so a response without its result is its denial. */
const NEEDS_TOKEN = [
  rbacResult('shadow_engine_result', 'allowed', false),
  rbacResult('enforced_engine_result', 'denied', true),
]
const HAS_TOKEN = { header_filter: { header: { name: 'authorization', present_match: true } } }

/** The challenges of RFC 6750, section 3. Envoy derives gRPC's UNAUTHENTICATED from the status. */
function withChallenges({ local_reply_config: replies }: Manager): Manager['local_reply_config'] {
  const mappers = replies?.mappers ?? []
  // Envoy applies only the first mapper that matches.
  const server = mappers.at(-1)?.headers_to_add?.filter(({ header }) => header?.key === 'server') ?? []
  const challenge = (value: string, ...more: (typeof HAS_TOKEN)[]) => ({
    filter: { and_filter: { filters: [...NEEDS_TOKEN, ...more] } },
    status_code: 401,
    body: { inline_string: 'a valid JWT is required' },
    headers_to_add: [{ header: { key: 'www-authenticate', value } }, ...server],
  })
  return {
    ...replies,
    mappers: [challenge('Bearer error="invalid_token"', HAS_TOKEN), challenge('Bearer'), ...mappers],
  }
}

/** Names a chain's filters after its service and its destination, which no edit of an intention or a provider changes. */
function filterNameOf(chain: FilterChain, { rds, route_config }: Manager): string {
  const leaf = commonTlsContextOf(chain.transport_socket)?.tls_certificate_sds_secret_configs?.[0]?.name
  const destination = rds?.route_config_name ?? route_config?.virtual_hosts?.[0]?.routes?.at(-1)?.route?.cluster
  return `${leaf}:${destination}${peerInName(chain.name)?.suffix ?? ''}`
}

/** The pipeline's stage. It skips escape hatches, whose RBAC filter has another name. */
export function withTokenChecks({ Kind }: ProxyConfig, resources: ProxyResources): ProxyResources {
  if (Kind !== 'connect-proxy' && Kind !== 'terminating-gateway') return resources
  const configs = new Map<string, ExtensionConfig>()
  let hasChecks = false
  const discovered = (name: string, typed_config: AnyMessage, inlineName = name): HttpFilter => {
    const { filter, resource } = discoveredFilter(name, typed_config)
    if (!isDeepStrictEqual(configs.get(name) ?? resource, resource)) return { name: inlineName, typed_config }
    configs.set(name, resource)
    // Without its resource, the filter would fail every request. This default does nothing instead.
    const default_config = { '@type': configTypeOf(typed_config) }
    return { ...filter, config_discovery: { ...filter.config_discovery, default_config } }
  }
  const complete = (chain: FilterChain, manager: Manager): AnyMessage => {
    const filters = manager.http_filters ?? []
    const [jwt, rbac] = [JWT_FILTER_NAME, RBAC_FILTER].map((wanted) => filters.find(({ name }) => name === wanted))
    if (!jwt?.typed_config || !rbac?.typed_config || filters.some(({ name }) => name === 'connect_authz'))
      return manager
    hasChecks = true
    const own = jwt.typed_config as Message<typeof JWT_TYPE>
    const providers = Object.fromEntries(
      Object.entries(own.providers ?? {}).map(([name, provider]) => [name, withProviderDefaults(name, provider)]),
    )
    const rules = rbac.typed_config['rules'] as Rules
    const shadow_rules = shadowRules(rules, Object.values(providers))
    const typed_config = { ...jwt.typed_config, providers }
    // After Envoy has rejected an ECDS resource for a missing file, it acknowledges a retry without applying it.
    const readsFile = Object.values(providers).some(({ local_jwks }) => local_jwks?.filename)
    const name = filterNameOf(chain, manager)
    const verifier = readsFile
      ? { ...jwt, typed_config }
      : discovered(DISCOVERED_JWT_PREFIX + name, typed_config, JWT_FILTER_NAME)
    const { before, after } = tokenKeepers(rules, Object.values(providers))
    const keepers = (byRole: typeof before) =>
      Object.entries(byRole).map(([role, config]) => discovered(`${TOKEN_KEEPER_PREFIX}${role}:${name}`, config))
    const replaced = new Map([
      [jwt, [...keepers(before), verifier, ...keepers(after)]],
      [rbac, [challengeFilter(shadow_rules), rbac].map(withSourcedClaims)],
    ])
    const http_filters = filters.flatMap((each) => replaced.get(each) ?? each)
    return { ...manager, http_filters, local_reply_config: withChallenges(manager) }
  }
  const listeners = resources.listeners.map((listener) =>
    mapFilterChains(listener, (chain) =>
      chain.filters ? mapTerminalFilters(chain, (manager) => complete(chain, manager)) : chain,
    ),
  )
  if (!hasChecks) return resources
  return { ...resources, listeners, extensionConfigs: [...(resources.extensionConfigs ?? []), ...configs.values()] }
}
