/**
 * Random Envoy extensions and escape-hatch overrides.
 */
import type { Choices } from './choices.ts'

const PAIRS = [{ Key: 'x-a', Value: 'b' }]
const MATCHERS = [
  { Exact: 'a', IgnoreCase: true },
  { Prefix: 'b' },
  { Suffix: 'c' },
  { Contains: 'd' },
  { SafeRegex: 'e+' },
]

const target = (c: Choices) => ({
  ...c.pick({ URI: '127.0.0.1:9191' }, { URI: 'localhost:9192' }, { Service: { Name: c.service() } }),
  Timeout: c.maybe('2s'),
})
const grpcService = (c: Choices) => ({ Target: target(c), ...c.fields({ Authority: 'a', InitialMetadata: PAIRS }) })
const retryPolicy = (c: Choices) =>
  c.fields({ NumRetries: 2, RetryBackOff: { BaseInterval: '1s', MaxInterval: c.maybe('5s') } })
const direction = (c: Choices) => c.pick('inbound', 'inbound', 'outbound')

function extAuthz(c: Choices): object {
  const HttpService = {
    Target: target(c),
    PathPrefix: c.maybe('/check'),
    AuthorizationRequest: c.fields({ AllowedHeaders: MATCHERS, HeadersToAdd: PAIRS }),
    AuthorizationResponse: c.fields({ AllowedUpstreamHeaders: MATCHERS, AllowedClientHeaders: MATCHERS }),
  }
  const options = c.fields({
    BootstrapMetadataLabelsKey: 'labels',
    ClearRouteCache: true,
    IncludePeerCertificate: true,
    MetadataContextNamespaces: ['a'],
    StatusOnError: 503,
    StatPrefix: 'authz',
    WithRequestBody: { MaxRequestBytes: 100 },
  })
  const Location = c.pick(
    'First',
    'BeforeLast',
    'BeforeFirstMatch',
    'AfterFirstMatch',
    'BeforeLastMatch',
    'AfterLastMatch',
  )
  const FilterName = `envoy.filters.${c.pick('http.rbac', 'http.router', 'network.rbac')}`
  return {
    ListenerType: direction(c),
    InsertOptions: c.maybe({ Location, FilterName }),
    Config: { ...c.pick({ HttpService }, { GrpcService: grpcService(c) }), ...options },
  }
}

function wasm(c: Choices): object {
  const HttpURI = { Service: { Name: c.service() }, URI: 'https://files.test/a.wasm', Timeout: c.maybe('2s') }
  const Remote = { HttpURI, SHA256: 'a'.repeat(64), RetryPolicy: c.maybe(retryPolicy(c)) }
  const VmConfig = {
    Code: c.pick({ Local: { Filename: '/a.wasm' } }, { Remote }),
    ...c.fields({
      VmID: 'vm',
      Configuration: 'a',
      EnvironmentVariables: { HostEnvKeys: ['A'], KeyValues: { B: 'b' } },
    }),
  }
  const CapabilityRestrictionConfiguration = { AllowedCapabilities: { proxy_log: {} } }
  const options = c.fields({ Name: 'a', RootID: 'b', Configuration: 'c', CapabilityRestrictionConfiguration })
  return { Protocol: c.pick('', 'http', 'tcp'), ListenerType: direction(c), PluginConfig: { VmConfig, ...options } }
}

function patch(c: Choices): object {
  const [ResourceType, Path, Value] = c.pick(
    ['cluster', '/respect_dns_ttl', true],
    ['cluster', '/outlier_detection/max_ejection_percent', 30],
    ['cluster-load-assignment', '/policy/overprovisioning_factor', 120],
    ['listener', '/per_connection_buffer_limit_bytes', c.pick(1024, 2048)],
    ['listener', c.pick('/stat_prefix', '/unknown'), 'a'],
    ['route', '/most_specific_header_mutations_wins', true],
  )
  const TrafficDirection = direction(c)
  const Services = TrafficDirection === 'outbound' ? c.maybe([{ Name: c.service() }]) : undefined
  const operation = c.oneIn(5) ? { Op: 'remove' } : { Op: 'add', Value }
  return { ResourceFilter: { ResourceType, TrafficDirection, Services }, Path, ...operation }
}

