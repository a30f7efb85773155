/**
 * Decides whether open connections may stay on an earlier version of a filter chain. Only the differences that are
 * listed here are harmless. Any other might be a new restriction, such as an extension, and drains the chain.
 */

import { isDeepStrictEqual } from 'node:util'
import { IDENTITY_HEADERS } from '#codec'
import { withOwnAllowedHeaders } from '../extensions/ext-authz.ts'
import { withVmRestriction } from '../extensions/wasm.ts'
import { packAny, typeUrlOf } from '../messages.ts'
import { PLAINTEXT_STAT_PREFIX } from '../plaintext.ts'
import {
  DISCOVERED_ISSUER_FILTERS,
  ISSUER_FILTER_NAME,
  ISSUER_STAT_PREFIX,
} from '../resources/authorization/issuer-rbac.ts'
import {
  DISCOVERED_JWT_PREFIX,
  TOKEN_KEEPER_PREFIX,
  withSourcedClaims,
} from '../resources/authorization/token-checks.ts'
import { ACCESS_FILTER_NAMES } from '../resources/gateways/ingress-access.ts'
import { HTTP2_WINDOWS } from '../resources/hops.ts'
import { PERMISSIVE_STAT_PREFIX } from '../resources/inbound/inbound.ts'
import { RATE_LIMIT_FILTER_NAME } from '../resources/inbound/rate-limits.ts'
import { STATUS_FILTER_NAME } from '../resources/inbound/status-filters.ts'
import type { Filter, FilterChain } from '../resources/kinds.ts'
import { connectionManagerOf, type HttpConnectionManagerConfig, isHttpChain } from '../resources/listener-settings.ts'
import { commonTlsContextOf, withCommonTlsFields } from '../resources/tls/tls.ts'
import { configTypeOf } from './filter-discovery.ts'
import { RECONNECT_FILTER_PREFIX, reconnectFiltersOf } from './graceful-reconnect.ts'

/** The circumstances of a change. */
export interface ChangeScope {
  /** Whether the listener's clients are an application or external clients, to which no intention applies. */
  readonly isOutbound: boolean
  /** Whether connections from before the issuer checks may stay. */
  readonly keepsUnchecked: boolean
  /** Whether the earlier version's route table stays in use under its name, even if the current one has another. */
  readonly inheritsRoutes: boolean
}

const TCP_PROXY = typeUrlOf('envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy')
const CONNECTION_LIMIT = 'envoy.filters.network.connection_limit'
const SET_FILTER_STATE = 'envoy.filters.network.set_filter_state'
const NETWORK_RBAC = 'envoy.filters.network.rbac'
const ROUTER = 'envoy.filters.http.router'
const httpFilterNames = (...names: string[]) => names.map((name) => `envoy.filters.http.${name}`)
const OPTIONAL_HTTP_FILTERS = httpFilterNames('cors', 'header_to_metadata', 'grpc_http1_bridge')
const ROUTING_HTTP_FILTERS = httpFilterNames('cors', 'router', 'grpc_stats', 'grpc_http1_bridge')

/** Whether a chain checks the issuer of its callers' certificates in a filter. */
const checksIssuer = ({ filters = [] }: FilterChain): boolean =>
  filters
    .flatMap((each) => [each, ...(connectionManagerOf(each)?.http_filters ?? [])])
    .some(({ name }) => name === ISSUER_FILTER_NAME)

const discoversIssuers = ({ filters = [] }: FilterChain): boolean =>
  filters.some(({ name }) => name === DISCOVERED_ISSUER_FILTERS.rbac)

const ISSUER_RULE: Filter = {
  name: NETWORK_RBAC,
  typed_config: packAny('envoy.extensions.filters.network.rbac.v3.RBAC', { stat_prefix: ISSUER_STAT_PREFIX }),
}

/** The inline L4 issuer rule and the one in ECDS admit the same callers. */
const withEitherIssuerRule = (chain: FilterChain): FilterChain => ({
  ...chain,
  filters: (chain.filters ?? []).map((filter) => {
    if (filter.name === DISCOVERED_ISSUER_FILTERS.state) return { ...filter, name: ISSUER_FILTER_NAME }
    return filter.name === DISCOVERED_ISSUER_FILTERS.rbac || isIssuerRule(filter) ? ISSUER_RULE : filter
  }),
})

