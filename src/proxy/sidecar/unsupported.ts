/**
 * Lists the settings in a proxy config that the built-in sidecar does not support. They are reported in the sidecar's
 * log and by `hanse connect proxy -check`, because users would assume that a silently ignored setting is in effect.
 */
import type { HeaderModifiers, ServiceRoute } from '#codec'
import {
  type BuiltInSidecarConfig,
  findBuiltInClosures,
  findRequiredExtension,
  KNOWN_RETRY_CONDITIONS,
  type ResolvedUpstream,
} from '#mesh'
import { isModifiableHeader } from './headers.ts'

/**
 * The keys of the opaque `Config` map that the sidecar supports. Their values reach the sidecar in typed fields of the
 * proxy config.
 */
const SUPPORTED: ReadonlySet<string> = new Set([
  'bind_address',
  'bind_port',
  'local_connect_timeout_ms',
  'local_request_timeout_ms',
  'local_source_address',
  'max_inbound_connections',
  'protocol',
])
/** The supported opaque `Config` keys of upstreams. */
const SUPPORTED_FOR_UPSTREAMS: ReadonlySet<string> = new Set([
  'connect_timeout_ms',
  'limits',
  'mesh_gateway',
  'protocol',
])
/** The values of TLSMaxVersion that have no effect, because the sidecar always offers TLS 1.3. */
const OLD_TLS: ReadonlySet<string> = new Set(['TLSv1_0', 'TLSv1_1', 'TLSv1_2'])
/** The load balancing policies that count as supported. The sidecar always picks endpoints at random, by weight. */
const POLICIES: ReadonlySet<string> = new Set(['', 'random', 'round_robin'])
/** Matches the start of an Envoy format variable in a header value. */
const ENVOY_VARIABLE = /%[A-Z][A-Z_0-9]+[(%]/

/** Closes the traffic that a required extension targets. */
export function withoutGuardedTraffic(proxyConfig: BuiltInSidecarConfig): BuiltInSidecarConfig {
  const { Extensions, Public } = proxyConfig
  return {
    ...proxyConfig,
    ...(findRequiredExtension(Extensions, 'inbound') && { Public: { ...Public, Rules: [], DefaultAllow: false } }),
    ...(findRequiredExtension(Extensions, 'outbound') && { Upstreams: [], Clusters: [] }),
  }
}

/** Returns the distinct settings that have no effect on the built-in sidecar. */
export function unsupportedSettings(proxyConfig: BuiltInSidecarConfig): readonly string[] {
  const { Unsupported, Config, Upstreams, TLS, Transparent, Public, AccessLogs, Extensions } = proxyConfig
  return [
    ...Unsupported,
    ...(AccessLogs.Enabled ? ['AccessLogs'] : []),
    ...(Extensions.length > 0 ? ['EnvoyExtensions'] : []),
    ...findBuiltInClosures(Extensions),
    ...(Public.RateLimits.length > 0 ? ['RateLimits'] : []),
    ...([TLS.Incoming, TLS.Outgoing].some(({ MaxVersion }) => OLD_TLS.has(MaxVersion)) ? ['TLSMaxVersion'] : []),
    ...(Transparent.Port === 0 ? [] : ['Mode transparent']),
    ...(Public.Permissive ? ['MutualTLSMode permissive'] : []),
    ...Object.keys(Config).filter((key) => !SUPPORTED.has(key)),
    ...Upstreams.flatMap((upstream) =>
      [...new Set(unsupportedOfUpstream(upstream))].map((setting) => `upstream "${upstream.ID}": ${setting}`),
    ),
  ]
}

function unsupportedOfUpstream({ Chain, Config, Limits, Protocol }: ResolvedUpstream): string[] {
  const nodes = Object.values(Chain.Nodes ?? {}).filter((node) => node !== null)
  const policies = nodes.map(({ LoadBalancer }) => LoadBalancer?.Policy ?? '')
  const routes = nodes.flatMap(({ Routes }) => (Routes ?? []).flatMap((route) => route?.Definition ?? []))
  const splits = nodes.flatMap(({ Splits }) => (Splits ?? []).flatMap((split) => split?.Definition ?? []))
  const changes = [...routes.map(({ Destination }) => Destination), ...splits]
  return [
    ...Object.keys(Config).filter((key) => !SUPPORTED_FOR_UPSTREAMS.has(key)),
    ...(Limits.MaxPendingRequests > 0 ? ['MaxPendingRequests'] : []),
    ...((Chain.EnvoyExtensions ?? []).length > 0 ? ['EnvoyExtensions'] : []),
    ...policies.filter((policy) => !POLICIES.has(policy)).map((policy) => `load balancing by ${policy}`),
    ...(nodes.some(({ LoadBalancer }) => LoadBalancer?.SlowStart) ? ['SlowStart'] : []),
    ...routes.flatMap((route) => unsupportedOfRoute(route, Protocol)),
    ...changes.flatMap((each) => [each?.RequestHeaders, each?.ResponseHeaders].flatMap(unsupportedOfHeaders)),
  ]
}

function unsupportedOfRoute({ Destination }: ServiceRoute, protocol: string): string[] {
  if (!Destination) return []
  const { IdleTimeout, RetryOn, RetryOnStatusCodes } = Destination
  const conditions = RetryOn ?? []
  const isRetried = conditions.some((condition) => condition !== 'connect-failure') || RetryOnStatusCodes?.length
  return [
    ...(Number(IdleTimeout) > 0 ? ['IdleTimeout of a route'] : []),
    ...conditions.filter((each) => !KNOWN_RETRY_CONDITIONS.has(each)).map((each) => `RetryOn "${each}"`),
    ...(isRetried ? [protocol === 'http' ? 'retries of requests that have a body' : 'retries of HTTP/2 requests'] : []),
  ]
}

function unsupportedOfHeaders(changes: HeaderModifiers | null | undefined): string[] {
  const values = [...Object.entries(changes?.Add ?? {}), ...Object.entries(changes?.Set ?? {})]
  const names = [...values, ...(changes?.Remove ?? []).map((name): [string, string] => [name, ''])]
  return [
    ...names.filter(([name, value]) => !isModifiableHeader(name, value)).map(([name]) => `modifying header "${name}"`),
    ...values
      .filter(([, value]) => ENVOY_VARIABLE.test(value))
      .map(([name]) => `an Envoy variable in header "${name}"`),
  ]
}