function otelAccessLogging(c: Choices): object {
  const options = c.fields({
    LogName: 'a',
    BufferFlushInterval: '2s',
    BufferSizeBytes: 100,
    FilterStateObjectsToLog: ['a'],
    RetryPolicy: retryPolicy(c),
    Body: 'a',
    Attributes: { a: 1, b: true, c: [1.5], d: { e: 'f' } },
    ResourceAttributes: { a: 'b' },
  })
  return { ListenerType: direction(c), Config: { GrpcService: grpcService(c), ...options } }
}

const ARGUMENTS: Readonly<Record<string, (c: Choices) => object>> = {
  lua: (c) => ({ Listener: direction(c), Script: `function envoy_on_request(${c.pick('a', 'b')}) end` }),
  'ext-authz': extAuthz,
  wasm,
  'property-override': (c) => ({ Patches: c.some(3, () => patch(c)) }),
  'otel-access-logging': otelAccessLogging,
  'http/localratelimit': (c) => ({
    MaxTokens: 9,
    FillInterval: 1,
    ...c.fields({ TokensPerFill: 2, FilterEnabled: 50, FilterEnforced: 50 }),
  }),
  'aws/lambda': (c) => ({
    ARN: 'arn:aws:lambda:us-east-1:111111111111:function:a',
    ...c.fields({ PayloadPassthrough: true, InvocationMode: 'asynchronous' }),
  }),
}

export const extensions = (c: Choices, ProxyType = 'connect-proxy', names = Object.keys(ARGUMENTS)): object[] =>
  c.some(3, () => {
    const name = c.pick(...names)
    return {
      Name: `builtin/${name}`,
      Required: c.oneIn(3),
      EnvoyVersion: c.maybe(`${c.pick('>=', '>', '<', '<=', '=', '!=', '~>')} 1.38.3`, 5),
      ConsulVersion: c.maybe(c.pick('>= 1.16.0', '< 1.0.0'), 10),
      Arguments: { ProxyType, ...ARGUMENTS[name]?.(c) },
    }
  })

const typed = (type: string, fields: object) => ({ '@type': `type.googleapis.com/envoy.${type}`, ...fields })
const MANAGER = 'extensions.filters.network.http_connection_manager.v3.HttpConnectionManager'

/** Now and then the JSON has a field that Envoy does not know. */
const override = (c: Choices, type: string, fields: object): string =>
  JSON.stringify(typed(type, { ...fields, unknown: c.maybe(1, 10) }))

export function listenerJson(c: Choices, port: number): string {
  const routes = [{ match: { prefix: '/' }, route: { cluster: 'local_app' } }]
  const filters = [
    { name: 'envoy.filters.http.router', typed_config: typed('extensions.filters.http.router.v3.Router', {}) },
  ]
  const manager = typed(MANAGER, {
    stat_prefix: 'own',
    ...(c.oneIn(8)
      ? { rds: { route_config_name: 'own' } }
      : { route_config: { virtual_hosts: [{ name: 'own', domains: ['*'], routes }] } }),
    http_filters: filters,
    upgrade_configs: c.maybe([{ upgrade_type: 'websocket', filters: c.maybe(filters) }]),
  })
  const tcpProxy = typed('extensions.filters.network.tcp_proxy.v3.TcpProxy', {
    stat_prefix: 'own',
    cluster: 'local_app',
  })
  const chain = () => ({
    filters: [
      c.pick(
        { name: 'envoy.filters.network.http_connection_manager', typed_config: manager },
        { name: 'envoy.filters.network.tcp_proxy', typed_config: tcpProxy },
      ),
    ],
  })
  return override(c, 'config.listener.v3.Listener', {
    name: c.pick(undefined, `own:${port}`, `own:${port}`, `public_listener:10.1.0.1:${port}`),
    address: { socket_address: { address: '127.0.0.1', port_value: port, protocol: c.maybe('UDP', 12) } },
    filter_chains: c.oneIn(8) ? [] : [chain()],
    ...c.fields({ default_filter_chain: chain(), traffic_direction: 'INBOUND', filter_chain_matcher: c.maybe({}) }, 3),
  })
}

export function clusterJson(c: Choices, name: string): string {
  const eds = { type: 'EDS', eds_cluster_config: { eds_config: { ads: {} }, service_name: c.maybe('own-endpoints') } }
  return override(c, 'config.cluster.v3.Cluster', {
    name: c.pick(name, name, name, undefined),
    connect_timeout: '7s',
    transport_socket: c.maybe({ name: 'own' }, 4),
    ...c.pick(eds, { type: 'STATIC' }),
  })
}

export const tracingJson = (c: Choices): string => override(c, `${MANAGER}.Tracing`, { random_sampling: { value: 5 } })
