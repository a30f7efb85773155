/**
 * Tests which sidecars pass cluster DNS through while they enforce egress, and which Destinations they use in audit mode.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '#base'
import { ConnectProxyConfig, NamespacePolicy, Node, NodeService } from '#codec'
import { decodeEntryValue, NAME_SERVERS_NAMESPACE, normalizeAndHashEntry, POD_NAMESPACE_META_KEY } from '#mesh'
import { StoredRoots } from '#state'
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
