/**
 * Tests that sidecars share their outbound resources, and that sharing never changes what a sidecar gets.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Metrics, seededRandom } from '#base'
import { type ProxyConfig, type ProxyExtension, resolveEnvoyFeatures, type SidecarConfig } from '#mesh'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { proxyWatcherFor, registerSidecar, watchOptions } from '../../proxy-watch/testing/watcher-fixture.ts'
import { ResourceEncoder } from '../delta/encoder.ts'
import { buildResourceFallbackPolicy } from '../delta/fallback-policy.ts'
import { changedNames, LayeredTable } from '../delta/resource-table.ts'
import type { EncodedResources } from '../delta/types.ts'
import { renderResources } from '../pipeline.ts'
import { ConnectionRevoker } from '../revocation/revocation.ts'
import { proxyConfigOf, readScenario } from '../testing/scenario-fixture.ts'
import { ProxyRenderer } from './proxy-renderer.ts'

const OUTBOUND = 'outbound_listener:127.0.0.1:15001'
const OPTIONS = {
  // The newest Envoy without lanes, whose versions are no content hashes.
  envoy: resolveEnvoyFeatures({ version: '1.37.0', tls: 'BoringSSL', stableListeners: true }),
  telemetryDefaults: { accessLogs: false, tracing: { collector: { host: 'otlp', port: 4317 }, samplingPercent: 1 } },
}

/** A transparent sidecar with the HTTP upstreams `api` and `db`. */
const BASE = await (async (): Promise<SidecarConfig> => {
  const datacenters = await federation(['dc1'])
  const dc1 = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(dc1)
  for (const name of ['api', 'db']) await registerSidecar(dc1, name)
  await registerSidecar(dc1, 'web', { upstreams: ['api', 'db'] })
  const { proxyConfig: config } = await proxies.get({ id: 'web-sidecar-proxy' }, watchOptions())
  proxies.close()
  await datacenters.close()
  assert.ok(config.Kind === 'connect-proxy')
  const Upstreams = config.Upstreams.map((each, at) => ({
    Upstream: { ...each, Protocol: 'http' },
    Addresses: [`240.0.0.${at + 1}`],
    AddressPorts: [],
    InstanceAddresses: [],
  }))
  return { ...config, Upstreams: [], Transparent: { ...config.Transparent, Port: 15_001, Upstreams } }
})()

const podOf = (Service: string, isFixed = true): SidecarConfig => ({
  ...BASE,
  Service,
  ProxyID: Service,
  Services: [{ ...BASE.Services[0], Service, ...(isFixed && { PortPolicies: [] }) }],
})
const extended = (config: SidecarConfig, ...Extensions: ProxyExtension[]): SidecarConfig => ({
  ...config,
  Services: [{ ...config.Services[0], Extensions }],
})
const override = (ResourceType: string, Name = 'api'): ProxyExtension => {
  const ResourceFilter = { ResourceType, TrafficDirection: 'outbound', Services: [{ Name }] }
  const Path = ResourceType === 'route' ? '/ignore_port_in_host_matching' : '/respect_dns_ttl'
  const Arguments = { Patches: [{ ResourceFilter, Op: 'add', Path, Value: true }] }
  return { Name: 'builtin/property-override', Required: true, EnvoyVersion: '', Arguments }
}
const clustersWith = (Address: string): SidecarConfig['Clusters'] => {
  const api = BASE.Clusters[0]!
  const Endpoints = [{ Address, Port: 1, Healthy: true, Weight: 1 }]
  return BASE.Clusters.with(0, { ...api, Targets: [{ ...api.Targets[0]!, Endpoints }] })
}

const rulesWithPods = (count: number): SidecarConfig['Transparent'] => {
  const AddressPorts = Array.from({ length: count }, (_, at) => ({ Address: `10.1.${at >> 8}.${at & 255}`, Port: 80 }))
  return {
    ...BASE.Transparent,
    RoutesPorts: true,
    Pods: [{ Service: 'db', PortName: '', SidecarPort: 1, AddressPorts }],
  }
}

