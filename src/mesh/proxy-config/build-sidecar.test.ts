/**
 * Compares proxy configs with what Consul sent its proxies in the same lab setup: dc1 (primary) with web and db, dc2
 * with front and db, and one mesh gateway each.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { HanseError, seededRandom } from '#base'
import {
  CheckServiceNode,
  ConnectProxyConfig,
  decode,
  encode,
  HealthCheck,
  IndexedGenericConfigEntries,
  Node,
  NodeService,
  PeeredServiceName,
  ServiceConfigResponse,
  Upstream,
} from '#codec'
import {
  authorizeConnection,
  BuiltInSidecarConfig,
  buildSidecarConfig,
  buildUpstream,
  buildUpstreamQueries,
  ConfigEntrySet,
  compileDiscoveryChain,
  decodeEntryValue,
  type EndpointSources,
  matchIntentions,
  normalizeAndHashEntry,
  requiredGatewayDatacenters,
  resolveServiceConfig,
  type SidecarConfig,
  type SidecarInputs,
  toBuiltInSidecarConfig,
} from '../index.ts'

interface RecordedProxy {
  readonly clusters: Record<
    string,
    { connect_timeout: string; sni?: string; identities?: string[]; aggregate?: string[] }
  >
  readonly endpoints: Record<string, string[]>
  readonly listeners: string[]
  readonly principals: string[]
  readonly local_connect_timeout: string
}

function vector<T>(name: string): T {
  return JSON.parse(readFileSync(new URL(`../../../test/vectors/${name}`, import.meta.url), 'utf8'))
}
const recorded = vector<{ proxies: { front: RecordedProxy; db2: RecordedProxy } }>('sidecar-clusters.json').proxies
const bodies = vector<{ vectors: { method: string; body_hex: string }[] }>('config-entry-bodies.json').vectors

/** The lab's config entries, as replicated to the secondary. */
const last = bodies.filter(({ method }) => method === 'ConfigEntry.ListAll').at(-1)!
const laboratory = new ConfigEntrySet(decode(IndexedGenericConfigEntries, Buffer.from(last.body_hex, 'hex')).Entries)
const TRUST_DOMAIN = '301b3c12-45e6-cd31-e038-69a79960e8a9.consul'
const MODES = ['passing', 'warning', 'critical'] as const

function instance(service: string, port: number, status: (typeof MODES)[number] = 'passing'): CheckServiceNode {
  return CheckServiceNode.of({
    Node: Node.of({ Node: 'n', Address: '127.0.0.1' }),
    Service: NodeService.of({ ID: service, Service: service, Port: port }),
    Checks: [HealthCheck.of({ Status: status })],
  })
}

const instances: Readonly<Record<string, readonly CheckServiceNode[]>> = {
  'db.default.default.dc2': [instance('db-sidecar-proxy', 22702)],
  'db.default.default.dc1': [instance('db-sidecar-proxy', 21702)],
  'web.default.default.dc1': [instance('web-sidecar-proxy', 21701)],
  'v1.web.default.default.dc1': [instance('web-sidecar-proxy', 21701)],
}
const gateways: Readonly<Record<string, readonly CheckServiceNode[]>> = {
  dc1: [instance('mesh-gateway', 21543)],
  dc2: [instance('mesh-gateway', 22543)],
}

const FRONT = NodeService.of({
  Kind: 'connect-proxy',
  ID: 'front-sidecar-proxy',
  Service: 'front-sidecar-proxy',
  Address: '127.0.0.1',
  Port: 22703,
  Proxy: ConnectProxyConfig.of({
    DestinationServiceName: 'front',
    LocalServicePort: 9090,
    Upstreams: [
      Upstream.of({ DestinationName: 'web', Datacenter: 'dc1', LocalBindPort: 29191 }),
      Upstream.of({ DestinationName: 'db', LocalBindPort: 29192 }),
      Upstream.of({ DestinationName: 'db', Datacenter: 'dc1', LocalBindPort: 29193, MeshGateway: { Mode: 'remote' } }),
      Upstream.of({ DestinationName: 'cache', LocalBindPort: 29194 }),
    ],
  }),
})

