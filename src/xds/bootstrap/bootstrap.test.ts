/**
 * Compares the Envoy bootstrap config with recordings, and tests invalid settings.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { createFileRegistry, fromBinary, fromJson, type JsonValue, toJson } from '@bufbuild/protobuf'
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'
import { ProxyDefaults } from '#codec'
import { DESCRIPTORS } from '../definitions/descriptors.ts'
import { withoutServerSettings } from '../testing/hop-fixture.ts'
import { type Bootstrap, type BootstrapOptions, buildBootstrap } from './bootstrap.ts'
import { withLessBacktracking } from './stats-tags.ts'

type Json = Readonly<Record<string, unknown>>

const VECTORS = join(import.meta.dirname, '../../../test/vectors')
const read = (path: string): Json => JSON.parse(readFileSync(join(VECTORS, path), 'utf8'))
const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, Buffer.from(DESCRIPTORS, 'base64')))
const schema = registry.getMessage('envoy.config.bootstrap.v3.Bootstrap')!

/** Consul's bootstrap keeps all statistics. */
const ALL_STATS = { envoy_short_stats: false }
const FRONT: BootstrapOptions = {
  proxyId: 'front-sidecar-proxy',
  service: 'front',
  datacenter: 'dc1',
  server: { at: { host: '127.0.0.1', port: 8502 }, token: '' },
  admin: { host: '127.0.0.1', port: 19_000 },
  prometheus: { path: '/metrics' },
  omitDeprecatedTags: false,
  config: {},
  accessLogs: ProxyDefaults.zero().AccessLogs,
  environment: {},
}

/** Removes the settings of the table of hops, where Consul leaves Envoy's defaults. */
const withoutHopSettings = (bootstrap: unknown): unknown =>
  JSON.parse(JSON.stringify(bootstrap), (key, value) => {
    if (key === 'clusters') return value.map(withoutServerSettings)
    if (!value?.stream_idle_timeout) return value
    return Object.fromEntries(Object.entries(value).filter(([name]) => !/_(timeout|kb|protocol_options)$/.test(name)))
  })

/** Normalizes a message by round-tripping it through the protobuf library. */
const plain = (message: unknown): Json =>
  toJson(schema, fromJson(schema, withoutHopSettings(message) as JsonValue, { registry }), {
    registry,
    useProtoFieldName: true,
  }) as Json

/**
 * Hanse's bootstrap without its intended differences from Consul's. Consul's sends the node in every message, has no
 * TCP keepalive to detect a dead server, backs off for up to 30 seconds before reconnecting, and reports no traffic.
 * It has the token in the xDS stream's metadata, where Hanse has a secret.
 */
function ours(options: BootstrapOptions): Json {
  const {
    dynamic_resources: dynamic,
    static_resources: fixed,
    bootstrap_extensions: extensions,
    node,
    ...rest
  } = buildBootstrap({
    ...options,
    server: { ...options.server, token: '' },
    config: { ...options.config, ...ALL_STATS, envoy_traffic_reports: false },
  })
  const [server, ...clusters] = fixed?.clusters ?? []
  const { upstream_connection_options: connection, ...plainServer } = server ?? {}
  assert.ok(connection?.tcp_keepalive)
  const { set_node_on_first_message_only: once, grpc_services: services = [], ...ads } = dynamic?.ads_config ?? {}
  assert.equal(once, true)
  const grpc_services = services.map(({ envoy_grpc, ...service }) => {
    const { retry_policy: again, ...grpc } = envoy_grpc ?? {}
    assert.equal(again?.retry_back_off?.max_interval, '3s')
    return { ...service, envoy_grpc: grpc, initial_metadata: [{ key: 'x-consul-token', value: options.server.token }] }
  })
  const ads_config = { ...ads, grpc_services }
  const static_resources = { ...fixed, clusters: [plainServer, ...clusters] }
  assert.equal(extensions?.[0]?.name, 'envoy.bootstrap.internal_listener')
  const {
    hanse_stable_listeners: stable,
    hanse_long_polls: longPolls,
    hanse_retries: retries,
    hanse_server_names: serverNames,
    ...metadata
  } = node?.metadata ?? {}
  assert.deepEqual([stable, longPolls, retries, serverNames], ['true', 'true', 'true', 'true'])
  const layers = rest.layered_runtime?.layers?.map(({ static_layer = {}, ...layer }) => ({
    ...layer,
    static_layer: Object.fromEntries(Object.entries(static_layer).filter(([key]) => !key.includes('_rst_'))),
  }))
  return plain({
    ...rest,
    layered_runtime: { layers },
    node: { ...node, metadata },
    static_resources,
    dynamic_resources: { ...dynamic, ads_config },
  })
}

