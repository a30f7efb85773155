/**
 * Merges proxy-defaults and service-defaults into the central configuration of one service's proxy
 * (ConfigEntry.ResolveServiceConfig).
 *
 * service-defaults override proxy-defaults. For an upstream the precedence is: the service's override for that
 * upstream, the service's defaults for all upstreams, then the upstream's own protocol.
 */
import {
  type MsgpackValue,
  OpaqueUpstreamConfig,
  PeeredServiceName,
  type ProxyDefaults,
  ServiceConfigResponse,
  type ServiceDefaults,
  type UpstreamConfig,
} from '#codec'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { serviceProtocol, withoutInheritedProtocols } from './service-protocol.ts'
import { withUpstreamDefaults } from './upstream-defaults.ts'

type Config = Readonly<Record<string, MsgpackValue>>

/** A request for the defaults of a service and of its proxy's upstreams. */
export interface ServiceConfigQuery {
  readonly service: string
  /**
   * The proxy mode from the proxy's registration. If the mode is `transparent`, the response also includes the
   * configuration of implicit upstreams.
   */
  readonly mode: string
  /** The proxy's registered mesh gateway mode, which overrides the defaults. */
  readonly meshGatewayMode: string
  readonly upstreams: readonly PeeredServiceName[]
}

/** Returns the mode of a service's sidecars, unless their registration has one. */
export const defaultProxyMode = (source: ConfigEntrySource, service: string): string =>
  source.get('service-defaults', service)?.Mode || source.get('proxy-defaults', 'global')?.Mode || ''

/** Merges the config entries. The calling code fills in the response's query metadata. */
export function resolveServiceConfig(source: ConfigEntrySource, question: ServiceConfigQuery): ServiceConfigResponse {
  const everyone = source.get('proxy-defaults', 'global')
  const own = source.get('service-defaults', question.service)
  const proxyConfig = { ...everyone?.Config, ...ownConfig(own) }
  const extensions = [...(everyone?.EnvoyExtensions ?? []), ...(own?.EnvoyExtensions ?? [])]
  const base = ServiceConfigResponse.of({
    ProxyConfig: Object.keys(proxyConfig).length === 0 ? null : proxyConfig,
    Meta: own?.Meta ?? null,
    MeshGateway: { Mode: own?.MeshGateway.Mode || everyone?.MeshGateway.Mode || '' },
    Mode: defaultProxyMode(source, question.service),
    MutualTLSMode: own?.MutualTLSMode || everyone?.MutualTLSMode || '',
    EnvoyExtensions: extensions.length === 0 ? null : extensions,
    ...merged(everyone, own),
  })
  return { ...base, UpstreamConfigs: upstreamConfigs(source, question, base, own) }
}

/**
 * Merges the settings outside `ProxyConfig`. TransparentProxy is merged per field. Every other setting is taken as a
 * whole from either service-defaults or proxy-defaults.
 */
function merged(everyone: ProxyDefaults | undefined, own: ServiceDefaults | undefined): Partial<ServiceConfigResponse> {
  const tproxy = own?.TransparentProxy
  const base = everyone?.TransparentProxy
  const exposes = own !== undefined && (own.Expose.Checks || (own.Expose.Paths ?? []).length > 0)
  const expose = exposes ? own.Expose : everyone?.Expose
  return {
    TransparentProxy: {
      OutboundListenerPort: tproxy?.OutboundListenerPort || base?.OutboundListenerPort || 0,
      DialedDirectly: tproxy?.DialedDirectly || base?.DialedDirectly || false,
    },
    ...(expose === undefined ? {} : { Expose: expose }),
    ...(everyone === undefined ? {} : { AccessLogs: everyone.AccessLogs }),
    ...(own?.Destination ? { Destination: own.Destination } : {}),
    ...(own?.RateLimits ? { RateLimits: own.RateLimits } : {}),
  }
}

/** Converts service-defaults fields to the keys of a proxy's opaque `Config` map. */
function ownConfig(own: ServiceDefaults | undefined): Config {
  if (own === undefined) return {}
  return withoutEmptyValues({
    protocol: own.Protocol,
    max_inbound_connections: integer(own.MaxInboundConnections),
    local_connect_timeout_ms: integer(own.LocalConnectTimeoutMs),
    local_request_timeout_ms: integer(own.LocalRequestTimeoutMs),
    balance_inbound_connections: own.BalanceInboundConnections,
  })
}

/** Converts a config entry's integer field so that it is still encoded as an integer in the opaque `Config` map. */
const integer = (value: number | bigint | null | undefined) =>
  value === null || value === undefined ? null : BigInt(value)

