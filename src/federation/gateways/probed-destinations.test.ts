/**
 * Tests which of a peer's addresses a server probes. Nothing is dialed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CheckServiceNode, ImportedService, Node, NodeService, Peering } from '#codec'
import { node, withState } from '../../state/testing/test-state.ts'
import { readProbedPeers } from './probed-destinations.ts'

test("a peer cannot point the probes at this datacenter's nodes or names", () =>
  withState(async (state) => {
    const foreign = ['192.0.2.1', 'gateway.east.example']
    const own = ['10.0.0.1', '::ffff:10.0.0.1', 'vault', 'db.shop.svc', 'db.shop.svc.cluster.local']
    const Gateways = [...foreign, ...own].map((Address) =>
      CheckServiceNode.of({ Node: Node.of(), Service: NodeService.of({ Address, Port: 443 }) }),
    )
    await state.write((tx) => {
      tx.putNode(node('n1', { Address: '10.0.0.1' }))
      tx.putPeering(Peering.of({ ID: 'p', Name: 'east' }))
      tx.putImportedService(ImportedService.of({ PeeringID: 'p', Name: 'db', Gateways }))
    })
    const probed = state.read(readProbedPeers).value.flatMap(({ addresses }) => addresses.map(({ host }) => host))
    assert.deepEqual(probed.sort(), foreign)
  }))