const OPTIONS = 'envoy.extensions.upstreams.http.v3.HttpProtocolOptions'

/** A recording with its deprecated fields converted to their current form. */
function recorded(bootstrap: unknown): Json {
  const today = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(today)
    if (typeof value !== 'object' || value === null) return value
    if ('stats_tags' in value && Array.isArray(value.stats_tags))
      return { ...value, stats_tags: withLessBacktracking(value.stats_tags) }
    const said = Object.fromEntries(Object.entries(value).map(([key, each]) => [key, today(each)]))
    const { access_log_path: path, http2_protocol_options: http2, http_protocol_options: http, ...rest } = said
    if (path !== undefined) {
      const typed_config = {
        '@type': 'type.googleapis.com/envoy.extensions.access_loggers.file.v3.FileAccessLog',
        path,
      }
      return { ...rest, access_log: [{ name: 'envoy.access_loggers.file', typed_config }] }
    }
    if ('grpc_services' in said) return { ...said, grpc_services: [said['grpc_services']].flat() }
    if (!('name' in said) || !(http2 ?? http)) return said
    const explicit_http_config = http2 ? { http2_protocol_options: http2 } : { http_protocol_options: http }
    const options = { '@type': `type.googleapis.com/${OPTIONS}`, explicit_http_config }
    return { ...rest, typed_extension_protocol_options: { [OPTIONS]: options } }
  }
  return plain(today(bootstrap))
}

const { bootstraps } = read('envoy-bootstrap.json') as unknown as { bootstraps: Readonly<Record<string, Json>> }
const TOKEN = '00000000-0000-0000-0000-00000000aaaa'
const at = (port: number) => ({ host: '127.0.0.1', port })

for (const [name, options] of Object.entries({
  mesh1: { proxyId: 'gw-envoy', service: 'gw-envoy', admin: at(21_191), server: { at: at(21_502), token: TOKEN } },
  ing: {
    ...{ proxyId: 'ing', service: 'ing', admin: at(21_193), server: { at: at(21_502), token: TOKEN } },
    ready: at(21_888),
  },
  front: { datacenter: 'dc2', admin: at(22_195), server: { at: at(22_502), token: TOKEN } },
})) {
  test(`the bootstrap of ${name} matches the recording`, () => {
    assert.deepEqual(ours({ ...FRONT, ...options }), recorded(bootstraps[name]))
  })
}

interface Scenario {
  readonly inputs: readonly { readonly body: Json }[]
  readonly bootstrap: Json
}

for (const [name, options] of Object.entries<Partial<BootstrapOptions>>({
  'access-logs-default': {},
  'proxy-defaults-own-sinks': {},
  'proxy-defaults-prometheus': {},
  'proxy-defaults-prometheus-merged': { prometheus: { backendPort: 20_100, path: '/metrics' } },
  'proxy-defaults-telemetry-collector': {},
  'proxy-defaults-tracing': {},
})) {
  test(`the bootstrap matches the recorded scenario: ${name}`, () => {
    const { inputs, bootstrap } = read(`envoy-scenarios/${name}.json`) as unknown as Scenario
    const defaults = inputs.find(({ body }) => body['Kind'] === 'proxy-defaults')?.body ?? {}
    const { Config, AccessLogs } = ProxyDefaults.fromJson(defaults, '', { unknownKeys: 'skip' })
    const made = ours({ ...FRONT, ...options, config: Config ?? {}, accessLogs: AccessLogs })
    assert.deepEqual(withoutParsedTags(made), recorded(bootstrap))
  })
}

/** The recordings leave out labels that are the same in all of them. */
function withoutParsedTags({ stats_config: stats, ...rest }: Json): Json {
  const { stats_tags: tags, ...more } = stats as { stats_tags?: readonly Json[] }
  return { ...rest, stats_config: { ...more, ...(tags && { stats_tags: tags.filter((tag) => !('regex' in tag)) }) } }
}

/** The user's sinks, which come before the sink for traffic reports. */
const sinksOf = (config: Json, environment = {}) =>
  buildBootstrap({ ...FRONT, config, environment }).stats_sinks?.slice(0, -1)

test('traffic reports add one sink, and leave the statistics and the xDS stream as they are', () => {
  const config = { envoy_stats_flush_interval: '10s' }
  const on = buildBootstrap({ ...FRONT, config })
  const off = buildBootstrap({ ...FRONT, config: { ...config, envoy_traffic_reports: 'false' } })
  assert.deepEqual(
    [on.stats_sinks, off.stats_sinks].map((sinks) => sinks?.length),
    [1, undefined],
  )
  for (const field of ['stats_config', 'stats_flush_interval', 'dynamic_resources'] as const)
    assert.deepEqual(on[field], off[field])
  assert.doesNotMatch(JSON.stringify(off), /header_mutation|hanse_reports/)
  assert.throws(
    () => buildBootstrap({ ...FRONT, config: { envoy_traffic_reports: 'no' } }),
    /envoy_traffic_reports.*expected true or false/,
  )
})

