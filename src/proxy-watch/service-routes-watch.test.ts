/**
 * Tests which upstreams of a sidecar use Gateway API routes, and what a change of routes leaves untouched.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import {
  ConnectProxyConfig,
  GatewayBackend,
  GatewayFilters,
  GatewayRule,
  GatewayTarget,
  KubernetesGateway,
  KubernetesListener,
  KubernetesRoute,
  KubernetesService,
  KubernetesServicePort,
  NamespacePolicy,
  Node,
  NodeService,
  ServiceParentRef,
  Upstream,
} from '#codec'
import {
  CLUSTER_META_KEY,
  decodeEntryValue,
  POD_NAMESPACE_META_KEY,
  type ResolvedUpstream,
  type SidecarConfig,
} from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { assignVirtualIps, federation } from '../endpoints/testing/datacenters-fixture.ts'
import { NODE, proxyWatcherFor, watchOptions } from './testing/watcher-fixture.ts'

const PORTS = [
  KubernetesServicePort.of({ Port: 80, Protocol: 'http', Default: true }),
  KubernetesServicePort.of({ Port: 81, Name: 'alt' }),
]
const record = (Service: string, address: string, more: Partial<KubernetesService> = {}) =>
  KubernetesService.of({
    ID: Service,
    Service,
    ClusterIPs: [address],
    Ports: PORTS,
    AppliesToVirtualIPs: true,
    ...more,
  })

const sidecar = (service: string, namespace: string, proxy: Partial<ConnectProxyConfig> = {}) =>
  NodeService.of({
    ...{ Kind: 'connect-proxy', ID: `${service}-${namespace}`, Service: `${service}-proxy`, Port: 20_000 },
    Meta: { [POD_NAMESPACE_META_KEY]: namespace },
    Proxy: ConnectProxyConfig.of({ DestinationServiceName: service, Mode: 'transparent', ...proxy }),
  })

function route(ID: string, parent: Partial<ServiceParentRef> = {}): KubernetesRoute {
  const Backends = [GatewayBackend.of({ Weight: 1, Target: GatewayTarget.of({ Service: 'v2' }) })]
  const Services = [ServiceParentRef.of({ Service: 'api', Record: 'api', Port: 80, ...parent })]
  return KubernetesRoute.of({ ID, Kind: ID.split('/')[0]!, Services, Rules: [GatewayRule.of({ Backends })] })
}

const routeOf = ({ Routing }: ResolvedUpstream) => Routing?.Table.Routes.map(({ Route }) => Route).join()

/** The routes of each routed destination of the transparent proxy. */
const routed = ({ Transparent }: SidecarConfig) =>
  Object.fromEntries(
    Transparent.Upstreams.filter(({ Upstream }) => Upstream.Routing).flatMap(({ Upstream, Addresses, AddressPorts }) =>
      [...Addresses, ...AddressPorts.map(({ Address, Port }) => `${Address}:${Port}`)].map((destination) => [
        destination.replace(/^240[\d.]+/, 'virtual'),
        routeOf(Upstream),
      ]),
    ),
  )

async function world(t: TestContext) {
  const all = await federation(['dc1'])
  const dc1 = all.of('dc1')
  const { proxies } = proxyWatcherFor(dc1, undefined, true)
  t.after(() => {
    proxies.close()
    return all.close()
  })
  const write = async (change: Parameters<typeof dc1.state.write>[0]) => {
    await dc1.state.write(change)
    while (await assignVirtualIps(dc1.state)) {}
  }
  const configOf = async (id: string) => (await proxies.get({ id }, watchOptions('', ''))).proxyConfig as SidecarConfig
  const expect = (id: string, expected: object) =>
    eventually(`${id} has the routes ${JSON.stringify(expected)}`, async () => {
      assert.deepEqual(routed(await configOf(id)), expected)
      return true
    })
  await write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'c' }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
    for (const each of [sidecar('web', 'shop'), sidecar('web', 'bank'), sidecar('api', 'shop')])
      tx.putService(NODE, each)
    tx.putKubernetesService(record('api', '10.96.0.1'))
  })
  return { write, configOf, expect }
}

const onMainPort = (id: string) => ({ '10.96.0.1:80': id, virtual: id })

test("a route applies to its port only, under the upstream's existing ID, until a splitter takes precedence", async (t) => {
  const { write, configOf, expect } = await world(t)
  const idsOf = ({ Transparent }: SidecarConfig) => Transparent.Upstreams.map(({ Upstream }) => Upstream.ID)
  const before = await configOf('web-shop')
  await write((tx) => tx.putKubernetesRoute(route('HTTPRoute/shop/a')))
  await expect('web-shop', onMainPort('HTTPRoute/shop/a'))
  const after = await configOf('web-shop')
  assert.deepEqual(idsOf(after), idsOf(before))
  assert.ok(after.Clusters.some(({ Name }) => Name.startsWith('v2.')))
  const splitter = decodeEntryValue({ Kind: 'service-splitter', Name: 'api', Splits: [{ Weight: 100 }] })
  await write((tx) => tx.putConfigEntry(splitter))
  await expect('web-shop', {})
})