/** Mirrors the builder's caller: resolves defaults, compiles the chains and builds the config. */
function configOf(
  proxy: NodeService,
  change: Partial<SidecarInputs & EndpointSources> = {},
  entries = laboratory,
): SidecarConfig {
  const service = proxy.Proxy.DestinationServiceName
  const upstreams = (proxy.Proxy.Upstreams ?? []).map(({ DestinationName }) =>
    PeeredServiceName.of({ ServiceName: { Name: DestinationName } }),
  )
  const defaults = resolveServiceConfig(entries, { service, mode: '', meshGatewayMode: '', upstreams })
  const context = { datacenter: 'dc2', trustDomain: TRUST_DOMAIN, proxy, defaults }
  const sources = {
    datacenter: 'dc2',
    instances: change.instances ?? (({ ID }) => instances[ID] ?? []),
    gateways: change.gateways ?? ((datacenter) => gateways[datacenter] ?? []),
  } satisfies EndpointSources
  return buildSidecarConfig({
    ...context,
    node: Node.of({ Node: 'c2' }),
    upstreams: buildUpstreamQueries(context).map((each) =>
      buildUpstream(each, compileDiscoveryChain(entries, each.chain), sources),
    ),
    intentions: matchIntentions(entries, { by: 'destination', name: service }),
    defaultAllow: false,
    leaf: { CertPEM: 'leaf', PrivateKeyPEM: 'key', ValidBefore: '2026-11-26T10:14:07Z' },
    roots: ['root'],
    ...change,
  })
}

const rulesetOf = (...inputs: Parameters<typeof configOf>) => toBuiltInSidecarConfig(configOf(...inputs))

const seconds = (ms: number) => `${ms / 1000}s`

test('a sidecar with upstreams in two datacenters gets the recorded clusters, SNIs and SPIFFE IDs', () => {
  const { Clusters } = rulesetOf(FRONT)
  const clusters: RecordedProxy['clusters'] = {}
  const endpoints: RecordedProxy['endpoints'] = {}
  for (const { Name, ConnectTimeoutMs, Targets } of Clusters) {
    if (Targets.length > 1) {
      clusters[Name] = { connect_timeout: seconds(ConnectTimeoutMs), aggregate: Targets.map((target) => target.Name) }
      endpoints[Name] = []
    }
    for (const target of Targets) {
      clusters[target.Name] = {
        connect_timeout: seconds(target.ConnectTimeoutMs),
        sni: target.SNI,
        identities: [...target.SpiffeIDs],
      }
      endpoints[target.Name] = target.Endpoints.map(({ Address, Port }) => `${Address}:${Port}`)
    }
  }
  const { local_app: _, ...known } = recorded.front.endpoints
  assert.deepEqual(clusters, recorded.front.clusters)
  assert.deepEqual(endpoints, known)
})

test('sidecar listeners have the recorded names and route to weighted clusters through their chains', () => {
  const { Public, Upstreams } = rulesetOf(FRONT)
  assert.deepEqual([Public.Name, ...Upstreams.map(({ Listener }) => Listener.Name)].sort(), recorded.front.listeners)
  assert.equal(seconds(Public.LocalApp.ConnectTimeoutMs), recorded.front.local_connect_timeout)
  assert.deepEqual(
    Upstreams.map(({ ID, Protocol, Splits }) => [ID, Protocol, Splits]),
    [
      ['web?dc=dc1', 'http', [{ Weight: 100, Cluster: `v1.web.default.dc1.internal.${TRUST_DOMAIN}` }]],
      ['db', 'tcp', [{ Weight: 100, Cluster: `db.default.dc2.internal.${TRUST_DOMAIN}` }]],
      ['db?dc=dc1', 'tcp', [{ Weight: 100, Cluster: `dd412229~db.default.dc1.internal.${TRUST_DOMAIN}` }]],
      ['cache', 'http', [{ Weight: 100, Cluster: `cache.default.dc2.internal.${TRUST_DOMAIN}` }]],
    ],
  )
})

test('requiredGatewayDatacenters() names the gateways that a chain needs', () => {
  const chain = (mode: string) =>
    compileDiscoveryChain(laboratory, {
      service: 'db',
      datacenter: 'dc1',
      trustDomain: TRUST_DOMAIN,
      overrideMeshGatewayMode: mode,
    })
  assert.deepEqual(requiredGatewayDatacenters(chain('local'), 'dc2'), ['dc2'])
  assert.deepEqual(requiredGatewayDatacenters(chain('remote'), 'dc2'), ['dc1'])
  assert.deepEqual(requiredGatewayDatacenters(chain('none'), 'dc2'), [])
  assert.deepEqual(requiredGatewayDatacenters(chain('remote'), 'dc1'), ['dc2'])
})

const DB2 = NodeService.of({
  ...FRONT,
  ID: 'db-sidecar-proxy',
  Port: 22702,
  Proxy: ConnectProxyConfig.of({ DestinationServiceName: 'db', LocalServicePort: 5433 }),
})