const isIssuerRule = (filter: Filter): boolean =>
  filter.name === NETWORK_RBAC && settingsOf(filter)['stat_prefix'] === ISSUER_STAT_PREFIX

/** Whether the connections of `earlier` may stay open, now that new connections get `current`. */
export const isHarmlessChange = (earlier: FilterChain, current: FilterChain, scope: ChangeScope): boolean =>
  [earlier, current].some(discoversIssuers)
    ? hasSameEssence(withEitherIssuerRule(earlier), withEitherIssuerRule(current), scope)
    : hasSameEssence(earlier, current, scope)

function hasSameEssence(earlier: FilterChain, current: FilterChain, scope: ChangeScope): boolean {
  // A restriction on requests must reach open HTTP connections, so their clients must reconnect.
  const reconnects = !isHttpChain(earlier) || reconnectFiltersOf(earlier).length > 0
  const ignoresIssuer = scope.keepsUnchecked && reconnects && !checksIssuer(earlier)
  const ignored = new Set([
    ...[CONNECTION_LIMIT, ...OPTIONAL_HTTP_FILTERS],
    // A hook may be running during the upgrade from 0.6.0, and the kubelet reuses no connection.
    STATUS_FILTER_NAME,
    ...(reconnects ? [RATE_LIMIT_FILTER_NAME] : []),
    // A gateway's protected routes refuse the connections that lack these filters.
    ...(reconnects ? ACCESS_FILTER_NAMES : []),
    ...(ignoresIssuer ? [ISSUER_FILTER_NAME] : []),
  ])
  const matters = ({ name = '' }: Filter) =>
    !ignored.has(name) &&
    !name.startsWith(RECONNECT_FILTER_PREFIX) &&
    !name.startsWith(TOKEN_KEEPER_PREFIX) &&
    !(reconnects && name.startsWith(DISCOVERED_JWT_PREFIX))
  // An outbound TCP connection was routed when it was opened. That also holds if its port gets an HTTPRoute.
  const isRouted = scope.isOutbound && !isHttpChain(earlier)
  // A plaintext connection stays as it was admitted, parsed or not, for as long as its port is open.
  const isPlaintext = admitsPlaintext(earlier) && admitsPlaintext(current)
  const essenceOf = ({ name: _, filters = [], transport_socket: socket, ...rest }: FilterChain) => ({
    ...rest,
    socket: socketEssence(socket, scope.isOutbound, ignoresIssuer),
    filters: filters
      .filter((each) => matters(each) && !(ignoresIssuer && isIssuerRule(each)))
      .filter((each) => !(isPlaintext && (each === filters.at(-1) || each.name === SET_FILTER_STATE)))
      .map((each) => (isRouted && onlyRoutes(each) ? 'routed' : filterEssence(each, matters, scope))),
  })
  return isDeepStrictEqual(essenceOf(earlier), essenceOf(withEarlierTrustDomains(current, earlier)))
}

const validationOf = (chain: FilterChain) => commonTlsContextOf(chain.transport_socket)?.combined_validation_context
const sansOf = (chain: FilterChain) =>
  validationOf(chain)?.default_validation_context?.match_typed_subject_alt_names ?? []

/** Undoes the addition of a trust domain to a chain that admits all of its services, since that restricts nobody. */
function withEarlierTrustDomains(current: FilterChain, earlier: FilterChain): FilterChain {
  const [before, now, validation] = [sansOf(earlier), sansOf(current), validationOf(current)]
  const isAddition =
    before.length > 0 && before.length < now.length && isDeepStrictEqual(before, now.slice(0, before.length))
  if (!current.transport_socket || !isAddition || !now.every(({ matcher }) => matcher?.prefix)) return current
  const default_validation_context = {
    ...validation?.default_validation_context,
    match_typed_subject_alt_names: before,
  }
  const combined_validation_context = { ...validation, default_validation_context }
  return {
    ...current,
    transport_socket: withCommonTlsFields(current.transport_socket, { combined_validation_context }),
  }
}

