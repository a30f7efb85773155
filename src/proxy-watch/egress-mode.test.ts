/**
 * Tests which sidecars pass cluster DNS through while they enforce egress, and which Destinations they use.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { systemClock } from '#base'
import { ConnectProxyConfig, IntentionBlock, NamespacePolicy, Node, NodeService } from '#codec'
import {
  DESTINATION_NAMESPACE_META_KEY,
  decodeEntryValue,
  NAME_SERVERS_NAMESPACE,
  normalizeAndHashEntry,
  POD_NAMESPACE_META_KEY,
} from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { assignVirtualIps, federation } from '../endpoints/testing/datacenters-fixture.ts'
import { NODE, proxyWatcherFor, watchOptions } from './testing/watcher-fixture.ts'

const NameServers = ['10.96.0.10']

for (const MeshDestinationsOnly of [false, true]) {
  test(`with the mesh-wide switch ${MeshDestinationsOnly ? 'on' : 'off'}, a labeled namespace reaches cluster DNS`, async (context) => {
    const all = await federation(['dc1'])
    const { proxies } = proxyWatcherFor(all.of('dc1'), systemClock, true)
    context.after(() => {
      proxies.close()
      return all.close()
    })
    await all.of('dc1').state.write((tx) => {
      tx.putCaRoots(StoredRoots.of({ ClusterID: 'c' }))
      tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
      const sidecar = { Kind: 'connect-proxy', ID: 'web', Service: 'web-proxy', Port: 21_000 }
      const proxy = ConnectProxyConfig.of({ DestinationServiceName: 'shop_web', Mode: 'transparent' })
      tx.putService(NODE, NodeService.of({ ...sidecar, Meta: { [POD_NAMESPACE_META_KEY]: 'shop' }, Proxy: proxy }))
      tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: 'shop', Egress: 'enforce' }))
      tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: NAME_SERVERS_NAMESPACE, NameServers }))
      tx.putConfigEntry(
        normalizeAndHashEntry(decodeEntryValue({ Kind: 'mesh', TransparentProxy: { MeshDestinationsOnly } })),
      )
    })
    const { proxyConfig } = await proxies.get({ id: 'web' }, watchOptions())
    assert.ok(proxyConfig.Kind === 'connect-proxy' && proxyConfig.Transparent.MeshOnly)
    assert.deepEqual(proxyConfig.Transparent.NameServers, NameServers)
  })
}

test('audit mode uses a Destination that a gateway links with `*`', async (context) => {
  const all = await federation(['dc1'])
  const { state } = all.of('dc1')
  const { proxies } = proxyWatcherFor(all.of('dc1'), systemClock, true)
  context.after(() => {
    proxies.close()
    return all.close()
  })
  await state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'c' }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
    const sidecar = { Kind: 'connect-proxy', ID: 'web', Service: 'web-proxy', Port: 21_000 }
    const proxy = ConnectProxyConfig.of({ DestinationServiceName: 'shop_web', Mode: 'transparent' })
    tx.putService(NODE, NodeService.of({ ...sidecar, Meta: { [POD_NAMESPACE_META_KEY]: 'shop' }, Proxy: proxy }))
    tx.putService(NODE, NodeService.of({ ID: 'db', Service: 'db', Port: 5432 }))
    tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: 'shop', Egress: 'audit' }))
    for (const entry of [
      { Kind: 'service-defaults', Name: 'db', Destination: { Addresses: ['192.0.2.1'], Port: 5432 } },
      { Kind: 'service-defaults', Name: 'unregistered', Destination: { Addresses: ['192.0.2.2'], Port: 5432 } },
      { Kind: 'terminating-gateway', Name: 'out', Services: [{ Name: '*' }] },
    ])
      tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry)))
  })
  while (await assignVirtualIps(state)) {}
  const { proxyConfig } = await proxies.get({ id: 'web' }, watchOptions())
  assert.ok(proxyConfig.Kind === 'connect-proxy')
  assert.deepEqual(
    proxyConfig.Transparent.Destinations.map(({ Address }) => Address),
    ['192.0.2.1'],
  )
})

/** Returns a sidecar of `shop_web` in a mesh that denies by default. */
async function shopSidecar(context: TestContext, Egress: string) {
  const all = await federation(['dc1'])
  const { state } = all.of('dc1')
  const { proxies } = proxyWatcherFor(all.of('dc1'), systemClock, false)
  context.after(() => {
    proxies.close()
    return all.close()
  })
  await state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'c' }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
    const sidecar = { Kind: 'connect-proxy', ID: 'web', Service: 'web-proxy', Port: 21_000 }
    const proxy = ConnectProxyConfig.of({ DestinationServiceName: 'shop_web', Mode: 'transparent' })
    tx.putService(NODE, NodeService.of({ ...sidecar, Meta: { [POD_NAMESPACE_META_KEY]: 'shop' }, Proxy: proxy }))
    tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: 'shop', Egress }))
  })
  return {
    state,
    async store(...entries: readonly object[]) {
      for (const entry of entries)
        await state.write((tx) => tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry))))
      while (await assignVirtualIps(state)) {}
    },
    /** Waits until the sidecar sends exactly these Destinations to the gateway. */
    routes: (...names: readonly string[]) =>
      eventually(`the sidecar routes ${names}`, async () => {
        const { proxyConfig } = await proxies.get({ id: 'web' }, watchOptions())
        assert.ok(proxyConfig.Kind === 'connect-proxy')
        const routed = proxyConfig.Transparent.Destinations.map(({ Target }) => Target.SNI.split('.')[2])
        assert.deepEqual(routed.sort(), names)
      }),
  }
}

