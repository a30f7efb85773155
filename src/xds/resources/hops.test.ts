/**
 * Checks that no generated cluster, TCP proxy or HTTP connection manager bypasses the table of hops.
 */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { test } from 'node:test'
import { CompiledDiscoveryChain } from '#codec'
import { type ResolvedTarget, type ResolvedUpstream, resolveEnvoyFeatures } from '#mesh'
import { EnvoyMessageCodec } from '../messages.ts'
import { renderResources } from '../pipeline.ts'
import { isHarmlessChange } from '../stability/harmless-changes.ts'
import { proxyConfigOf, readScenario, replay } from '../testing/scenario-fixture.ts'
import { buildCluster } from './cluster.ts'
import { withServerSettings } from './hop-clusters.ts'
import { HOP_TAG, NO_CIRCUIT_BREAKERS } from './hops.ts'
import type { ProxyResources } from './kinds.ts'
import { connectionRenewal } from './outbound/remote-instances.ts'

const sources = globSync('src/xds/**/*.ts')
  .filter((path) => !/\.test\.ts$|\/(testing|definitions)\//.test(path))
  .map((path) => ({ name: basename(path), text: readFileSync(path, 'utf8') }))
const filesWith = (pattern: RegExp, among = sources) =>
  among
    .filter(({ text }) => pattern.test(text))
    .map(({ name }) => name)
    .sort()

test('only the builders create terminal filters and set the connection options of clusters', () => {
  assert.deepEqual(filesWith(/packAny\(\s*'[\w.]+\.(TcpProxy|HttpConnectionManager)'/), ['http-manager.ts'])
  assert.deepEqual(filesWith(/\b(connect_timeout|upstream_connection_options|typed_extension_protocol_options):/), [
    'cluster.ts',
    'hop-clusters.ts',
  ])
  const others = sources.filter(({ text }) => !text.includes('buildCluster('))
  assert.deepEqual(filesWith(/\btype: '(STATIC|EDS|\w+_DNS|ORIGINAL_DST)'|cluster_type: \{/, others), ['discovery.ts'])
})

const SCENARIOS = [
  'api-gateway-tcp',
  'extension-ext-authz-grpc',
  'failover-tcp',
  'inbound-expose-paths',
  'ingress-http',
  'mesh-gateway-two-datacenters',
  'terminating-tls',
  'tproxy-destination',
  'tproxy-dialed-directly',
]

const OLD = resolveEnvoyFeatures({ version: '1.40.0', tls: '' })
const NEW = resolveEnvoyFeatures({ version: '1.40.0', tls: '', stableListeners: true, linux: '6.15' })
const messages = await EnvoyMessageCodec.load()

const objectsIn = (value: unknown): Record<string, unknown>[] =>
  typeof value === 'object' && value !== null ? [{ ...value }, ...Object.values(value).flatMap(objectsIn)] : []
const terminalFilters = (resources: ProxyResources) =>
  objectsIn(resources).filter((each) => /\.(TcpProxy|HttpConnectionManager)$/.test(String(each['@type'])))
const idleTimeoutOf = (filter: Record<string, unknown>) => filter['idle_timeout'] ?? filter['stream_idle_timeout']

for (const name of SCENARIOS) {
  test(`the table reaches every cluster and listener of ${name}, but no listener of an older Envoy`, async () => {
    const config = await proxyConfigOf(readScenario(name))
    const render = (envoy: typeof OLD) =>
      renderResources(config, { envoy, messages, onProblem: ({ reason }) => assert.fail(reason) })
    const resources = render(NEW)
    assert.ok(resources.clusters.length > 0 && terminalFilters(resources).length > 0)
    assert.deepEqual(
      objectsIn(resources).filter((each) => HOP_TAG in each),
      [],
    )
    for (const each of resources.clusters)
      assert.equal(each.circuit_breakers?.thresholds?.[0]?.max_retries, NO_CIRCUIT_BREAKERS.max_retries, each.name)
    for (const each of terminalFilters(resources)) assert.ok(idleTimeoutOf(each), String(each['stat_prefix']))
    for (const each of terminalFilters(resources)) assert.equal(each['idle_timeout'] ?? '0s', '0s')
    for (const { name, address, socket_options } of resources.listeners) {
      const host = address?.socket_address?.address
      if (!host?.startsWith('127.')) assert.equal(socket_options !== undefined, host !== undefined, name)
    }
    const old = render(OLD)
    assert.deepEqual(terminalFilters(old).filter(idleTimeoutOf), [])
    assert.doesNotMatch(JSON.stringify(old), /socket_options|transport_socket_connect_timeout/)
  })
}

test('configured timeouts and thresholds take precedence over the table', () => {
  const circuit_breakers = { thresholds: [{ max_requests: 0 }] }
  const cluster = withServerSettings(
    buildCluster('passthrough', { name: 'a', connectTimeoutMs: 250, circuit_breakers }),
  )
  assert.equal(cluster.connect_timeout, '0.25s')
  assert.deepEqual(cluster.circuit_breakers?.thresholds, [{ ...NO_CIRCUIT_BREAKERS, max_requests: 0 }])
})

test('an older Envoy keeps the clusters through which a deny closes TCP connections', () => {
  for (const hop of ['application', 'externalService'] as const) {
    const cluster = buildCluster(hop, { name: 'a', connectTimeoutMs: 1_000 })
    assert.deepEqual(withServerSettings(cluster), { name: 'a', connect_timeout: '1s' })
  }
})

test('a cluster gets only the socket options that suit its kernel, protocol and address', () => {
  const namesOf = (protocol: string, linux?: string, config = {}) =>
    withServerSettings(
      buildCluster('upstream', { name: 'a', protocol }),
      resolveEnvoyFeatures({ version: '', ...(linux && { linux }) }),
      config,
    ).upstream_bind_config?.socket_options?.map(({ name }) => name)
  assert.equal(namesOf('grpc'), undefined)
  assert.deepEqual(namesOf('grpc', '5.4'), [18])
  assert.equal(namesOf('http', '6.8'), undefined)
  assert.deepEqual(namesOf('tcp', '6.8', { envoy_tcp_user_timeout_ms: 20_000 }), [18])
  assert.deepEqual(namesOf('tcp', '6.15'), [44])
  for (const address of [{ pipe: { path: '/a' } }, { envoy_internal_address: { server_listener_name: 'a' } }]) {
    const cluster = withServerSettings(buildCluster('upstream', { name: 'a', endpoints: [{ address }] }), NEW)
    assert.doesNotMatch(JSON.stringify(cluster), /socket_options|keepalive/)
  }
})

test('Envoy leaves a silent endpoint early only if another can replace it', () => {
  const limitsOf = (protocol: string, isReplaceable: boolean) => {
    const built = buildCluster('upstream', { name: 'a', protocol, isReplaceable, connectTimeoutMs: 5_000 })
    const { connect_timeout, upstream_bind_config } = withServerSettings(built, NEW)
    return [
      connect_timeout,
      ...(upstream_bind_config?.socket_options ?? []).map((each) => `${each.name}=${each.int_value}`),
    ]
  }
  assert.deepEqual(limitsOf('tcp', true), ['5s', '44=1500', '7=1'])
  assert.deepEqual(limitsOf('tcp', false), ['5s', '44=1500'])
  assert.deepEqual(limitsOf('grpc', true), ['4s', '18=7000', '7=1'])
  assert.deepEqual(limitsOf('grpc', false), ['5s', '18=20000'])
})

test('no timer of an HTTP/2 connection through a local mesh gateway is short enough to measure its queue', () => {
  for (const hop of ['relayedUpstream', 'remoteInstance'] as const) {
    for (const isReplaceable of [true, false]) {
      const cluster = withServerSettings(buildCluster(hop, { name: 'a', protocol: 'grpc', isReplaceable }), NEW)
      assert.ok(!cluster.upstream_bind_config?.socket_options?.some(({ name }) => name === 18), hop)
      assert.match(JSON.stringify(cluster), /"connection_keepalive":\{[^}]*"timeout":"300s"/)
    }
  }
})

test('an HTTP/2 connection through mesh gateways has a short age, unless old ones could use up MaxConnections', () => {
  const ageOf = (Protocol: string, Remote?: object, MaxConnections = 0) => {
    const upstream = { Protocol, Chain: CompiledDiscoveryChain.of({}), Limits: { MaxConnections } } as ResolvedUpstream
    const { http } = connectionRenewal({ Remote } as ResolvedTarget, upstream)
    return http?.common_http_protocol_options?.max_connection_duration
  }
  for (const IsPooled of [true, false]) assert.equal(ageOf('grpc', { IsPooled }), '8s')
  assert.equal(ageOf('http', { IsPooled: true }), '10s')
  assert.equal(ageOf('grpc', { IsPooled: true }, 1), undefined)
  assert.equal(ageOf('grpc'), undefined)
})

test("gateways apply Consul's keepalive keys within the kernel's limits", () => {
  for (const hop of ['gatewayToRemote', 'externalService'] as const) {
    const keepaliveOf = (keys: object) => {
      const config = Object.fromEntries(
        Object.entries(keys).map(([key, value]) => [`envoy_gateway_remote_tcp_${key}`, value]),
      )
      return withServerSettings(buildCluster(hop, { name: 'a' }), NEW, config).upstream_connection_options
        ?.tcp_keepalive
    }
    assert.deepEqual(keepaliveOf({ keepalive_time: '60', keepalive_interval: 1e9, keepalive_probes: 500 }), {
      keepalive_time: 60,
      keepalive_interval: 32_767,
      keepalive_probes: 127,
    })
    assert.deepEqual(keepaliveOf({ keepalive_time: 'soon', keepalive_probes: -1 }), keepaliveOf({}))
    assert.equal(keepaliveOf({ enable_keepalive: false }), undefined)
  }
})

test('mesh gateways tolerate five lost probes, unless their keepalive is configured', () => {
  const probesOf = (config = {}) =>
    withServerSettings(buildCluster('gatewayToRemote', { name: 'a' }), NEW, config).upstream_connection_options
      ?.tcp_keepalive?.keepalive_probes
  assert.equal(probesOf(), 5)
  assert.equal(probesOf({ envoy_gateway_remote_tcp_keepalive_probes: 2 }), 2)
  assert.equal(probesOf({ envoy_gateway_remote_tcp_enable_keepalive: false }), undefined)
})

test('neither sidecars nor edge gateways have a default request timeout', async () => {
  for (const name of ['inbound-l7-permissions', 'ingress-http'])
    assert.match(JSON.stringify(await replay(readScenario(name), { envoy: NEW })), /"timeout":"0s"/, name)
})

test("a sidecar's listener has HTTP/2 windows and PINGs, whose addition drains no filter chain", async () => {
  const config = await proxyConfigOf(readScenario('extension-ext-authz-grpc'))
  const { listeners } = renderResources(config, { envoy: NEW, messages, onProblem: () => {} })
  const chains = listeners.flatMap(({ filter_chains = [] }) => filter_chains)
  const fields = ['initial_connection_window_size', 'initial_stream_window_size', 'connection_keepalive']
  for (const field of fields) assert.ok(JSON.stringify(chains).includes(field), field)
  const scope = { isOutbound: false, keepsUnchecked: false, inheritsRoutes: false }
  for (const chain of chains) {
    const without = JSON.parse(JSON.stringify(chain, (key, value) => (fields.includes(key) ? undefined : value)))
    assert.ok(isHarmlessChange(without, JSON.parse(JSON.stringify(chain)), scope), chain.name)
  }
})

test('a cluster spreads its streams over more connections, unless their number is limited', () => {
  const streamsOf = (thresholds: object[]) => {
    const cluster = { ...buildCluster('upstream', { name: 'a', protocol: 'grpc' }), circuit_breakers: { thresholds } }
    const rendered = JSON.stringify(withServerSettings(cluster, NEW, {}, 'connect-proxy'))
    return /"max_concurrent_streams":(\d+)/.exec(rendered)?.[1]
  }
  assert.deepEqual([streamsOf([]), streamsOf([{ max_connections: 1 }])], ['255', undefined])
})

test('the kernel drops a stalled client only at the HTTP listeners of a gateway with a memory limit', async () => {
  const timeoutsOf = async (scenario: string, hasMemoryLimit: boolean) => {
    const config = await proxyConfigOf(readScenario(scenario))
    const { listeners } = renderResources(config, { envoy: { ...NEW, hasMemoryLimit }, messages, onProblem: () => {} })
    const options = listeners.flatMap(({ socket_options = [] }) => socket_options)
    return [...new Set(options.filter(({ name }) => name === 18).map(({ int_value }) => int_value))]
  }
  assert.deepEqual(await timeoutsOf('ingress-http', true), [300_000])
  assert.deepEqual(await timeoutsOf('ingress-http', false), [])
  for (const scenario of ['api-gateway-tcp', 'terminating-tls', 'inbound-expose-paths'])
    assert.deepEqual(await timeoutsOf(scenario, true), [], scenario)
})

test("a permissive HTTP port has none of Envoy's default limits, also in an Envoy that Consul started", async () => {
  const config = await proxyConfigOf(readScenario('inbound-permissive-mtls'))
  const resources = renderResources(config, { envoy: OLD, messages, onProblem: ({ reason }) => assert.fail(reason) })
  const manager = terminalFilters(resources).find((each) => each['stat_prefix'] === 'permissive_public_listener')
  assert.deepEqual([manager?.['stream_idle_timeout'], manager?.['max_request_headers_kb']], ['0s', 1_024])
  assert.match(JSON.stringify(manager), /"accept_http_10":true.*ignore_http_11_upgrade/)
  assert.match(JSON.stringify(manager), /x-envoy-external-address/)
})
