/**
 * Federation states: writes in the primary, timestamps, deletion, and reads in primary and secondary.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { CheckServiceNode, encode, FederationState, Node, NodeService, ZERO_TIME } from '#codec'
import { federationState } from '../index.ts'
import { type Datacenter, type Federation, federation } from '../testing/fixture.ts'

let all: Federation
let dc1: Datacenter
let dc2: Datacenter
before(async () => {
  all = await federation(['dc1', 'dc2'])
  dc1 = all.of('dc1')
  dc2 = all.of('dc2')
})
after(() => all.close())

const apply = (where: Datacenter, Op: string, State: FederationState | null) =>
  where.endpoints.call(federationState.apply, federationState.apply.args.of({ Op, State }))
const list = (where: Datacenter) => where.endpoints.call(federationState.list, federationState.list.args.of())
const gateways = (where: Datacenter) =>
  where.endpoints.call(federationState.listMeshGateways, federationState.listMeshGateways.args.of())

const gateway = CheckServiceNode.of({
  Node: Node.of({ Node: 'g', Address: '192.0.2.9' }),
  Service: NodeService.of({ Kind: 'mesh-gateway', ID: 'gw', Service: 'mesh-gateway', Port: 8443 }),
})

test('FederationState.Apply from a secondary is stored in the primary, and a missing timestamp is set', async () => {
  assert.equal(await apply(dc2, 'upsert', FederationState.of({ Datacenter: 'dc2', MeshGateways: [gateway] })), true)
  const [state] = (await list(dc1)).States ?? []
  assert.equal(state?.Datacenter, 'dc2')
  assert.notEqual(state?.UpdatedAt, ZERO_TIME)
  assert.equal(state?.PrimaryModifyIndex, state?.ModifyIndex)
})

test('FederationState.ListMeshGateways lists datacenters with gateways; a secondary uses its own replica', async () => {
  await apply(dc1, 'upsert', FederationState.of({ Datacenter: 'dc1' }))
  assert.deepEqual(Object.keys((await gateways(dc1)).DatacenterNodes ?? {}), ['dc2'])
  assert.deepEqual((await gateways(dc2)).DatacenterNodes, {})
  await dc2.state.write((tx) =>
    tx.putFederationState(FederationState.of({ Datacenter: 'dc2', MeshGateways: [gateway], PrimaryModifyIndex: 77 })),
  )
  assert.equal((await gateways(dc2)).DatacenterNodes?.dc2?.[0]?.Service?.Port, 8443)
  assert.equal((await list(dc2)).States?.[0]?.PrimaryModifyIndex, 77)
})

test('a secondary reports an unreachable primary and writes nothing locally', async () => {
  all.silent.add('dc1')
  const before = dc2.state.index
  const state = FederationState.of({ Datacenter: 'dc2' })
  await assert.rejects(apply(dc2, 'upsert', state), /^\w*Error: Remote DC has no server currently reachable/)
  assert.equal(dc2.state.index, before)
  assert.equal((await list(dc2)).States?.length, 1, 'reads still work')
  all.silent.delete('dc1')
})

test('a datacenter mistaken for the primary returns an error instead of forwarding in a loop', async () => {
  const shape = federationState.apply.args
  const args = shape.of({ Op: 'upsert', Datacenter: 'dc2', State: FederationState.of({ Datacenter: 'dc3' }) })
  await assert.rejects(
    dc2.endpoints.handle('FederationState.Apply', encode(shape, args), { remote: 'test', isServerOf: () => true }),
    {
      message: 'Cannot run FederationState.Apply in "dc2": not the primary datacenter. The primary is "dc1"',
    },
  )
})

test('a second datacenter with the same name is rejected while a server of the first is alive, and the error names both', async () => {
  const server = (ID: string, Address: string) => ({ ID, Name: 's1', Address })
  const [first, again, second] = [
    server('a', '10.0.0.1:8300'),
    server('b', '10.0.0.2:8300'),
    server('c', '10.9.0.1:8300'),
  ]
  const told = (...Servers: (typeof first)[]) =>
    apply(dc1, 'upsert', FederationState.of({ Datacenter: 'dc4', Servers }))
  all.alive.set('dc4', ['a', 'b', 'c'])
  await told(first, again)
  await assert.rejects(told(second), {
    message:
      /"dc4" is taken: it belongs to "s1" at 10.0.0.1:8300, "s1" at 10.0.0.2:8300, so the claim by "s1" at 10.9.0.1:8300 was rejected$/,
  })
  await assert.rejects(told(), /"dc4" is taken: .*unidentified servers was rejected$/)
  // Replace the datacenter's servers one at a time.
  await told(again)
  all.alive.set('dc4', ['c'])
  await told(second)
  await apply(dc1, 'delete', FederationState.of({ Datacenter: 'dc4' }))
})

test('FederationState.Apply deletes, and rejects invalid requests', async () => {
  assert.equal(await apply(dc1, 'delete', FederationState.of({ Datacenter: 'dc2' })), true)
  assert.deepEqual((await gateways(dc1)).DatacenterNodes, {})
  await assert.rejects(apply(dc1, 'merge', FederationState.of({ Datacenter: 'dc2' })), /operation "merge"/)
  await assert.rejects(apply(dc1, 'upsert', null), /Must provide a federation state/)
  await assert.rejects(apply(dc1, 'upsert', FederationState.of()), /Must provide a federation state/)
})

test('a datacenter cannot store a second federation state under a name that its certificate also matches', async () => {
  for (const Datacenter of ['*', 'DC2']) {
    const shape = federationState.apply.args
    const body = encode(shape, shape.of({ Op: 'upsert', State: FederationState.of({ Datacenter }) }))
    const caller = { remote: 'test', isServerOf: () => true }
    await assert.rejects(dc1.endpoints.handle('FederationState.Apply', body, caller), /invalid datacenter name/)
  }
})
