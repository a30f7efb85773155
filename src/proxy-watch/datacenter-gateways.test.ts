/**
 * Tests which WAN addresses of another datacenter's mesh gateways the proxies get.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CheckServiceNode, NodeService } from '#codec'
import { gatewayAddressTag, TunnelTopology, tunnelMeta } from '#mesh'
import type { ReadTx, State } from '#state'
import { onePerWanAddress, readLostPrimaries, readTunnelTopology } from './datacenter-gateways.ts'

function gatewayAt(published: readonly string[]) {
  const tags = published.map((Address, at) => [gatewayAddressTag('wan', at), { Address, Port: 443 }])
  return CheckServiceNode.of({ Service: NodeService.of({ TaggedAddresses: Object.fromEntries(tags) }) })
}
const wanOf = ({ Service }: CheckServiceNode) => Service?.TaggedAddresses?.['wan']?.Address
const dialed = (published: readonly string[], ...own: string[]) =>
  onePerWanAddress([gatewayAt(published)], () => own).map(wanOf)

test('onePerWanAddress() selects all addresses of one family that the server has', () => {
  const [v4, v6] = [['192.0.2.1', '192.0.2.2'], ['2001:db8::1']]
  assert.deepEqual(dialed([...v4, ...v6], 'fd00::1', '10.0.0.1'), v4)
  assert.deepEqual(dialed([...v4, ...v6], 'fd00::1'), v6)
  assert.deepEqual(dialed([...v6, ...v4, 'lb.example'], '10.0.0.1'), [...v4, 'lb.example'])
  assert.deepEqual(dialed(v4, 'fd00::1'), v4)
  assert.deepEqual(dialed([...v6, ...v4]), v6)
})

test('sidecars get two addresses of each gateway, and mesh gateways get all', () => {
  const all = ['a', 'b', 'c', 'd']
  const federationStates = new Map([['dc2', { MeshGateways: [gatewayAt(all), gatewayAt(['e'])] }]])
  const tx = { federationStates, federationTrust: () => undefined } as unknown as ReadTx
  assert.deepEqual(
    readTunnelTopology({} as State, tx, 'dc1')
      .gateways('dc2')
      .map(wanOf),
    ['a', 'b', 'e'],
  )
  assert.deepEqual(dialed(all), all)
})

test('a lost primary is a hub only while there is no other', () => {
  const Members = [{ Datacenter: 'dc1', Lost: true }, { Datacenter: 'dc2' }]
  const lost = readLostPrimaries({ federationTrust: () => ({ Members }) } as unknown as ReadTx)
  const gateways = () => [CheckServiceNode.of({ Service: NodeService.of({ Meta: tunnelMeta('accept') }) })]
  const hubsAmong = (...names: string[]) =>
    new TunnelTopology({ primary: 'dc3', lost, datacenters: () => names, gateways }).hubs
  assert.deepEqual(hubsAmong('dc1', 'dc2', 'dc3'), ['dc3', 'dc2'])
  assert.deepEqual(hubsAmong('dc1'), ['dc1'])
})
