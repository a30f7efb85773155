/**
 * Tests which sidecars pass cluster DNS through while they block other connections that leave the mesh.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveDefaults, systemClock } from '#base'
import { ConnectProxyConfig, NamespacePolicy, Node, NodeService } from '#codec'
import { decodeEntryValue, NAME_SERVERS_NAMESPACE, normalizeAndHashEntry, POD_NAMESPACE_META_KEY } from '#mesh'
import { StoredRoots } from '#state'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { NODE, proxyWatcherFor, watchOptions } from './testing/watcher-fixture.ts'

const NameServers = ['10.96.0.10']

for (const [defaults, MeshDestinationsOnly, passed] of [
  ['0.4', false, NameServers],
  ['0.4', true, undefined],
  ['0.5', true, NameServers],
] as const) {
  test(`with defaults ${defaults} and the mesh-wide switch ${MeshDestinationsOnly ? 'on' : 'off'}, a labeled namespace ${passed ? 'reaches' : 'cannot open'} cluster DNS`, async (context) => {
    const all = await federation(['dc1'])
    const { proxies } = proxyWatcherFor(all.of('dc1'), systemClock, true, resolveDefaults(defaults))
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
    assert.deepEqual(proxyConfig.Transparent.NameServers, passed)
  })
}