async function server() {
  const encoder = await ResourceEncoder.load()
  const stages: string[] = []
  const metrics: Pick<Metrics, 'count'> = { count: (_, __, labels) => void stages.push(String(labels?.['stage'])) }
  const connect = () => {
    const stream = { listenerVersions: new Map<string, string>(), knownVersion: () => undefined }
    const renderer = new ProxyRenderer(OPTIONS, { encoder, metrics, stream, revoker: new ConnectionRevoker() })
    return (config: ProxyConfig, acks = true) => {
      const rendered = renderer.render(config, buildResourceFallbackPolicy(config))
      for (const [name, { version }] of acks ? rendered.resources.listeners : [])
        stream.listenerVersions.set(name, version)
      return rendered
    }
  }
  return { encoder, connect, takeStages: () => stages.splice(0) }
}

test('pods of different services share their outbound tables, and each change repeats only its own stages', async () => {
  const { connect, takeStages } = await server()
  const pods = ['a', 'b', 'c'].map((name) => ({ config: podOf(name), render: connect() }))
  const stagesAfter = (change: Partial<SidecarConfig>) => {
    for (const pod of pods) pod.config = { ...pod.config, ...change }
    const all = pods.map(({ config, render }) => render(config).resources)
    for (const kind of ['clusters', 'endpoints', 'listeners', 'routes'] as const) {
      const bases = all.map(({ [kind]: table }) => (table instanceof LayeredTable ? table.base : table))
      assert.equal(new Set(bases).size, 1, kind)
    }
    return takeStages()
  }
  const own = pods.map(() => 'proxy_resources')
  assert.deepEqual(stagesAfter({}), ['cluster_table', 'cluster', 'cluster', 'listeners', 'listener_table', ...own])
  assert.deepEqual(stagesAfter({ Clusters: clustersWith('10.0.0.9') }), ['cluster_table', 'cluster'])
  const Transparent = { ...BASE.Transparent, ClusterIPs: ['10.96.0.1'] }
  assert.deepEqual(stagesAfter({ Transparent }), ['cluster_table', 'listeners', 'listener_table'])
  assert.deepEqual(stagesAfter({ Config: { local_request_timeout_ms: 1 } }), own)
})

test('pods that name their service share the rendering of clusters, and get their own certificate', async () => {
  const { connect, encoder, takeStages } = await server()
  const pods = ['a', '$&"ü', 'long'.repeat(40)].map((name) => ({ config: podOf(name, false), render: connect() }))
  for (const { config, render } of pods) {
    const { clusters } = render(config).resources
    const scratch = renderResources(config, { ...OPTIONS, messages: encoder.messages, onProblem: () => undefined })
    for (const { name, version, bytes } of scratch.clusters.map((each) => encoder.encodeOne('clusters', each)))
      assert.deepEqual([clusters.get(name)?.version, clusters.get(name)?.bytes], [version, bytes], name)
    assert.ok(Buffer.from(clusters.get(BASE.Clusters[0]!.Name)!.bytes).includes(`leaf:${config.Service}`))
  }
  assert.equal(takeStages().filter((stage) => stage === 'cluster').length, BASE.Clusters.length)
  const Clusters = clustersWith('10.0.0.9')
  for (const { config, render } of pods) render({ ...config, Clusters })
  assert.deepEqual(takeStages(), ['cluster_table', 'cluster'])
})

test('a new pod changes one address table, which names its cluster, and renders nothing else', async () => {
  const { connect, takeStages } = await server()
  for (const [count, name] of [
    [1, 'addresses~1'],
    [256, 'addresses~0'],
    [4_096, 'addresses~0'],
  ] as const) {
    const [render, config] = [connect(), podOf('a')]
    const before = render({ ...config, Transparent: rulesWithPods(count) }).resources
    takeStages()
    const after = render({ ...config, Transparent: rulesWithPods(count + 1) }).resources
    assert.deepEqual([takeStages(), changedNames(before.extensionConfigs, after.extensionConfigs)], [[], [name]])
    assert.equal(after.listeners, before.listeners)
    assert.match(after.extensionConfigs.get(name)?.clusters.join() ?? '', /pods_1~db/)
  }
})

