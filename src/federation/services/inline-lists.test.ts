/**
 * Tests which exports a datacenter publishes, also to primaries that drop or lose them.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, Metrics, silentLogger, systemRandom } from '#base'
import {
  ExportedEndpoint,
  ExportedEndpointSlice,
  encode,
  FederatedKubernetesService,
  FederationState,
  Node,
  NodeService,
  ServiceExport,
} from '#codec'
import { NO_SERVICE_LISTS, serviceExportId } from '#mesh'
import { State } from '#state'
import { openMemoryStore } from '#store'
import {
  diffFederationStates,
  FEDERATION_STATE_REPUBLISH_MS,
  FederationStateAntiEntropy,
} from '../gateways/federation-states.ts'
import { fitInlineLists } from './inline-lists.ts'
import { LocalServices } from './local-services.ts'

function exported(Namespace: string, Name: string, pods: number, fields: Partial<ServiceExport> = {}) {
  const Endpoints = Array.from({ length: pods }, (_, at) => ExportedEndpoint.of({ Address: `10.0.0.${at}` }))
  const Slices = pods === 0 ? null : [ExportedEndpointSlice.of({ AddressType: 'IPv4', Endpoints })]
  return ServiceExport.of({ Namespace, Name, Slices, ...fields })
}
const sizeOf = (records: readonly ServiceExport[]) =>
  records.reduce((sum, each) => sum + encode(ServiceExport, each).length, 0)

async function datacenter(t: TestContext, records: readonly ServiceExport[]) {
  const dependencies = { clock: new ManualClock(), log: silentLogger, random: systemRandom, metrics: new Metrics() }
  const engine = await openMemoryStore()
  const state = await State.open({ ...dependencies, engine, datacenter: 'dc2' })
  const primary = { writes: 0, storesExports: true, written: Promise.resolve() as Promise<unknown> }
  const publisher = new FederationStateAntiEntropy('dc2', {
    ...{ ...dependencies, state, servers: () => [] },
    apply: async ({ State: sent }) => {
      assert.ok(sent)
      primary.writes++
      const stored = primary.storesExports ? sent : { ...sent, ServiceExports: null }
      primary.written = state.write((tx) => tx.putFederationState(stored))
      await primary.written
    },
  })
  t.after(async () => {
    publisher.stop()
    await state.close()
    await engine.close()
  })
  await state.write((tx) => {
    tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
    tx.putMultiClusterSettings({ Enabled: true })
    for (const each of records) tx.putServiceExport(each)
  })
  let Port = 0
  return {
    ...{ state, primary, publisher },
    within: (limitBytes: number) => {
      const { lists, omitted } = fitInlineLists(new LocalServices(state).read().lists, NO_SERVICE_LISTS, limitBytes)
      return { records: lists.ServiceExports ?? [], omitted: omitted.get('federated_service_exports') }
    },
    stored: () => state.read((tx) => tx.federationStates.get('dc2')?.ServiceExports?.length).value,
    /** Advances the clock in ten steps, and changes a sidecar in each step to wake the publisher. */
    pass: async (ms: number) => {
      for (let step = 0; step < 10; step++) {
        const sidecar = NodeService.of({ Kind: 'connect-proxy', ID: 'p', Service: 'p', Port: ++Port })
        await state.write((tx) => tx.putService('n1', sidecar))
        for (const delayMs of [25, ms / 10]) {
          await primary.written
          await new Promise(setImmediate)
          dependencies.clock.advance(delayMs)
        }
      }
    },
  }
}

test('the endpoints of a ClusterIP Service displace no export and no headless endpoint of any namespace', async (t) => {
  const needed = [...'abcdefghij'].map((name) => exported('large', name, 2, { Headless: true }))
  const { within } = await datacenter(t, [...needed, exported('small', 'api', 20)])
  const { records, omitted } = within(sizeOf(needed) + 200)
  assert.deepEqual([records.length, omitted], [11, ['small_api']])
  assert.deepEqual([records.at(-1)?.Slices, records.at(-1)?.EndpointsOmitted], [null, true])
})

test('the namespace that uses the most space loses its newest exports', async (t) => {
  const greedy = [...'abcd'].map((name, at) => exported('greedy', name, 0, { CreatedAt: 9 - at }))
  const shop = exported('shop', 'db', 1, { Headless: true, CreatedAt: 99 })
  const limitBytes = sizeOf([shop, ...greedy.slice(1)])
  const { records, omitted } = (await datacenter(t, [...greedy, shop])).within(limitBytes)
  assert.deepEqual(
    [records.map(serviceExportId), omitted],
    [['greedy/b', 'greedy/c', 'greedy/d', 'shop/db'], ['greedy_a']],
  )
  assert.equal(sizeOf(records), limitBytes)
})

test('exports are published once a minute until an upgraded primary stores them, and then no more', async (t) => {
  const { primary, publisher, pass, stored } = await datacenter(t, [
    exported('shop', 'api', 1, { Labels: { b: '', 1: '' } }),
  ])
  primary.storesExports = false
  publisher.start()
  await pass(FEDERATION_STATE_REPUBLISH_MS / 2)
  assert.equal(primary.writes, 1)
  primary.storesExports = true
  await pass(FEDERATION_STATE_REPUBLISH_MS)
  assert.equal(stored(), 1)
  await pass(3 * FEDERATION_STATE_REPUBLISH_MS)
  assert.equal(primary.writes, 2)
})

test('exports that a restored primary has lost are published again at once', async (t) => {
  const { state, publisher, pass, stored } = await datacenter(t, [exported('shop', 'api', 1)])
  publisher.start()
  // The restore comes before the publisher has seen its own write.
  await state.write((tx) => tx.putFederationState(FederationState.of({ Datacenter: 'dc2' })))
  assert.equal(stored(), undefined)
  await pass(100)
  assert.equal(stored(), 1)
})

test('an upgraded secondary replaces a copy that lacks the exports', () => {
  const ServiceExports = [exported('shop', 'api', 0)]
  const remote = [FederationState.of({ Datacenter: 'dc1', ModifyIndex: 7, ServiceExports })]
  const copy = FederationState.of({ Datacenter: 'dc1', PrimaryModifyIndex: 7 })
  assert.deepEqual(diffFederationStates([copy], remote).upserts, remote)
  assert.deepEqual(diffFederationStates([{ ...copy, ServiceExports }], remote).upserts, [])
})

test('new services displace nothing that is published, and an export is never listed without its ports', () => {
  const listsOf = (names: readonly string[], exports: readonly string[]) => ({
    Services: names.map((name) => `shop_${name}`),
    KubernetesServices: names.map((name) => FederatedKubernetesService.of({ Service: `shop_${name}` })),
    ServiceExports: exports.map((name) => exported('shop', name, 0)),
  })
  const names = ['checkout', ...Array.from({ length: 6_000 }, (_, at) => `${at}`.padEnd(60, 'x'))]
  for (const spaceBytes of [1_000, 900_000]) {
    const full = fitInlineLists(listsOf(names, ['checkout']), listsOf(['checkout'], ['checkout']), spaceBytes).lists
    const late = 'z'.repeat(63)
    const { lists } = fitInlineLists(listsOf([...names, late], ['checkout', late]), full, spaceBytes)
    assert.deepEqual(lists.KubernetesServices, full.KubernetesServices)
    assert.deepEqual(
      [lists.Services?.[0], lists.ServiceExports?.map(serviceExportId)],
      ['shop_checkout', ['shop/checkout']],
    )
  }
})