/** Returns a filter's settings, also from within a TypedStruct. */
const settingsOf = ({ typed_config: config }: Filter): Readonly<Record<string, unknown>> =>
  Object(config?.['type_url'] ? config['value'] : config)

const admitsPlaintext = ({ filters = [] }: FilterChain): boolean =>
  [PERMISSIVE_STAT_PREFIX, PLAINTEXT_STAT_PREFIX].includes(String(filters.at(-1)?.typed_config?.['stat_prefix']))

const onlyRoutes = (filter: Filter): boolean =>
  connectionManagerOf(filter)?.http_filters?.every(
    ({ name = '' }) => ROUTING_HTTP_FILTERS.includes(name) || name.startsWith(RECONNECT_FILTER_PREFIX),
  ) ?? configTypeOf(filter.typed_config) === TCP_PROXY

function filterEssence(filter: Filter, matters: (filter: Filter) => boolean, scope: ChangeScope): object {
  const manager = connectionManagerOf(filter)
  if (!manager && configTypeOf(filter.typed_config) !== TCP_PROXY) return withoutDeprecatedFields(filter)
  const ignored = {
    access_log: null,
    access_log_options: null,
    tracing: null,
    max_request_headers_kb: null,
    stat_prefix: null,
    // An upgrade from 0.6.0 can change these, and access logs and tracing change the first.
    generate_request_id: null,
    proxy_100_continue: null,
    server_header_transformation: null,
    local_reply_config: null,
    http_protocol_options: { ...manager?.http_protocol_options, header_key_format: null, allow_custom_methods: null },
  }
  const table = scope.inheritsRoutes && manager?.rds && { rds: true }
  const http2_protocol_options = {
    ...manager?.http2_protocol_options,
    ...HTTP2_WINDOWS,
    connection_keepalive: null,
    max_header_field_size_kb: null,
    allow_connect: null,
  }
  return {
    ...settingsOf(filter),
    ...ignored,
    ...(manager && identityEssence(manager)),
    ...table,
    http2_protocol_options,
    http_filters: manager?.http_filters?.filter(matters).map(httpFilterEssence),
  }
}

/** Release 0.6.0 kept the identity headers that a caller wrote. Its chains' clients are asked to reconnect. */
const identityEssence = ({ forward_client_cert_details: xfcc, route_config: routes }: HttpConnectionManagerConfig) => ({
  forward_client_cert_details: xfcc === 'APPEND_FORWARD' ? 'SANITIZE_SET' : xfcc,
  route_config: routes && {
    ...routes,
    request_headers_to_remove: (routes.request_headers_to_remove ?? []).filter(
      (name) => !IDENTITY_HEADERS.includes(name),
    ),
  },
})

const httpFilterEssence = (filter: Filter): object =>
  filter.name === ROUTER
    ? { ...filter, typed_config: { ...settingsOf(filter), suppress_envoy_headers: null } }
    : withoutDeprecatedFields(filter)

/** Release 0.6.0 had JWT claims, Wasm's capabilities and the headers of `ext_authz` in deprecated fields. */
function withoutDeprecatedFields(filter: Filter): object {
  const type = configTypeOf(filter.typed_config)
  if (type.endsWith('.http.rbac.v3.RBAC')) return withSourcedClaims(filter)
  if (!type.endsWith('.wasm.v3.Wasm')) return withOwnAllowedHeaders(filter)
  const settings = settingsOf(filter)
  return {
    ...filter,
    typed_config: { ...settings, '@type': type, config: withVmRestriction(Object(settings['config'])) },
  }
}

function socketEssence(socket: FilterChain['transport_socket'], isOutbound: boolean, ignoresIssuer: boolean) {
  if (!socket) return undefined
  const { combined_validation_context: validation, tls_params } = commonTlsContextOf(socket) ?? {}
  return withCommonTlsFields(socket, {
    // The fallback after a NACK omits the hybrid key exchange.
    tls_params: { ...tls_params, ecdh_curves: [] },
    // A gateway's own certificates matter only during the handshake.
    ...(isOutbound && { tls_certificate_sds_secret_configs: [] }),
    ...(ignoresIssuer && { combined_validation_context: { ...validation, validation_context_sds_secret_config: {} } }),
  })
}
