/**
 * Builds every HTTP connection manager (L7) and TCP proxy (L4) that Hanse generates, tagged with its hop.
 *
 * The order of the fields must not change: Envoy drains a filter chain whose bytes change.
 */
import type { WeightedCluster } from '#mesh'
import { type Message, packAny } from '../messages.ts'
import { HOPS, type Hop, hopTag } from './hops.ts'
import type { Filter, HttpFilter, RouteConfiguration } from './kinds.ts'
import { ADS_CONFIG_SOURCE, speaksHttp2 } from './values.ts'

type Manager = Message<'envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager'>

/** Options for an HTTP connection manager. */
export interface HttpConnectionManagerOptions {
  readonly statPrefix: string
  readonly protocol: string
  /** An inline route configuration, or its name for RDS. */
  readonly routes: RouteConfiguration | string
  /** HTTP filters to insert after the protocol-specific filters (such as those for gRPC) and before the router. */
  readonly filters?: readonly HttpFilter[]
  readonly more?: Manager
}

const ROUTER: HttpFilter = {
  name: 'envoy.filters.http.router',
  typed_config: packAny('envoy.extensions.filters.http.router.v3.Router', {}),
}
/** Adds per-method gRPC statistics, and a bridge for HTTP/1.1 clients without trailer support. */
const GRPC_FILTERS: readonly HttpFilter[] = [
  {
    name: 'envoy.filters.http.grpc_stats',
    typed_config: packAny('envoy.extensions.filters.http.grpc_stats.v3.FilterConfig', { stats_for_all_methods: true }),
  },
  {
    name: 'envoy.filters.http.grpc_http1_bridge',
    typed_config: packAny('envoy.extensions.filters.http.grpc_http1_bridge.v3.Config', {}),
  },
]

/** Builds the HTTP filter that runs a Lua script. */
export const luaFilter = (inline_string: string): HttpFilter => ({
  name: 'envoy.filters.http.lua',
  typed_config: packAny('envoy.extensions.filters.http.lua.v3.Lua', { default_source_code: { inline_string } }),
})

/** Builds an HTTP connection manager filter. */
export function httpConnectionManager(hop: Hop, options: HttpConnectionManagerOptions): Filter {
  const { statPrefix, protocol, routes, filters = [], more } = options
  const { codec_type, tracing, ...settings } = HOPS[hop].manager ?? {}
  return {
    name: 'envoy.filters.network.http_connection_manager',
    typed_config: packAny('envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager', {
      stat_prefix: statPrefix,
      ...(codec_type && { codec_type }),
      ...(typeof routes === 'string'
        ? { rds: { config_source: ADS_CONFIG_SOURCE, route_config_name: routes } }
        : { route_config: routes }),
      http_filters: [...(protocol === 'grpc' ? GRPC_FILTERS : []), ...filters, ROUTER],
      ...(tracing && { tracing }),
      ...(speaksHttp2(protocol) ? { http2_protocol_options: {} } : {}),
      ...settings,
      ...more,
      ...hopTag(hop, speaksHttp2(protocol) ? 'http2' : 'http'),
    }),
  }
}

/** A terminal filter that closes every connection. */
export const CLOSE_CONNECTION_FILTER: Filter = {
  name: 'envoy.filters.network.direct_response',
  typed_config: packAny('envoy.extensions.filters.network.direct_response.v3.Config', {}),
}

/** The destination of a TCP proxy. */
export type TcpDestination = Pick<
  Message<'envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy'>,
  'cluster' | 'weighted_clusters' | 'max_connect_attempts' | 'backoff_options' | 'hash_policy' | 'idle_timeout'
>

/** Returns the destination for clusters whose weights are in percent. */
export function weightedTcpDestination(splits: readonly WeightedCluster[]): TcpDestination {
  if (splits.length === 1) return { cluster: splits[0]!.Cluster }
  return {
    weighted_clusters: {
      clusters: splits.map(({ Weight, Cluster }) => ({ name: Cluster, weight: Math.round(Weight * 100) || 1 })),
    },
  }
}

/** Builds a TCP proxy filter. */
export const tcpProxyFilter = (hop: Hop, statPrefix: string, destination: TcpDestination): Filter => ({
  name: 'envoy.filters.network.tcp_proxy',
  typed_config: packAny('envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy', {
    stat_prefix: statPrefix,
    ...HOPS[hop].tcpProxy,
    ...destination,
    ...hopTag(hop, 'tcp'),
  }),
})

/** Builds a route configuration that sends all requests to one cluster. */
export const singleClusterRoutes = (
  name: string,
  host: string,
  cluster: string,
  more: Message<'envoy.config.route.v3.RouteAction'> = {},
): RouteConfiguration => ({
  name,
  virtual_hosts: [{ name: host, domains: ['*'], routes: [{ match: { prefix: '/' }, route: { cluster, ...more } }] }],
})