test('the ACL token is only in a secret, which Envoy redacts, however the proxy renews it', () => {
  const login = { method: 'pods', meta: {}, bearerTokenFile: '/bearer' }
  for (const renewal of [undefined, { tokenFile: '/token' }, login]) {
    const made = buildBootstrap({ ...FRONT, server: { ...FRONT.server, token: TOKEN }, renewal })
    const { secrets, ...others } = made.static_resources ?? {}
    assert.equal(secrets?.[0]?.generic_secret?.secret?.inline_string, TOKEN)
    assert.ok(!JSON.stringify({ ...made, static_resources: others }).includes(TOKEN))
  }
})

test('stats sinks are configured from a URL or an environment variable', () => {
  const address = { socket_address: { address: '10.0.0.9', port_value: 8125, protocol: 'UDP' } }
  const statsd = {
    name: 'envoy.stat_sinks.statsd',
    typed_config: { '@type': 'type.googleapis.com/envoy.config.metrics.v3.StatsdSink', address },
  }
  assert.deepEqual(sinksOf({ envoy_statsd_url: 'udp://10.0.0.9:8125' }), [statsd])
  assert.deepEqual(sinksOf({ envoy_statsd_url: '$STATSD' }, { STATSD: 'udp://10.0.0.9:8125' }), [statsd])
  const [dogstatsd] = sinksOf({ envoy_dogstatsd_url: 'unix:///run/dog.sock' }) ?? []
  assert.deepEqual(dogstatsd?.typed_config?.['address'], { pipe: { path: '/run/dog.sock' } })
})

test('a Prometheus backend port routes scrapes to the merged metrics server', () => {
  const prometheus = { backendPort: 20_100, path: '/all' }
  const { static_resources: made } = buildBootstrap({
    ...FRONT,
    prometheus,
    config: { envoy_prometheus_bind_addr: '0.0.0.0:20200' },
  })
  assert.deepEqual(
    made?.clusters?.map(({ name }) => name),
    ['local_agent', 'prometheus_backend'],
  )
  assert.match(JSON.stringify(made?.listeners), /"path":"\/all"\},"route":\{"cluster":"prometheus_backend"/)
})