test('a listener waits for its address tables without a timeout, and MeshDestinationsOnly changes none of them', async () => {
  const { connect, encoder } = await server()
  const render = connect()
  const resourcesWith = (MeshOnly: boolean) =>
    render({ ...podOf('a'), Transparent: { ...rulesWithPods(1), MeshOnly } }).resources
  const [before, after] = [resourcesWith(true), resourcesWith(false)]
  assert.deepEqual(changedNames(before.extensionConfigs, after.extensionConfigs), [])
  const listener = after.listeners.get(OUTBOUND)!
  assert.deepEqual(
    listener.extensionConfigs?.filter((name) => !after.extensionConfigs.has(name)),
    [],
  )
  assert.match(
    JSON.stringify(encoder.decode('listeners', listener)),
    /"addresses~0","config_discovery":.{0,80}"initial_fetch_timeout":"0s"/,
  )
})

test('a new outbound network filter also drains the retained chains of address tables', async () => {
  const { connect, encoder } = await server()
  const render = connect()
  const hasFirstChain = (config: SidecarConfig, MeshOnly: boolean) => {
    const { listeners } = render({ ...config, Transparent: { ...rulesWithPods(1), MeshOnly } }).resources
    return JSON.stringify(encoder.decode('listeners', listeners.get(OUTBOUND)!)).includes('"mesh_addresses~0"')
  }
  const Arguments = {
    ListenerType: 'outbound',
    Protocol: 'tcp',
    PluginConfig: { VmConfig: { Code: { Local: { Filename: 'a.wasm' } } } },
  }
  const restricted = extended(podOf('a'), { Name: 'builtin/wasm', Required: true, EnvoyVersion: '>= 1.36', Arguments })
  assert.deepEqual(
    [hasFirstChain(podOf('a'), true), hasFirstChain(podOf('a'), false), hasFirstChain(restricted, false)],
    [true, true, false],
  )
})