const destination = (Name: string, host = Name, more = {}) => ({
  ...{ Kind: 'service-defaults', Name, Protocol: 'http', ...more },
  Destination: { Addresses: [`${host}.test`], Port: 80 },
})
const intention = (Name: string, Action: string, source = 'shop_web') => ({
  Kind: 'service-intentions',
  Name,
  Sources: [{ Name: source, Action }],
})
const gateway = (plain: readonly string[], tls: readonly string[]) => ({
  Kind: 'terminating-gateway',
  Name: 'out',
  Services: [...plain.map((Name) => ({ Name })), ...tls.map((Name) => ({ Name, CAFile: 'system' }))],
})

for (const mode of ['', 'audit', 'enforce']) {
  test(`in egress mode "${mode}", a denied caller cannot bypass the gateway, nor any caller its TLS`, async (context) => {
    const { state, store, routes } = await shopSidecar(context, mode)
    await routes()
    await store(
      ...['blocked', 'denied', 'plain', 'tls', 'unlinked'].map((name) => destination(name)),
      destination('foreign', 'foreign', { Meta: { [DESTINATION_NAMESPACE_META_KEY]: 'blog' } }),
      ...['denied', 'foreign', 'unlinked'].map((name) => intention(name, 'deny')),
      intention('plain', 'deny', 'shop_other'),
      gateway(['blocked', 'denied', 'foreign', 'plain'], ['tls']),
    )
    await routes('denied', 'tls')
    const block = IntentionBlock.of({ SourceName: 'shop_*', DestinationName: 'blocked' })
    await state.write((tx) => {
      tx.putIntentionBlock(block)
      tx.putIntentionBlock({ ...block, SourceDatacenter: 'dc2', DestinationName: 'plain' })
    })
    await routes('blocked', 'denied', 'tls')
    await state.write((tx) => tx.deleteIntentionBlock(block))
    await routes('denied', 'tls')
    await store(intention('*', 'deny', '*'))
    await routes('blocked', 'denied', 'plain', 'tls')
  })
}

test('a denied Destination leaves its address to an allowed one, unless the calls would lose their TLS', async (context) => {
  const { store, routes } = await shopSidecar(context, '')
  await store(destination('old', 'api'), destination('new', 'api'), intention('old', 'deny'), intention('new', 'allow'))
  await store(gateway(['old', 'new'], []))
  await routes('new')
  await store(gateway(['new'], ['old']))
  await routes('old')
  await store(gateway([], ['old', 'new']))
  await routes('new')
})
