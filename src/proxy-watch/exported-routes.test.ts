/**
 * Tests the routes of a mesh gateway for the calls of peers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configEntryFromJson, NodeService, Peering, ServiceResolver, ServiceSplit, ServiceSplitter } from '#codec'
import { proxyKey } from '#endpoints'
import { normalizeAndHashEntry } from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { NODE, proxyWatcherFor, registerSidecar, watchOptions } from './testing/watcher-fixture.ts'

test("a mesh gateway routes only a peer's exports, by their resolvers, and not to a subset without weight", async (t) => {
  const datacenters = await federation(['dc1'])
  const dc1 = datacenters.of('dc1')
  const { proxies, setRefusing } = proxyWatcherFor(dc1)
  t.after(() => {
    proxies.close()
    return datacenters.close()
  })
  await registerSidecar(dc1, 'web', { port: 1, meta: { version: '1' } })
  await registerSidecar(dc1, 'db', { port: 2 })
  await registerSidecar(dc1, 'shop_cart', { port: 3 })
  await registerSidecar(dc1, 'api', { port: 4, meta: { version: '2' } })
  await registerSidecar(dc1, 'cart', { port: 5, meta: { version: '2' } })
  const Services = ['api', 'cart', 'web', 'old', 'far', 'shop_*'].map((Name) => ({
    Name,
    Consumers: [{ Peer: 'acme' }, { Peer: 'pending' }],
  }))
  const subset = (version: number) => ({ Filter: `Service.Meta.version == ${version}`, OnlyPassing: false })
  const redirect = (Name: string, Redirect: object) =>
    normalizeAndHashEntry(configEntryFromJson('service-resolver', { Name, Redirect }).entry)
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' }))
    tx.putService(NODE, NodeService.of({ Kind: 'mesh-gateway', ID: 'gw', Service: 'gw', Port: 443 }))
    tx.putService(NODE, NodeService.of({ ID: 'cart', Service: 'shop_cart' }))
    tx.putPeering(Peering.of({ ID: '1', Name: 'acme', PeerTrustDomain: 'two.consul', PeerCAPems: ['root'] }))
    tx.putPeering(Peering.of({ ID: '2', Name: 'pending' }))
    tx.putConfigEntry(configEntryFromJson('exported-services', { Name: 'default', Services }).entry)
    tx.putConfigEntry(
      ServiceResolver.of({ Name: 'web', DefaultSubset: 'v2', Subsets: { v1: subset(1), v2: subset(2) } }),
    )
    tx.putConfigEntry(ServiceResolver.of({ Name: 'api', Subsets: { v1: subset(1), v2: subset(2) } }))
    tx.putConfigEntry(
      ServiceSplitter.of({ Name: 'api', Splits: [ServiceSplit.of({ Weight: 100, ServiceSubset: 'v1' })] }),
    )
    tx.putConfigEntry(ServiceResolver.of({ Name: 'cart', Subsets: { v1: subset(1), v2: subset(2), v3: subset(3) } }))
    const Splits = [60, 40, 0].map((Weight, at) => ServiceSplit.of({ Weight, ServiceSubset: `v${at + 1}` }))
    tx.putConfigEntry(ServiceSplitter.of({ Name: 'cart', Splits }))
    tx.putConfigEntry(redirect('old', { Service: 'web', ServiceSubset: 'v1' }))
    tx.putConfigEntry(redirect('far', { Service: 'db', Datacenter: 'dc2' }))
    tx.putConfigEntry(redirect('shop_old', { Service: 'shop_cart' }))
    tx.putConfigEntry(redirect('shop_open', { Service: 'web' }))
    tx.putConfigEntry(redirect('shop_leak', { Service: 'db' }))
  })
  const { proxyConfig } = await proxies.get({ id: 'gw' }, watchOptions(''))
  assert.ok(proxyConfig.Kind === 'mesh-gateway')
  assert.deepEqual(
    proxyConfig.Services.filter(({ SNI }) => SNI.includes('.external.')).map(({ SNI, Endpoints }) => [
      SNI,
      Endpoints.map(({ Port }) => Port),
    ]),
    [
      ['api.default.default.acme.external.one.consul', []],
      ['cart.default.default.acme.external.one.consul', [5]],
      ['old.default.default.acme.external.one.consul', [1]],
      ['shop_cart.default.default.acme.external.one.consul', [3]],
      ['web.default.default.acme.external.one.consul', []],
      ['shop_old.default.default.acme.external.one.consul', [3]],
      ['shop_open.default.default.acme.external.one.consul', []],
    ],
  )

  const portsOfCart = async () => {
    const { proxyConfig: current } = await proxies.get({ id: 'gw' }, watchOptions(''))
    assert.ok(current.Kind === 'mesh-gateway')
    const targets = current.Services.filter(({ SNI }) => SNI.startsWith('shop_cart.'))
    return targets.map(({ Endpoints }) => Endpoints.map(({ Port }) => Port))
  }
  const native = NodeService.of({ ID: 'native', Service: 'shop_cart', Port: 6 })
  await dc1.state.write((tx) => tx.putService(NODE, { ...native, Connect: { ...native.Connect, Native: true } }))
  await eventually('peers skip a native instance', async () => assert.deepEqual(await portsOfCart(), [[3, 6], [3]]))
  setRefusing([proxyKey(NODE, 'shop_cart-sidecar-proxy')])
  await eventually('peers skip a refusing sidecar', async () => assert.deepEqual(await portsOfCart(), [[3, 6], []]))
})