test('an xDS server with TLS is verified by its SANs, and a hostname is resolved by DNS', () => {
  const tls = { roots: 'PEM', names: ['server.dc1.consul', '10.0.0.1'] }
  const options = { ...FRONT, server: { at: { host: 'consul.example', port: 8503 }, token: '', tls } }
  const made: Bootstrap = buildBootstrap(options)
  plain(made)
  const [server] = made.static_resources?.clusters ?? []
  assert.equal(server?.type, 'STRICT_DNS')
  assert.deepEqual(server?.transport_socket?.typed_config?.['common_tls_context'], {
    validation_context: {
      trusted_ca: { inline_string: 'PEM' },
      match_typed_subject_alt_names: [
        { san_type: 'DNS', matcher: { exact: 'server.dc1.consul' } },
        { san_type: 'IP_ADDRESS', matcher: { exact: '10.0.0.1' } },
      ],
    },
  })
  const socket = buildBootstrap({ ...FRONT, server: { at: '/run/grpc.sock', token: '' } })
  assert.match(JSON.stringify(socket.static_resources?.clusters), /"address":\{"pipe":\{"path":"\/run\/grpc.sock"/)
})

test('Envoy leaves a silent xDS server after 7 seconds, with a socket option only for TCP on Linux', () => {
  const serverOf = (options: Partial<BootstrapOptions>) =>
    buildBootstrap({ ...FRONT, ...options }).static_resources?.clusters?.[0]
  const tcp_keepalive = { keepalive_time: 2, keepalive_interval: 1, keepalive_probes: 5 }
  assert.deepEqual(serverOf({})?.upstream_connection_options, { tcp_keepalive })
  assert.deepEqual(serverOf({ linux: '3.0' })?.upstream_bind_config, {
    socket_options: [{ level: 6, name: 18, int_value: 7_000 }],
  })
  assert.equal(serverOf({})?.upstream_bind_config, undefined)
  assert.equal(serverOf({ linux: '3.0', server: { at: '/run/grpc.sock', token: '' } })?.upstream_bind_config, undefined)
})

test('deprecated labels can be left out', () => {
  const tags = buildBootstrap({ ...FRONT, omitDeprecatedTags: true }).stats_config?.stats_tags ?? []
  const names = tags.map(({ tag_name: name = '' }) => name)
  assert.ok(names.includes('consul.destination.service') && names.includes('consul.upstream.service'))
  assert.ok(!names.includes('consul.service'))
})

for (const [key, value, problem] of [
  ['envoy_statsd_url', 'udp://metrics:8125', /is not a udp:\/\/ URL with an IP address/],
  ['envoy_statsd_url', 'tcp://10.0.0.9:8125', /is not a udp:\/\//],
  ['envoy_statsd_url', '$NOWHERE', /the environment variable "NOWHERE" is not set/],
  ['envoy_statsd_url', 7, /expected a string/],
  ['envoy_prometheus_bind_addr', '0.0.0.0', /is not an address and a port/],
  ['envoy_stats_tags', ['team'], /"team" is not name=value/],
  ['envoy_extra_static_clusters_json', '{"name":', /JSON/],
  ['envoy_tracing_json', '7', /expected a JSON object/],
  ['envoy_bootstrap_json_tpl', '{}', /templates are not supported/],
] as const) {
  test(`rejects ${key} ${JSON.stringify(value)}`, () => {
    assert.throws(() => buildBootstrap({ ...FRONT, config: { [key]: value } }), problem)
  })
}

test('only a namespaced sidecar and a mesh gateway defer the creation of clusters, and the short list that of statistics', () => {
  const deferred = (config: Json, isMeshGateway = false) => {
    const { deferred_stat_options: stats, cluster_manager: manager } = buildBootstrap({
      ...FRONT,
      config,
      isMeshGateway,
    })
    return [stats?.enable_deferred_creation_stats, manager?.enable_deferred_cluster_creation]
  }
  assert.deepEqual(deferred({ additional_proxy_ids: [] }), [true, true])
  assert.deepEqual(deferred({}), [true, undefined])
  assert.deepEqual(deferred({}, true), [true, true])
  for (const isMeshGateway of [false, true])
    assert.deepEqual(deferred(ALL_STATS, isMeshGateway), [undefined, undefined])
})

test('with all statistics, only a namespaced sidecar and a gateway that asks for them get the fast statistics tags', () => {
  const isFast = (config: Json) =>
    !buildBootstrap({ ...FRONT, config: { ...config, ...ALL_STATS } }).stats_config?.stats_tags?.some(
      ({ tag_name }) => tag_name === 'consul.service',
    )
  assert.deepEqual([{ additional_proxy_ids: [] }, { envoy_fast_stats_tags: true }, {}].map(isFast), [true, true, false])
})

test('the short list has what Hanse reads and the user adds, and nothing that an idle upstream sets', () => {
  const config = { envoy_extra_stats: ['wasm.*.created'] }
  const patterns = buildBootstrap({ ...FRONT, config }).stats_config?.stats_matcher?.inclusion_list?.patterns ?? []
  const isKept = (name: string) => patterns.some(({ safe_regex }) => new RegExp(`^${safe_regex?.regex}$`).test(name))
  const ofUpstream = (name: string) => `cluster.db.default.dc1.internal.1234.consul.${name}`
  const kept = [
    ...['upstream_rq_active', 'upstream_rq_404', 'upstream_cx_overflow', 'grpc.a.B.Get.14', 'update_rejected'].map(
      ofUpstream,
    ),
    'cluster.server.dc2.example.upstream_cx_tx_bytes_total',
    'connect_authz.rbac.denied',
    'http.public_listener.rbac.denied',
    'tcp.mesh_gateway_local.default.downstream_cx_no_route',
    'listener_manager.total_filter_chains_draining',
    'wasm.v8.created',
  ]
  const dropped = ['membership_healthy', 'update_success', 'external.upstream_rq_200'].map(ofUpstream)
  assert.deepEqual([...kept, ...dropped].filter(isKept), kept)
  assert.equal(
    buildBootstrap({ ...FRONT, config: { ...config, envoy_short_stats: 'false' } }).stats_config?.stats_matcher,
    undefined,
  )
})

test("a pod's metrics port does not replace the configured one, and is bound once", () => {
  const prometheus = { path: '/metrics', alsoAt: { host: '0.0.0.0', port: 20_200 } }
  const portsWith = (config: BootstrapOptions['config']) =>
    JSON.stringify(buildBootstrap({ ...FRONT, prometheus, config })).match(/(?<="port_value":)(?:9102|20200)\b/g)
  assert.deepEqual(portsWith({}), ['20200'])
  assert.deepEqual(portsWith({ envoy_prometheus_bind_addr: '0.0.0.0:9102' }), ['9102', '20200'])
  assert.deepEqual(portsWith({ envoy_prometheus_bind_addr: '0.0.0.0:20200' }), ['20200'])
})