test("a destination's rules have the recorded principals and apply to callers from any datacenter", () => {
  const proxyConfig = rulesetOf(DB2)
  assert.deepEqual(
    proxyConfig.Public.Rules.map(({ Principal }) => Principal),
    recorded.db2.principals,
  )
  const caller = (name: string, dc = 'dc1', domain = TRUST_DOMAIN) =>
    authorizeConnection(proxyConfig, `spiffe://${domain}/ns/default/dc/${dc}/svc/${name}`).allowed
  assert.deepEqual([caller('web'), caller('front', 'dc2'), caller('front', 'dc9')], [true, true, true])
  assert.deepEqual([caller('other'), caller('web', 'dc1', 'foreign.consul')], [false, false])
  assert.equal(authorizeConnection(proxyConfig, 'spiffe://x/agent/server/dc/dc1').allowed, false)
  for (const { Principal, Source } of proxyConfig.Public.Rules) {
    assert.match(`spiffe://${TRUST_DOMAIN}/ns/default/dc/dc7/svc/${Source}`, new RegExp(Principal))
    assert.doesNotMatch(`spiffe://${TRUST_DOMAIN}/ns/default/dc/dc7/svc/${Source}x`, new RegExp(Principal))
  }
})

test('an L7 intention denies L4 connections, and an exact allow overrides a wildcard deny', () => {
  const entries = laboratory.with({
    kind: 'service-intentions',
    name: 'db',
    entry: normalizeAndHashEntry(
      decodeEntryValue({
        Kind: 'service-intentions',
        Name: 'db',
        Sources: [
          { Name: '*', Action: 'deny' },
          { Name: 'l7', Permissions: [{ Action: 'allow', HTTP: { PathPrefix: '/' } }] },
          { Name: 'web', Action: 'allow' },
        ],
      }),
    ),
  })
  const proxyConfig = rulesetOf(DB2, { defaultAllow: true }, entries)
  const decide = (name: string) =>
    authorizeConnection(proxyConfig, `spiffe://${TRUST_DOMAIN}/ns/default/dc/dc1/svc/${name}`).allowed
  assert.deepEqual([decide('web'), decide('l7'), decide('stranger')], [true, false, false])
  assert.equal(rulesetOf(DB2, { defaultAllow: true, intentions: [] }).Public.DefaultAllow, true)
})

test('an intention that requires a JWT denies connections without one', () => {
  const entry = normalizeAndHashEntry(
    decodeEntryValue({
      Kind: 'service-intentions',
      Name: 'db',
      JWT: { Providers: [{ Name: 'okta' }] },
      Sources: [{ Name: 'web', Action: 'allow' }],
    }),
  )
  const entries = laboratory.with({ kind: 'service-intentions', name: 'db', entry })
  const proxyConfig = rulesetOf(DB2, { defaultAllow: false }, entries)
  assert.equal(authorizeConnection(proxyConfig, `spiffe://${TRUST_DOMAIN}/ns/default/dc/dc1/svc/web`).allowed, false)
})

test('endpoints carry health and weight, and use WAN addresses across datacenters', () => {
  const away = CheckServiceNode.of({
    ...instance('db', 21702, 'warning'),
    Node: Node.of({ Node: 'n', Address: '10.0.0.1', TaggedAddresses: { wan: '198.51.100.1' } }),
  })
  const tagged = CheckServiceNode.of({
    Node: Node.of({ Node: 'm', Address: '10.0.0.2' }),
    Service: NodeService.of({
      Service: 'db',
      Port: 1,
      TaggedAddresses: { wan: { Address: '198.51.100.2', Port: 443 } },
      Weights: { Passing: 5, Warning: 2 },
    }),
    Checks: [HealthCheck.of({ Status: 'critical' })],
  })
  const proxy = NodeService.of({
    ...FRONT,
    Proxy: ConnectProxyConfig.of({
      DestinationServiceName: 'front',
      Upstreams: [
        Upstream.of({ DestinationName: 'db', Datacenter: 'dc1', MeshGateway: { Mode: 'none' }, LocalBindPort: 1 }),
      ],
    }),
  })
  const { Clusters } = rulesetOf(proxy, {
    instances: ({ Datacenter }) => (Datacenter === 'dc1' ? [away, tagged] : []),
  })
  assert.deepEqual(Clusters[0]?.Targets[0]?.Endpoints, [
    { Address: '198.51.100.1', Port: 21702, Healthy: true, Weight: 1 },
    { Address: '198.51.100.2', Port: 443, Healthy: false, Weight: 5 },
  ])
})

