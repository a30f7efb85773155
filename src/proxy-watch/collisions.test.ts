/**
 * Tests names and addresses of different services that collide after normalization: each has one owner in a proxy
 * config, and the older service wins. Entries are stored without validation, as by a restore or replication.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ConfigEntryRequest, ConnectProxyConfig, Node, NodeService, Upstream } from '#codec'
import { configEntry } from '#endpoints'
import { decodeEntryValue, normalizeAndHashEntry } from '#mesh'
import { StoredRoots } from '#state'
import { assignVirtualIps, federation } from '../endpoints/testing/datacenters-fixture.ts'
import { NODE, proxyWatcherFor, watchOptions } from './testing/watcher-fixture.ts'

const sidecar = (name: string, proxy: Partial<ConnectProxyConfig> = {}, more: Partial<NodeService> = {}) =>
  NodeService.of({
    ...{ Kind: 'connect-proxy', ID: `${name}-proxy`, Service: `${name}-proxy`, Port: 21_000, ...more },
    Proxy: ConnectProxyConfig.of({ DestinationServiceName: name, ...proxy }),
  })
const plain = (Service: string, Port = 80) => NodeService.of({ ID: `${Service}-${Port}`, Service, Port })
const gateway = (Kind: string) => NodeService.of({ Kind, ID: Kind, Service: Kind, Port: 443 })
const destination = (Name: string, ...Addresses: string[]) => ({
  Kind: 'service-defaults',
  Name,
  Destination: { Addresses, Port: 443 },
})
const subset = (Name: string, Filter = '') => ({ Kind: 'service-resolver', Name, Subsets: { v1: { Filter } } })
const short = (sni: string) => sni.replace(/\.default\.dc1\..*/, '')

async function datacenter(context: TestContext) {
  const all = await federation(['dc1'])
  const dc1 = all.of('dc1')
  const { proxies } = proxyWatcherFor(dc1, undefined, true)
  context.after(() => {
    proxies.close()
    return all.close()
  })
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'c' }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
  })
  return {
    /** Stores services and entries, each newer than the one before. */
    async store(...records: readonly (NodeService | object)[]) {
      for (const record of records) {
        await dc1.state.write((tx) =>
          'ID' in record
            ? tx.putService(NODE, record)
            : tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(record))),
        )
        while (await assignVirtualIps(dc1.state)) {}
      }
    },
    /** Writes an entry through the RPC endpoint, with validation. */
    write(body: object) {
      const Entry = decodeEntryValue(body)
      const args = { ...ConfigEntryRequest.zero(), Kind: Entry.Kind, Op: 'upsert', Datacenter: 'dc1', Entry }
      return dc1.endpoints.call(configEntry.apply, args, {})
    },
    configOf: async (id: string) => (await proxies.get({ id }, watchOptions())).proxyConfig,
  }
}

test('a transparent sidecar gives an address to the oldest service that claims it, in any spelling', async (context) => {
  const { store, write, configOf } = await datacenter(context)
  const at = (name: string, Address: string) =>
    sidecar(name, {}, { TaggedAddresses: { virtual: { Address, Port: 80 } } })
  await store(
    sidecar('web', { Mode: 'transparent' }),
    at('old', 'fd00:0::1'),
    at('a-new', 'FD00::1'),
    at('zone', 'fe80::1%a'),
  )
  await store(destination('first', 'first.test'), destination('pay', 'Pay.test', 'a.b.test', 'a-b.test', '*.test'))
  await store(destination('a-thief', 'pay.test', '240.0.0.2'))
  const config = await configOf('web-proxy')
  assert.ok(config.Kind === 'connect-proxy')
  assert.deepEqual(
    config.Transparent.Upstreams.map(({ Upstream: { Name }, Addresses }) => [Name, ...Addresses]).sort(),
    [
      ['a-new', '240.0.0.3'],
      ['old', '240.0.0.2', 'fd00::1'],
      ['zone', '240.0.0.4'],
    ],
  )
  assert.deepEqual(
    config.Transparent.Destinations.map(({ Address, Target }) => `${Address} ${short(Target.SNI)}`),
    [
      'first.test destination.first-test.first',
      'pay.test destination.Pay-test.pay',
      'a.b.test destination.a-b-test.pay',
    ],
  )
  await assert.rejects(write(destination('first', 'PAY.test')), /"pay.test:443" is the destination of another service/)
  await write(destination('another', 'pay.test'))
})

test('gateways serve each server name once, and a broken subset selects nothing', async (context) => {
  const { store, configOf } = await datacenter(context)
  await store(gateway('terminating-gateway'), gateway('mesh-gateway'), plain('wiki'), plain('Wiki', 81))
  await store(plain('v1.wiki', 82), plain('a*b'), plain('x'.repeat(250)), plain('billing'), plain('billing', 70_000))
  await store(subset('wiki', 'Service.Port == 80'), subset('billing', 'Nope == 1'))
  await store({ Kind: 'terminating-gateway', Name: 'terminating-gateway', Services: [{ Name: '*' }] })
  const terminating = await configOf('terminating-gateway')
  assert.ok(terminating.Kind === 'terminating-gateway')
  assert.deepEqual(
    terminating.Services.flatMap(({ Name, Targets }) =>
      Targets.map(({ SNI, Endpoints }) => [Name, short(SNI), ...Endpoints.map(({ Port }) => Port).sort()]),
    ),
    [
      ['billing', 'billing', 80],
      ['billing', 'v1.billing'],
      ['wiki', 'wiki', 80, 81],
      ['wiki', 'v1.wiki', 80],
    ],
  )
  const mesh = await configOf('mesh-gateway')
  assert.ok(mesh.Kind === 'mesh-gateway')
  assert.deepEqual(mesh.Services.map(({ SNI }) => short(SNI)).sort(), ['billing', 'v1.billing', 'v1.wiki', 'wiki'])
})

test("a service named like another service's subset gets its own cluster", async (context) => {
  const { store, write, configOf } = await datacenter(context)
  const Upstreams = ['wiki', 'v1.wiki'].map((DestinationName, at) =>
    Upstream.of({ DestinationName, LocalBindPort: 1 + at }),
  )
  await store(sidecar('web', { Upstreams }), { ...subset('wiki'), DefaultSubset: 'v1' })
  await store(sidecar('wiki', {}, { Port: 1 }), sidecar('v1.wiki', {}, { Port: 2 }), sidecar('v1.shop'))
  const config = await configOf('web-proxy')
  assert.ok(config.Kind === 'connect-proxy')
  const reached = config.Upstreams.map(({ Splits }) => config.Clusters.find(({ Name }) => Name === Splits[0]?.Cluster))
  assert.deepEqual(
    reached.map((cluster) => cluster?.Targets[0]?.Endpoints.map(({ Port }) => Port)),
    [[1], [2]],
  )
  await write(subset('wiki'))
  await assert.rejects(
    write(subset('shop')),
    /Subsets\["v1"\] would have the same TLS server name as the service "v1.shop"/,
  )
  await assert.rejects(write(subset('blog', 'Service.ID matches "("')), /Subsets\["v1"\].Filter is not a valid filter/)
})