test('an outbound authorization check leaves the way to an HTTP Destination open, and checks it once', async () => {
  const { connect, encoder } = await server()
  const Target = BASE.Clusters[0]!.Targets[0]!
  const Destinations = [{ Address: 'example.com', Port: 80, Protocol: 'http', RequestTimeoutMs: 0, Target }]
  const config = { ...podOf('a'), Transparent: { ...rulesWithPods(1), Destinations } }
  for (const service of ['HttpService', 'GrpcService']) {
    const render = connect()
    render(config)
    const Arguments = { ListenerType: 'outbound', Config: { [service]: { Target: { URI: '127.0.0.1:9191' } } } }
    const guarded = extended(config, { Name: 'builtin/ext-authz', Required: true, EnvoyVersion: '', Arguments })
    const { listeners } = render(guarded).resources
    const textOf = (name: string) => JSON.stringify(encoder.decode('listeners', listeners.get(name)!))
    assert.doesNotMatch(textOf(OUTBOUND), /addresses~/)
    assert.match(textOf(OUTBOUND), /"80":\{"action":\{"name":"named_destinations"/)
    assert.match(textOf('named_destinations'), /http\.ext_authz/)
  }
})

test('a new leaf certificate renders nothing else', async () => {
  const { connect, takeStages } = await server()
  const [render, config] = [connect(), podOf('a')]
  render(config)
  takeStages()
  const Leaf = { ...config.Services[0].Leaf, CertPEM: 'renewed' }
  const { secrets } = render({ ...config, Services: [{ ...config.Services[0], Leaf }] }).resources
  for (const name of ['leaf:a', 'leaf:(self)']) assert.ok(Buffer.from(secrets.get(name)!.bytes).includes('renewed'))
  assert.deepEqual(takeStages(), [])
})

test('only an Envoy that has an earlier filter chain retains it', async () => {
  const { connect, encoder } = await server()
  const [running, starting] = [connect(), connect()]
  running(podOf('a'))
  const changed = { ...podOf('a'), Config: { max_request_headers_kb: 99 } }
  const retains = [running, starting].map((render) => {
    const listener = encoder.decode('listeners', render(changed).resources.listeners.get(OUTBOUND)!)
    return JSON.stringify(listener).includes('upstream~api#v2')
  })
  assert.deepEqual(retains, [true, false])
})

test('a required extension fails closed only if it matches nothing in any part of the sidecar', async () => {
  const render = (await server()).connect()
  const outcomes = [override('cluster'), override('route'), override('cluster', 'unknown')].map((extension) => {
    const { resources, problems } = render(extended(podOf('a'), extension))
    return `${resources.listeners.has(BASE.Services[0].Public.Name)} ${problems.length}`
  })
  assert.deepEqual(outcomes, ['true 0', 'true 0', 'false 1'])
})

test('after random changes of settings and endpoints, each sidecar has what a render from scratch gives it', async () => {
  const { connect } = await server()
  const scratch = await ResourceEncoder.load()
  const api = BASE.Transparent.Upstreams[0]!.Upstream
  const policy = { Enforced: true, Issuers: [], RevokedSubjects: [], RevokedDatacenters: ['dc1'] }
  const changes: readonly Partial<SidecarConfig>[] = [
    ...['10.0.0.8', '10.0.0.9', 'api.example.com'].map((address) => ({ Clusters: clustersWith(address) })),
    { Clusters: BASE.Clusters.map((each) => ({ ...each, ClusterSet: 'sticky' })) },
    ...[{}, { dual_stack: true }, { max_request_headers_kb: 99 }].map((Config) => ({ Config })),
    ...[1, 2, 300].map((count) => ({ Transparent: rulesWithPods(count) })),
    ...[null, policy].map((IssuerPolicy) => ({ IssuerPolicy })),
    ...[true, false].map((MeshOnly) => ({ Transparent: { ...BASE.Transparent, MeshOnly } })),
    ...[true, false].map((Enabled) => ({ AccessLogs: { ...BASE.AccessLogs, Enabled } })),
    ...[[], [api], [{ ...api, Config: { envoy_cluster_json: '{"name":"own"}' } }]].map((Upstreams) => ({ Upstreams })),
  ]
  const extensions = [[], [], [override('cluster')], [override('route')]]
  const random = seededRandom(1)
  const pick = <T>(choices: readonly T[]) => choices[random.int(choices.length)]!
  const contentOf = (all: EncodedResources) =>
    Object.values(all).map((table) => new Map([...table].map(([name, { bytes }]) => [name, bytes])))
  const pods = [podOf('a'), podOf('b'), podOf('c', false), podOf('d', false)].map((config) => ({
    config,
    render: connect(),
  }))
  const onProblem = () => undefined
  for (let step = 0; step < 120; step++) {
    const pod = pick(pods)
    pod.config = step % 5 === 0 ? extended(pod.config, ...pick(extensions)) : { ...pod.config, ...pick(changes) }
    const expected = renderResources(pod.config, { ...OPTIONS, messages: scratch.messages, onProblem })
    const { resources } = pod.render(pod.config, false)
    assert.deepEqual(contentOf(resources), contentOf(scratch.encode(expected, undefined, onProblem)), `step ${step}`)
  }
})

test("a change of one cluster does not render a gateway's listeners and routes again", async () => {
  const { connect, takeStages } = await server()
  const [render, config] = [connect(), await proxyConfigOf(readScenario('ingress-http'))]
  assert.ok(config.Kind === 'ingress-gateway')
  render(config)
  takeStages()
  render({ ...config, Clusters: config.Clusters.with(0, { ...config.Clusters[0]! }) })
  assert.deepEqual(takeStages(), ['cluster_table', 'cluster'])
})