test('buildSidecarConfig(): equal inputs give equal configs, which are frozen and serializable as JSON', () => {
  const proxyConfig = configOf(FRONT)
  assert.deepEqual(JSON.parse(JSON.stringify(proxyConfig)), JSON.parse(JSON.stringify(configOf(FRONT))))
  assert.ok(Object.isFrozen(proxyConfig) && Object.isFrozen(proxyConfig.Clusters[0]?.Targets[0]?.Endpoints))
})

test("a sidecar without an address listens on the wildcard address of its node's IP family", () => {
  const front = NodeService.of({ ...FRONT, Address: '' })
  const listens = (Address: string) => rulesetOf(front, { node: Node.of({ Node: 'c2', Address }) }).Public.Address
  assert.deepEqual([listens('10.0.0.1'), listens('2a00:1450::1')], ['0.0.0.0', '::'])
})

test('the proxy config lists unsupported settings of the registration', () => {
  const upstream = (DestinationName: string, more: object) =>
    Upstream.of({ DestinationName, LocalBindPort: 1, ...more })
  const Upstreams = [upstream('web', {}), upstream('nearest', { DestinationType: 'prepared_query' })]
  const asked = { MutualTLSMode: 'permissive', Upstreams }
  const sidecar = { ...FRONT.Proxy, ...asked }
  const proxyConfig = rulesetOf(NodeService.of({ ...FRONT, Proxy: sidecar }))
  assert.deepEqual(proxyConfig.Unsupported, ['MutualTLSMode permissive without Mode transparent'])
  assert.deepEqual(
    proxyConfig.Upstreams.map(({ Name }) => Name),
    ['web'],
  )
  assert.deepEqual(rulesetOf(FRONT).Unsupported, [])
})

test('upstream limits accept the key spellings of both config entries and registrations', () => {
  const limitsOf = (limits: object) => {
    const upstream = Upstream.of({ DestinationName: 'web', LocalBindPort: 1, Config: { limits: { ...limits } } })
    const sidecar = { ...FRONT.Proxy, Upstreams: [upstream] }
    return Object.values(rulesetOf(NodeService.of({ ...FRONT, Proxy: sidecar })).Upstreams[0]?.Limits ?? {})
  }
  assert.deepEqual(limitsOf({ MaxConnections: 3n, MaxConcurrentRequests: 5 }), [3, 0, 5])
  assert.deepEqual(limitsOf({ max_connections: 3, max_pending_requests: 4 }), [3, 4, 0])
})

test('buildSidecarConfig() rejects a service that is not a sidecar', () => {
  assert.throws(() => rulesetOf(NodeService.of({ ...FRONT, Kind: 'mesh-gateway' })), {
    message: 'Failed to build config for proxy "front-sidecar-proxy": kind "mesh-gateway" is not connect-proxy',
  })
  const incomplete = NodeService.of({ ...FRONT, Proxy: ConnectProxyConfig.of() })
  assert.throws(() => rulesetOf(incomplete, { defaults: ServiceConfigResponse.of() }), { code: 'RULESET_INCOMPLETE' })
})

test('a proxy config round-trips through JSON and msgpack', () => {
  const proxyConfig = rulesetOf(FRONT)
  const json: unknown = JSON.parse(JSON.stringify(BuiltInSidecarConfig.toJson(proxyConfig)))
  assert.deepEqual(BuiltInSidecarConfig.fromJson(json, '', { unknownKeys: 'refuse' }), proxyConfig)
  assert.deepEqual(decode(BuiltInSidecarConfig, encode(BuiltInSidecarConfig, proxyConfig)), proxyConfig)
})

test('fuzz: corrupt msgpack or JSON of a proxy config fails only with typed errors', () => {
  const random = seededRandom(9)
  const bytes = encode(BuiltInSidecarConfig, rulesetOf(FRONT))
  const text = JSON.stringify(BuiltInSidecarConfig.toJson(rulesetOf(FRONT)))
  for (let round = 0; round < 1500; round++) {
    const broken = Buffer.from(bytes)
    broken[random.int(broken.length)] = random.int(256)
    const at = random.int(text.length)
    const pieces = ['null', '[]', '{}', '"x"', '-1', 'true']
    const swapped =
      text.slice(0, at) + text.slice(at).replace(/":("[^"]*"|\d+|true|false|\{\}|\[\])/, `":${pieces[random.int(6)]}`)
    for (const read of [
      () => decode(BuiltInSidecarConfig, broken),
      () => BuiltInSidecarConfig.fromJson(JSON.parse(swapped), '', { unknownKeys: 'refuse' }),
    ]) {
      try {
        read()
      } catch (thrown) {
        assert.ok(thrown instanceof HanseError, String(thrown))
      }
    }
  }
})