test('consumer routes replace producer routes in their own namespace, and GRPCRoutes replace HTTPRoutes', async (t) => {
  const { write, expect } = await world(t)
  await write((tx) => {
    for (const id of ['HTTPRoute/shop/a', 'GRPCRoute/shop/b']) tx.putKubernetesRoute(route(id))
    tx.putKubernetesRoute(route('HTTPRoute/bank/c', { CallerNamespace: 'bank' }))
  })
  await expect('web-shop', onMainPort('GRPCRoute/shop/b'))
  await expect('web-bank', onMainPort('HTTPRoute/bank/c'))
})

test('the route of a flat Service does not capture other addresses of its mesh service', async (t) => {
  const { write, configOf, expect } = await world(t)
  const flat = { AppliesToVirtualIPs: false, AnyPort: true, Ports: [{ ...PORTS[0]!, Protocol: '' }] }
  await write((tx) => {
    tx.putKubernetesService(record('api', '10.96.0.1', flat))
    tx.putKubernetesService(record('api', '10.96.0.2', { ...flat, ID: 'other' }))
    tx.putKubernetesRoute(route('HTTPRoute/other/a', { Record: 'other' }))
  })
  await expect('web-shop', { '10.96.0.2:80': 'HTTPRoute/other/a' })
  const plain = (await configOf('web-shop')).Transparent.Upstreams.find(({ Upstream }) => Upstream.ID === 'api')
  assert.deepEqual(plain?.Addresses.slice(0, 2), ['10.96.0.1', '10.96.0.2'])
})

test('an explicit upstream follows routes, and the routes of other services do not rebuild its sidecar', async (t) => {
  const { write, configOf } = await world(t)
  const Upstreams = [
    Upstream.of({ DestinationName: 'api', LocalBindPort: 1 }),
    Upstream.of({ DestinationName: 'api', DestinationPort: 'alt', LocalBindPort: 2 }),
  ]
  await write((tx) => {
    tx.putService(NODE, sidecar('machine', '', { Mode: 'direct', Upstreams }))
    tx.putKubernetesRoute(route('HTTPRoute/shop/a', { Port: 81 }))
  })
  const config = await configOf('machine-')
  assert.deepEqual(config.Upstreams.map(routeOf), [undefined, 'HTTPRoute/shop/a'])
  // The built-in sidecar gets no routes: it must keep the port's protocol, and report `gateway_api_routes` as
  // unsupported.
  const { Protocol, Config } = config.Upstreams[1]!
  assert.deepEqual([Protocol, Config['gateway_api_routes']], ['tcp', ['HTTPRoute/shop/a']])
  await write((tx) => tx.putKubernetesRoute(route('HTTPRoute/shop/b', { Service: 'db', Record: 'db' })))
  assert.equal(await configOf('machine-'), config)
})

test("a backend's resolver or splitter reaches another namespace only with a grant", async (t) => {
  const { write, configOf } = await world(t)
  const Target = GatewayTarget.of({ Service: 'shop_v2' })
  const putRoute = (more: Partial<KubernetesRoute>) => {
    const Filters = GatewayFilters.of({ Mirrors: [{ Target, Percent: 100 }] })
    const Rules = [GatewayRule.of({ Filters, Backends: [GatewayBackend.of({ Weight: 1, Target })] })]
    return write((tx) => tx.putKubernetesRoute({ ...route('HTTPRoute/shop/a'), Namespace: 'shop', Rules, ...more }))
  }
  const putEntry = (kind: string, fields: object) =>
    write((tx) => tx.putConfigEntry(decodeEntryValue({ Kind: `service-${kind}`, Name: 'shop_v2', ...fields })))
  const reaches = (...expected: readonly string[]) =>
    eventually(`the route reaches [${expected}]`, async () => {
      const { Transparent, Clusters } = await configOf('web-shop')
      const backends = Transparent.Upstreams.flatMap(({ Upstream }) => Upstream.Routing?.Upstreams ?? [])
      const names = backends.flatMap(({ Splits }) => Splits.map(({ Cluster }) => Cluster))
      const targets = Clusters.filter(({ Name }) => names.includes(Name)).flatMap(({ Targets }) => Targets)
      assert.deepEqual(targets.map(({ SNI }) => SNI.split('.')[0]).sort(), expected)
      return true
    })
  await putRoute({ Grants: ['shop_*'] })
  await putEntry('router', { Routes: [{ Destination: { Service: 'bank_ledger' } }] })
  await reaches('shop_v2')
  await putEntry('resolver', { Redirect: { Service: 'bank_ledger' } })
  await reaches()
  for (const permit of [
    () => putRoute({ Grants: ['bank_ledger'] }),
    () => putRoute({ Grants: ['bank_*'] }),
    () => putRoute({ Grants: ['shop_*'], Services: route('', { CallerNamespace: 'shop' }).Services }),
    // A record that Hanse 0.2.0 wrote.
    () => putRoute({ Grants: null }),
  ]) {
    await permit()
    await reaches('bank_ledger')
    await putRoute({ Grants: ['bank_other', 'default_*'] })
    await reaches()
  }
  await putEntry('resolver', { Failover: { '*': { Targets: [{ Service: 'bank_ledger' }, { Service: 'shop_v3' }] } } })
  await reaches('shop_v2', 'shop_v3')
  await putEntry('splitter', { Splits: [{ Weight: 50 }, { Weight: 50, Service: 'bank_ledger' }] })
  await reaches()
})

