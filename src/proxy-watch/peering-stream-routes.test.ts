/**
 * Tests a mesh gateway's routes for peering streams.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configEntryFromJson, Node, NodeService, Peering } from '#codec'
import { proxyConfigToJson } from '#mesh'
import { StoredRoots } from '#state'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { readPeeringStreamRoutes } from './peering-stream-routes.ts'
import { NODE, proxyWatcherFor, registerSidecar, watchOptions } from './testing/watcher-fixture.ts'

test('the built-in mesh gateway gets the routes of an acceptor, and of a dialer that has asked for a relay', async (t) => {
  const datacenters = await federation(['dc1'])
  const dc1 = datacenters.of('dc1')
  const { proxies } = proxyWatcherFor(dc1)
  t.after(() => {
    proxies.close()
    return datacenters.close()
  })
  await registerSidecar(dc1, 'web', { port: 1 })
  const PeerServerName = 'server.dc9.peering.two.consul'
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'one' }))
    tx.putService(NODE, NodeService.of({ Kind: 'mesh-gateway', ID: 'gw', Service: 'gw', Port: 443 }))
    tx.putPeering(Peering.of({ ID: '1', Name: 'accepted' }))
    tx.putPeering(Peering.of({ ID: '2', Name: 'dialed', PeerID: '3', PeerServerName, Meta: { 'hanse/relay': 'true' } }))
    tx.putPeering(
      Peering.of({ ID: '4', Name: 'direct', PeerID: '5', PeerServerName: 'server.dc8.peering.other.consul' }),
    )
    tx.putConfigEntry(configEntryFromJson('mesh', { Peering: { PeerThroughMeshGateways: true } }).entry)
  })
  const { proxyConfig } = await proxies.get({ id: 'gw' }, watchOptions(''))
  const names = JSON.stringify(proxyConfigToJson(proxyConfig)).match(/server\.\w+\.peering\.[\w.]+/g)
  assert.deepEqual(names, ['server.dc1.peering.one.consul', PeerServerName])
})

test('on Kubernetes, a gateway has no route to an acceptor unless the mesh entry asks for it', async (t) => {
  const datacenters = await federation(['dc1'])
  t.after(() => datacenters.close())
  const { state } = datacenters.of('dc1')
  await state.write((tx) => {
    tx.putNode(Node.of({ Node: 'pods', Address: '10.0.0.1', Meta: { 'synthetic-node': 'true' } }))
    tx.putService('pods', NodeService.of({ Kind: 'mesh-gateway', ID: 'gw', Service: 'gw', Port: 443 }))
    tx.putPeering(Peering.of({ ID: '2', Name: 'dialed', PeerID: '3', PeerServerAddresses: ['10.0.0.2:443'] }))
  })
  assert.deepEqual(state.read(readPeeringStreamRoutes).value, { accepts: false, dialed: [] })
  await state.write((tx) => tx.putPeering(Peering.of({ ID: '1', Name: 'accepted' })))
  assert.deepEqual(state.read(readPeeringStreamRoutes).value, { accepts: true, dialed: [] })
})
