/**
 * Tests calls to the services of a peer, from seeded imports to the configs of sidecars and mesh gateways.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  CheckServiceNode,
  ConnectProxyConfig,
  HealthCheck,
  ImportedService,
  Node,
  NodeService,
  Peering,
  Upstream,
} from '#codec'
import { decodeEntryValue, type SidecarConfig, toBuiltInSidecarConfig, withIssuerPolicy } from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { assignVirtualIps, type Datacenter, federation } from '../endpoints/testing/datacenters-fixture.ts'
import { NODE, proxyWatcherFor, watchOptions } from './testing/watcher-fixture.ts'

const DOMAIN = '21a84ea6-6cf2-bfbf-78ec-409c19737023.consul'
const SHOP = Peering.of({ ID: 'p1', Name: 'shop', PeerTrustDomain: DOMAIN, PeerCAPems: ['root'] })
const sniOf = (name: string) => `${name}.default.default.front.external.${DOMAIN}`

const instance = (Address: string, Status = 'passing') =>
  CheckServiceNode.of({
    Node: Node.of({ Node: 'far' }),
    Service: NodeService.of({ Address, Port: 8443 }),
    Checks: [HealthCheck.of({ Status })],
  })
const imported = (Name: string, more: Partial<ImportedService> = {}) =>
  ImportedService.of({
    ...{ PeeringID: SHOP.ID, Name, SNI: sniOf(Name), Protocol: 'grpc' },
    SpiffeIDs: [`spiffe://${DOMAIN}/ns/default/dc/dc1/svc/${Name}`],
    Gateways: [instance('192.0.2.1')],
    Instances: [instance('10.9.0.1')],
    ...more,
  })
const sidecar = (service: string, proxy: Partial<ConnectProxyConfig> = {}) =>
  NodeService.of({
    ...{ Kind: 'connect-proxy', ID: `${service}-proxy`, Service: `${service}-proxy`, Port: 20_000 },
    Proxy: ConnectProxyConfig.of({ DestinationServiceName: service, ...proxy }),
  })
const upstream = (LocalBindPort: number, more: object = {}) =>
  Upstream.of({ DestinationName: 'api', LocalBindPort, ...more })
const resolver = (entry: object) => decodeEntryValue({ Kind: 'service-resolver', Name: 'api', ...entry })

async function world(t: { after(end: () => Promise<void>): void }, web: Partial<ConnectProxyConfig>) {
  const all = await federation(['dc1'], {})
  const dc1 = all.of('dc1')
  const { proxies } = proxyWatcherFor(dc1, undefined, true)
  t.after(async () => {
    proxies.close()
    await all.close()
  })
  const write = async (change: Parameters<Datacenter['state']['write']>[0]) => {
    await dc1.state.write(change)
    while (await assignVirtualIps(dc1.state)) {}
  }
  await write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'c' }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
    tx.putService(NODE, sidecar('web', web))
    tx.putService(NODE, sidecar('api'))
    tx.putService(NODE, NodeService.of({ Kind: 'mesh-gateway', ID: 'gateway', Service: 'gateway', Port: 443 }))
    tx.putPeering(SHOP)
    tx.putImportedService(imported('api'))
  })
  const configOf = async (id: string) => (await proxies.get({ id }, watchOptions())).proxyConfig
  const expectWeb = <T>(select: (config: SidecarConfig) => T, expected: T) =>
    eventually('the sidecar has the expected config', async () => {
      const config = await configOf('web-proxy')
      assert.ok(config.Kind === 'connect-proxy')
      assert.deepEqual(select(config), expected)
    })
  const expectRelays = (expected: Record<string, string>) =>
    eventually('the gateway has the expected routes', async () => {
      const config = await configOf('gateway')
      assert.ok(config.Kind === 'mesh-gateway')
      const relays = config.Services.filter(({ SNI }) => !SNI.endsWith('.internal.c.consul'))
      const found = relays.map(({ SNI, Endpoints }) => [SNI, Endpoints.map(({ Address }) => Address).join()])
      assert.deepEqual(found, Object.entries(expected))
    })
  return { write, expectWeb, expectRelays }
}

const dialed = ({ Clusters }: Pick<SidecarConfig, 'Clusters'>) =>
  Clusters.flatMap(({ Targets }) => Targets.filter(({ Peer }) => Peer)).map(({ Endpoints }) =>
    Endpoints.map(({ Address, Port }) => `${Address}:${Port}`).join(),
  )

test('a local and an imported service of one name are separate upstreams, but not for the built-in sidecar', async (t) => {
  const { write, expectWeb } = await world(t, { Upstreams: [upstream(1), upstream(2, { DestinationPeer: 'shop' })] })
  await expectWeb(
    ({ Upstreams }) => Upstreams.map(({ ID, Protocol, Splits }) => [ID, Protocol, Splits[0]?.Cluster]),
    [
      ['api', 'tcp', 'api.default.dc1.internal.c.consul'],
      ['api?peer=shop', 'grpc', `api.default.shop.external.${DOMAIN}`],
    ],
  )
  await expectWeb(dialed, ['192.0.2.1:8443'])
  await expectWeb(
    (config) => {
      const builtIn = toBuiltInSidecarConfig(config)
      return [builtIn.Unsupported, builtIn.Upstreams.map(({ ID }) => ID), dialed(builtIn)]
    },
    [['upstream "api": a service of peer "shop"'], ['api'], ['']],
  )
  await write((tx) => tx.putImportedService(imported('api', { SpiffeIDs: ['spiffe://c.consul/ns/default/svc/api'] })))
  await expectWeb(dialed, [''])
})

test('a peer without a healthy instance is skipped in failover, although its gateways pass', async (t) => {
  const { write, expectWeb } = await world(t, { Upstreams: [upstream(1)] })
  await write((tx) => tx.putConfigEntry(resolver({ Failover: { '*': { Targets: [{ Peer: 'shop' }] } } })))
  await expectWeb(dialed, ['192.0.2.1:8443'])
  await write((tx) => tx.putImportedService(imported('api', { Instances: [instance('10.9.0.1', 'critical')] })))
  await expectWeb(dialed, [''])
})

test("enforced issuer checks leave a peer's gateways", async (t) => {
  const { expectWeb } = await world(t, { Upstreams: [upstream(1, { DestinationPeer: 'shop' })] })
  const policy = { Enforced: true, Issuers: [], RevokedSubjects: [], RevokedDatacenters: ['dc1'] }
  await expectWeb((config) => dialed(withIssuerPolicy(config, policy) as SidecarConfig), ['192.0.2.1:8443'])
})

test('a named port never reaches the main port of an import', async (t) => {
  const Upstreams = [upstream(1, { DestinationPeer: 'shop', DestinationPort: 'admin' })]
  await (await world(t, { Upstreams })).expectWeb(dialed, [''])
})

test('a transparent proxy routes the virtual IP of an import, and a redirect keeps its own protocol', async (t) => {
  const { write, expectWeb } = await world(t, { Mode: 'transparent' })
  await write((tx) => tx.putConfigEntry(resolver({ Redirect: { Peer: 'shop' } })))
  await expectWeb(
    ({ Transparent }) =>
      Transparent.Upstreams.filter(({ Upstream }) => Upstream.Name === 'api')
        .map(({ Upstream, Addresses }) => `${Upstream.ID} ${Addresses.length} ${Upstream.Splits[0]?.Cluster}`)
        .sort(),
    [`api 1 plain~api.default.shop.external.${DOMAIN}`, `api?peer=shop 1 api.default.shop.external.${DOMAIN}`],
  )
  await expectWeb(dialed, ['192.0.2.1:8443', '192.0.2.1:8443'])
  await write((tx) => tx.putPeering({ ...SHOP, IsTerminated: true }))
  await expectWeb((config) => dialed(config).join(''), '')
})

test('a mesh gateway relays only for a peering that asks for it, and not to its own datacenter', async (t) => {
  const { write, expectWeb, expectRelays } = await world(t, {})
  const own = ['10.0.0.1', '::ffff:10.0.0.1', '127.0.0.2', '::1', 'fe80::1', 'db', 'db.shop.svc', '127.1']
  await write((tx) => {
    const Upstreams = [upstream(1, { DestinationPeer: 'shop', MeshGateway: { Mode: 'local' } })]
    tx.putService(NODE, sidecar('web', { Upstreams }))
    const Gateways = [...own, 'gateway.shop.example'].map((each) => instance(each))
    tx.putImportedService(imported('db', { Gateways }))
    tx.putImportedService(imported('api2', { SNI: sniOf('API') }))
    tx.putImportedService(imported('thief', { SNI: 'api.default.dc2.internal.other.consul' }))
  })
  await expectWeb(dialed, ['192.0.2.1:8443'])
  await expectRelays({})
  await write((tx) => tx.putPeering({ ...SHOP, Meta: { 'hanse/relay': 'true' } }))
  await expectWeb(dialed, ['10.0.0.1:443'])
  await expectRelays({ [sniOf('api')]: '192.0.2.1', [sniOf('db')]: 'gateway.shop.example' })
})