/** Removes empty and zero values. */
function withoutEmptyValues(config: Config): Config {
  const empty = (value: MsgpackValue) => value === null || value === '' || value === 0n
  return Object.fromEntries(Object.entries(config).filter(([, value]) => !empty(value)))
}

/** The wildcard upstream, whose configuration applies to implicit upstreams. */
const ANY_UPSTREAM = '*'

function upstreamConfigs(
  source: ConfigEntrySource,
  question: ServiceConfigQuery,
  base: ServiceConfigResponse,
  own: ServiceDefaults | undefined,
): OpaqueUpstreamConfig[] | null {
  const overrides = (own?.UpstreamConfig?.Overrides ?? []).filter((override) => override !== null)
  const defaults = own?.UpstreamConfig?.Defaults ?? undefined
  const transparent = question.mode === 'transparent' || base.Mode === 'transparent'
  const named = new Map<string, PeeredServiceName>()
  const ask = (service: string, peer: string) => {
    named.set(JSON.stringify([service, peer]), PeeredServiceName.of({ ServiceName: { Name: service }, Peer: peer }))
  }
  for (const { ServiceName, Peer } of question.upstreams) ask(ServiceName.Name, Peer)
  if (transparent) for (const { Name, Peer } of overrides) ask(Name, Peer)
  const wildcard = defaults === undefined ? {} : upstreamConfig(defaults)
  const configs = [...named.values()].flatMap((upstream) => {
    const override = overrides.find(({ Name, Peer }) => Name === upstream.ServiceName.Name && Peer === upstream.Peer)
    const Config = oneUpstream(
      source,
      question,
      base,
      upstream,
      wildcard,
      override && withUpstreamDefaults(override, defaults),
    )
    return Object.keys(Config).length === 0 ? [] : [OpaqueUpstreamConfig.of({ Upstream: upstream, Config })]
  })
  if (transparent && Object.keys(wildcard).length > 0) {
    const Upstream = PeeredServiceName.of({ ServiceName: { Name: ANY_UPSTREAM } })
    configs.push(OpaqueUpstreamConfig.of({ Upstream, Config: wildcard }))
  }
  return configs.length === 0 ? null : configs
}

function oneUpstream(
  source: ConfigEntrySource,
  question: ServiceConfigQuery,
  base: ServiceConfigResponse,
  upstream: PeeredServiceName,
  wildcard: Config,
  override: UpstreamConfig | undefined,
): Config {
  // This value overrides the chain's protocol. Only the chain knows whether an inherited one gives way to a TCP target.
  const explicit = withoutInheritedProtocols(source)
  const protocol = upstream.Peer === '' ? serviceProtocol(explicit, upstream.ServiceName.Name) : ''
  const mode = question.meshGatewayMode || base.MeshGateway.Mode
  return {
    ...(protocol === '' || protocol === 'tcp' ? {} : { protocol }),
    ...(mode === '' ? {} : { mesh_gateway: { Mode: mode } }),
    ...wildcard,
    ...(override === undefined ? {} : upstreamConfig(override)),
  }
}

function upstreamConfig(upstream: UpstreamConfig): Config {
  const limits = upstream.Limits
  const health = upstream.PassiveHealthCheck
  return withoutEmptyValues({
    envoy_listener_json: upstream.EnvoyListenerJSON,
    envoy_cluster_json: upstream.EnvoyClusterJSON,
    protocol: upstream.Protocol,
    connect_timeout_ms: integer(upstream.ConnectTimeoutMs),
    balance_outbound_connections: upstream.BalanceOutboundConnections,
    mesh_gateway: upstream.MeshGateway.Mode === '' ? null : { Mode: upstream.MeshGateway.Mode },
    limits:
      limits === null
        ? null
        : withoutNulls({
            MaxConnections: integer(limits.MaxConnections),
            MaxPendingRequests: integer(limits.MaxPendingRequests),
            MaxConcurrentRequests: integer(limits.MaxConcurrentRequests),
          }),
    passive_health_check:
      health === null
        ? null
        : withoutNulls({
            Interval: integer(health.Interval),
            MaxFailures: integer(health.MaxFailures),
            EnforcingConsecutive5xx: integer(health.EnforcingConsecutive5xx),
            MaxEjectionPercent: integer(health.MaxEjectionPercent),
            BaseEjectionTime: integer(health.BaseEjectionTime),
          }),
  })
}

/** Removes null values, which are never sent inside an opaque map. */
function withoutNulls(config: Config): Config {
  return Object.fromEntries(Object.entries(config).filter(([, value]) => value !== null))
}