test('a sidecar gets the endpoints of a backend without sidecars only if nothing restricts the call', async (t) => {
  const { write, configOf } = await world(t)
  const Plaintext = [{ Record: '', Port: 0, IsHttp2: false, Endpoints: [{ Address: '10.1.0.1', Port: 80 }] }]
  await write((tx) => tx.putKubernetesRoute({ ...route('HTTPRoute/shop/a'), Plaintext }))
  const expect = async (entry: object, isReached: boolean) => {
    await write((tx) => tx.putConfigEntry(decodeEntryValue(entry)))
    await eventually(`${JSON.stringify(entry)} applies`, async () =>
      assert.equal(JSON.stringify((await configOf('web-shop')).Clusters).includes('10.1.0.1'), isReached),
    )
  }
  for (const Name of ['api', 'v2']) {
    const intention = (source: object) => ({ Kind: 'service-intentions', Name, Sources: [{ Name: 'web', ...source }] })
    const allow = intention({ Action: 'allow' })
    for (const restriction of [
      intention({ Action: 'deny' }),
      intention({ Permissions: [{ Action: 'allow', HTTP: { PathPrefix: '/public' } }] }),
      { ...allow, JWT: { Providers: [{ Name: 'login' }] } },
    ]) {
      await expect(restriction, false)
      await expect(allow, true)
    }
    const guard = { Name: 'builtin/lua', Required: true, Arguments: { Listener: 'inbound', Script: 'x' } }
    await expect({ Kind: 'service-defaults', Name, EnvoyExtensions: [guard] }, false)
    await expect({ Kind: 'service-defaults', Name, EnvoyExtensions: [{ ...guard, Required: false }] }, true)
  }
  await expect({ Kind: 'mesh', TransparentProxy: { MeshDestinationsOnly: true } }, false)
})

test('routes, Gateways and audit mode apply only to the proxies of their cluster', async (t) => {
  const { write, configOf, expect } = await world(t)
  await write((tx) => {
    for (const Cluster of ['blue', 'green', 'red']) {
      const Meta = { [POD_NAMESPACE_META_KEY]: 'default', [CLUSTER_META_KEY]: Cluster }
      tx.putService(NODE, { ...sidecar('web', 'default'), ID: Cluster, Meta })
      tx.putService(NODE, NodeService.of({ Kind: 'api-gateway', ID: `edge-${Cluster}`, Service: 'edge', Meta }))
      tx.putKubernetesService(record('api', '10.96.0.1', { Cluster }))
      if (Cluster === 'red') continue
      const Listeners = [KubernetesListener.of({ Name: 'http', Port: 80, Protocol: 'HTTP' })]
      const Gateways = [{ Gateway: 'edge', Listener: 'http' }]
      tx.putKubernetesGateway(KubernetesGateway.of({ Service: 'edge', Listeners, Cluster }))
      tx.putKubernetesRoute({ ...route(`HTTPRoute/shop/${Cluster}`), Gateways, Cluster })
    }
    tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: 'default', Audit: true, Cluster: 'blue' }))
  })
  for (const cluster of ['blue', 'green', 'red']) {
    const own = cluster === 'red' ? undefined : `HTTPRoute/shop/${cluster}`
    await expect(cluster, own ? onMainPort(own) : {})
    assert.equal((await configOf(cluster)).Plaintext?.Audit === true, cluster === 'blue')
    const atGateway = JSON.stringify(await configOf(`edge-${cluster}`)).match(/HTTPRoute\/shop\/\w+/g)
    assert.deepEqual([...new Set(atGateway)], own ? [own] : [])
  }
  await expect('web-shop', {})
})
