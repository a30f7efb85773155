/**
 * Tests publishing and replicating service records: their traffic, their repair after faults, and their limits.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock } from '#base'
import { FederatedService, FederationMember, FederationState, FederationStateRequest, Node, NodeService } from '#codec'
import { federationState, findClusterSetService, readRemoteServices } from '#endpoints'
import { NO_SERVICE_LISTS, type ServiceLists, serviceExportId } from '#mesh'
import { federatedServiceKey } from '#state'
import { eventually } from '../../../test/support/eventually.ts'
import { dependencies } from '../replication/testing/replication-fixture.ts'
import { exportOf, publishingFederation, putExported } from '../testing/services-fixture.ts'
import { LocalServices } from './local-services.ts'
import { ServiceRecordPublisher } from './record-publisher.ts'
import { reapServiceRecords } from './upkeep.ts'

const range = (length: number, first = 0) => Array.from({ length }, (_, at) => first + at)

async function threeDatacenters(t: TestContext) {
  const clock = new ManualClock()
  const all = await publishingFederation(['dc1', 'dc2', 'dc3'], clock)
  t.after(() => all.close())
  const [dc1, dc2, dc3] = [all.members[0]!, all.members[1]!, all.members[2]!]
  const until = (what: string, holds: Parameters<typeof eventually>[1], stepMs = 250) =>
    eventually(what, () => {
      clock.advance(stepMs)
      return holds()
    })
  const imports = async () =>
    (await dc3.list()).Imports?.map(
      (each) => `${serviceExportId(each)} ${each.Sources?.[0]?.Slices?.[0]?.Endpoints?.length ?? 0}`,
    )
  const expectImports = (...expected: string[]) =>
    until('dc3 has the imports', async () => assert.deepEqual(await imports(), expected))
  const put = (id: string, pods: number) => dc2.state.write((tx) => putExported(tx, exportOf(id, range(pods))))
  const send = (request: Partial<FederationStateRequest>) => {
    const State = FederationState.of({ Datacenter: 'dc2' })
    return dc2.endpoints.call(federationState.apply, FederationStateRequest.of({ Op: 'services', State, ...request }))
  }
  await put('shop/api', 200)
  await expectImports('shop/api 200')
  // A publisher repeats its first write until that has come back, so compare the versions too.
  const versionsIn = ({ state }: typeof dc1) =>
    state.read((tx) => tx.federationStates.all().map(({ UpdatedAt }) => UpdatedAt)).value
  await until('all states are replicated', () => {
    assert.equal(versionsIn(dc1).length, 3)
    for (const each of [dc2, dc3]) assert.deepEqual(versionsIn(each), versionsIn(dc1))
  })
  return { ...all, clock, dc1, dc2, dc3, until, expectImports, put, send }
}

test('an endpoint change costs a datacenter less than 2 KiB, and wakes no proxy', async (t) => {
  const { dc2, dc3, traffic, put, expectImports } = await threeDatacenters(t)
  await put('shop/api', 199)
  await expectImports('shop/api 199')
  const { value, watch } = dc3.state.read((tx) => findClusterSetService(tx, 'dc3', 'shop_api'))
  assert.equal(value?.Exporters?.[0]?.Datacenter, 'dc2')
  const { names } = dc3.state.read((tx) => readRemoteServices(tx, tx.federationStates.get('dc2')!)).value
  assert.deepEqual([...names.keys()].sort(), ['shop_api', 'shop_api?port=metrics'])
  traffic.clear()
  await put('shop/api', 200)
  await expectImports('shop/api 200')
  assert.ok(traffic.get('dc3')! < 2_048, `${traffic.get('dc3')} bytes`)
  assert.equal(watch.fired, false)
  assert.deepEqual((await dc2.list()).Shared, ['shop/api'])
  await put('shop/api', 3)
  await expectImports('shop/api 3')
  await dc2.state.write((tx) => tx.deleteServiceExport('shop/api'))
  await expectImports()
})

test('replicas resync in pages, and records that a replica or the primary has lost come back', async (t) => {
  const { dc1, dc2, dc3, put, until, expectImports } = await threeDatacenters(t)
  const lose = ({ state }: typeof dc1) =>
    state.write((tx) => tx.deleteFederatedService({ Datacenter: 'dc2', Service: 'shop_api', Shard: 0 }))
  await lose(dc3)
  await put('shop/api', 201)
  await expectImports('shop/api 201')
  await lose(dc1)
  await until('the record is published again', async () => (await dc1.list()).Imports?.length === 1, 5_000)

  dc3.replicators.stop()
  const Annotations = { large: 'x'.repeat(8_000) }
  await dc2.state.write((tx) => {
    tx.deleteServiceExport('shop/api')
    for (const at of range(80, 10)) putExported(tx, { ...exportOf(`bank/s${at}`, [1]), Annotations })
  })
  await until('the primary has the exports', async () => (await dc1.list()).Imports?.length === 80)
  await dc2.state.write((tx) => {
    tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
    tx.putService('n1', NodeService.of({ Kind: 'mesh-gateway', ID: 'gw', Service: 'gw', Port: 8443 }))
  })
  const hasGateway = ({ state }: typeof dc1) =>
    state.read((tx) => tx.federationStates.get('dc2')?.MeshGateways?.length === 1).value
  await until('the primary has the gateway', () => hasGateway(dc1))
  dc3.replicators.start(dc3.endpoints)
  await until('the gateway is replicated', () => hasGateway(dc3), 0)
  assert.equal((await dc3.list()).Imports?.length, 1, 'gateways go ahead of the resync')
  await expectImports(...range(80, 10).map((at) => `bank/s${at} 1`))
})

test('no import is ever missing while service records replace the stored lists', async (t) => {
  const { dc1, dc2, dc3, withoutRecords, until, expectImports, send } = await threeDatacenters(t)
  const seen = new Set<number | undefined>()
  const observe = () => {
    const { value, watch } = dc3.state.read((tx) => findClusterSetService(tx, 'dc3', 'shop_api'))
    seen.add(value?.Exporters?.length)
    watch.onFire(observe)
  }
  observe()
  withoutRecords.add('dc2')
  const { KubernetesServices } = new LocalServices(dc2.state).read().lists
  const ServiceExports = [exportOf('shop/api', range(5))]
  const stored = FederationState.of({ Datacenter: 'dc2', KubernetesServices, ServiceExports })
  await dc1.state.write((tx) => tx.putFederationState(stored))
  await expectImports('shop/api 5')
  await send({ Services: { Put: null, Delete: [{ Datacenter: 'dc2', Service: 'shop_api', Shard: 0 }] } })
  const State = FederationState.of({ Datacenter: 'dc2', HasServiceRecords: true })
  assert.equal(await send({ Op: 'upsert', State }), false)
  withoutRecords.clear()
  dc2.publisher.recheck()
  await until(
    'records count again',
    () => dc3.state.read((tx) => tx.federationStates.get('dc2')!.HasServiceRecords).value,
    5_000,
  )
  await expectImports('shop/api 200')
  assert.deepEqual([...seen], [1])
})

test("a replica reports the primary's index", async (t) => {
  const { dc1, dc3, until } = await threeDatacenters(t)
  const reported = async ({ endpoints }: typeof dc1) => {
    const { State } = await endpoints.call(federationState.get, federationState.get.args.of({ Datacenter: 'dc2' }))
    return [State?.PrimaryModifyIndex, State?.ReplicatedIndex]
  }
  await until('the indexes match', async () => assert.deepEqual(await reported(dc3), await reported(dc1)))
})

test('a member writes only its own records, cannot backdate them, and loses them on eviction', async (t) => {
  const { dc1, dc2, dc3, send, put, until } = await threeDatacenters(t)
  const write = (fields: Partial<FederatedService>) =>
    send({ Services: { Put: [FederatedService.of({ Datacenter: 'dc2', Service: 'a', ...fields })], Delete: null } })
  await assert.rejects(write({ Datacenter: 'dc3' }), /another datacenter/)
  await assert.rejects(send({ State: FederationState.of({ Datacenter: 'dc3' }) }), /dc3/)
  for (const fields of [{ Service: 'a\0b' }, { Shard: 65 }, { Names: ['x'.repeat(300_000)] }])
    await assert.rejects(write(fields), /invalid or too large/)
  const setMember = (fields: Partial<FederationMember>) => {
    const Members = [FederationMember.of({ Datacenter: 'dc2', Status: 'active', ...fields })]
    return dc1.state.write((tx) => tx.updateFederationTrust((trust) => ({ ...trust, Primary: 'dc1', Members })))
  }
  await put('shop/new', 1)
  await until('the export is stored', async () => (await dc1.list()).Imports?.length === 2)
  dc2.publisher.stop()
  dc2.replicators.stop()
  dc3.replicators.stop()
  await assert.rejects(async () => {
    for (const at of range(110)) await write({ Service: `s${at}`, Names: Array(1_900).fill('s') })
  }, /reached its quota/)

  await setMember({ JoinedBy: 'invitation' })
  const Put = [FederatedService.of({ Datacenter: 'dc2', Service: 'shop_old', Export: exportOf('shop/old', []) })]
  const forged = { Op: 'services', State: FederationState.of({ Datacenter: 'dc2' }), Services: { Put, Delete: null } }
  await dc1.endpoints.call(federationState.apply, FederationStateRequest.of(forged))
  assert.ok(dc1.state.read((tx) => tx.federatedServices.get(Put[0]!)!.Export!.NotBefore).value > 1)

  reapServiceRecords(t.signal, { ...dependencies, state: dc1.state })
  await setMember({ Status: 'evicted' })
  await dc1.state.write((tx) => tx.deleteFederationState('dc2'))
  const isEmpty = ({ state }: typeof dc1) => state.read((tx) => tx.federatedServices.publishers()).value.length === 0
  await until('the primary has deleted the records', () => isEmpty(dc1))
  dc3.replicators.start(dc3.endpoints)
  await until('the replica has deleted the records', () => isEmpty(dc3))
})

test('the quota refuses new services before new exports, per namespace, and evicts nothing', async () => {
  const stored = new Map<string, FederatedService>()
  const publisher = new ServiceRecordPublisher('dc2', {
    ...dependencies,
    limitBytes: 20_000,
    write: async ({ Put, Delete }) => {
      for (const record of Put ?? []) stored.set(federatedServiceKey(record), record)
      for (const key of Delete ?? []) stored.delete(federatedServiceKey(key))
    },
  })
  const publish = async (lists: Partial<ServiceLists>) => {
    await publisher.publish({ ...NO_SERVICE_LISTS, ...lists }, [...stored.values()])
    return new Map([...stored.values()].flatMap((each) => (each.Shard === 0 ? [[each.Service, each]] : [])))
  }
  const first = exportOf('shop/z', [1])
  await publish({ Services: ['shop_y'], ServiceExports: [first] })
  const Services = [...range(100).map((at) => `shop_s${at}`), 'shop_y', 'bank_db']
  const full = await publish({ Services, ServiceExports: [first, exportOf('shop/late', [1])] })
  assert.deepEqual(
    ['shop_s99', 'shop_y', 'shop_z', 'shop_late', 'bank_db'].filter((name) => !full.has(name)),
    ['shop_s99'],
  )
  const grown = await publish({ Services, ServiceExports: [exportOf('shop/z', range(400, 2))] })
  assert.equal(grown.get('shop_z')?.Export?.EndpointsOmitted, true)
  assert.doesNotMatch(JSON.stringify([...stored.values()]), /10\.8\.0\.1"/)
})
