/**
 * Tests what a datacenter publishes about its Kubernetes Services, also to primaries that drop the extension.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, Metrics, resolveDefaults, silentLogger, systemRandom } from '#base'
import {
  ConnectProxyConfig,
  encode,
  FederatedKubernetesService,
  FederationState,
  KubernetesService,
  KubernetesServicePort,
  Node,
  NodeService,
  ServiceVirtualIp,
} from '#codec'
import { groupByService, NO_SERVICE_LISTS, POD_MANAGED_BY_META_VALUE } from '#mesh'
import { State } from '#state'
import { MAX_TRANSACTION_BYTES, openMemoryStore } from '#store'
import {
  diffFederationStates,
  FEDERATION_STATE_REPUBLISH_MS,
  FederationStateAntiEntropy,
} from '../gateways/federation-states.ts'
import { fitInlineLists, spaceForLists } from './inline-lists.ts'
import { LocalServices } from './local-services.ts'

const Ports = [
  KubernetesServicePort.of({ Port: 80, Protocol: 'http', Default: true }),
  KubernetesServicePort.of({ Port: 9090, Name: 'metrics' }),
]
const record = (Service: string, fields: Partial<KubernetesService> = {}) =>
  KubernetesService.of({ ID: Service, Service, ClusterIPs: ['10.96.0.7'], Ports, AppliesToVirtualIPs: true, ...fields })

async function datacenter(t: TestContext) {
  const dependencies = { clock: new ManualClock(), log: silentLogger, random: systemRandom }
  const engine = await openMemoryStore()
  const state = await State.open({ ...dependencies, engine, metrics: new Metrics(), datacenter: 'dc2' })
  t.after(async () => {
    await state.close()
    await engine.close()
  })
  const put = (records: readonly KubernetesService[], withAddress: readonly string[]) =>
    state.write((tx) => {
      for (const each of records) tx.putKubernetesService(each)
      for (const Service of withAddress) tx.putVirtualAddress(ServiceVirtualIp.of({ Service, Address: '240.0.0.1' }))
    })
  const published = () => {
    const all = new LocalServices(state).read().lists
    const { lists, omitted } = fitInlineLists(all, NO_SERVICE_LISTS, spaceForLists(FederationState.of()))
    return {
      names: lists.Services,
      records: lists.KubernetesServices ?? [],
      omitted: omitted.get('federated_kubernetes_services') ?? [],
    }
  }
  return { dependencies, state, put, published }
}

test('only the ports and pods of services with a virtual IP are published', async (t) => {
  const { put, published } = await datacenter(t)
  const records = [record('api'), record('flat', { AppliesToVirtualIPs: false, Ports: null }), record('outside')]
  await put(records, ['api', 'api?host=api-0', 'api?host=api-1?dc=dc1', 'flat', 'outside?dc=dc1'])
  assert.deepEqual(published(), {
    names: ['api?port=metrics', 'flat'],
    records: [FederatedKubernetesService.of({ Service: 'api', Ports, Hosts: ['api-0'] })],
    omitted: [],
  })
})

test('2,000 Services fit into a federation state, and huge ones are omitted first', async (t) => {
  const { put, published } = await datacenter(t)
  for (let batch = 0; batch < 10; batch++) {
    const names = Array.from({ length: 200 }, (_, index) => `namespace-${batch}_service-${index}`)
    await put(
      names.map((name) => record(name)),
      names,
    )
  }
  const many = Array.from({ length: 256 }, (_, Port) =>
    KubernetesServicePort.of({ Port, Name: `${Port}`.padEnd(63, 'x') }),
  )
  const huge = Array.from({ length: 30 }, (_, index) => `a-huge-${index}`)
  await put(
    huge.map((name) => record(name, { Ports: many })),
    huge,
  )
  const { records, omitted } = published()
  assert.ok(omitted.length > 0 && omitted.every((name) => huge.includes(name)))
  const Services = published().names
  assert.ok(records.some(({ Service }) => Service === 'namespace-9_service-99'))
  const sent = FederationState.of({ Services, KubernetesServices: records })
  assert.ok(encode(FederationState, sent).length < MAX_TRANSACTION_BYTES * 0.9)
})

test('a service with named ports is announced only together with them', async (t) => {
  const { state, put, published } = await datacenter(t)
  await put([record('api'), record('single', { Ports: Ports.slice(0, 1) })], ['api', 'single'])
  await state.write((tx) => {
    const sidecar = ConnectProxyConfig.of({ DestinationServiceName: 'API' })
    tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
    tx.putService('n1', NodeService.of({ Kind: 'connect-proxy', ID: 'p', Service: 'p', Proxy: sidecar }))
  })
  assert.deepEqual(published().names, ['api?port=metrics', 'single'])
})

test('a namespace with too many records loses its pods, then its ports, and displaces no other', async (t) => {
  const { put, published } = await datacenter(t)
  const wide = Array.from({ length: 30 }, (_, at) => KubernetesServicePort.of({ Port: at + 1, Name: `port-${at}` }))
  await put([record('shop_api', { Ports: wide })], ['shop_api', 'shop_api?host=api-0', 'greedy_0-0?host=a'])
  for (let batch = 0; batch < 20; batch++) {
    const names = Array.from({ length: 200 }, (_, index) => `greedy_${batch}-${index}`)
    await put(
      names.map((name) => record(name)),
      names,
    )
  }
  const { records, omitted } = published()
  const hostsOf = (name: string) => records.find(({ Service }) => Service === name)?.Hosts
  assert.ok(omitted.length > 1 && omitted.every((name) => name.startsWith('greedy_')))
  assert.deepEqual([hostsOf('shop_api'), hostsOf('greedy_0-0')], [['api-0'], null])
})

test('exceeding a limit of the federation state increments a metric', async (t) => {
  const { dependencies, state, put } = await datacenter(t)
  const many = Array.from({ length: 256 }, (_, Port) =>
    KubernetesServicePort.of({ Port, Name: `${Port}`.padEnd(63, 'x') }),
  )
  for (const name of Array.from({ length: 30 }, (_, index) => `huge-${index}`))
    await put([record(name, { Ports: many })], [name])
  const metrics = new Metrics()
  const publisher = new FederationStateAntiEntropy('dc2', {
    ...dependencies,
    metrics,
    state,
    servers: () => [],
    apply: async () => {},
  })
  t.after(() => publisher.stop())
  publisher.start()
  assert.deepEqual(
    [...metrics.counters.values()].map(({ name, labels }) => `${name} ${labels['limit']}`),
    ['hanse.catalog.limit_reached federated_kubernetes_services', 'hanse.catalog.limit_reached federated_names'],
  )
})

test('records are published again, slowly, until an upgraded primary stores them', async (t) => {
  const { dependencies, state, put } = await datacenter(t)
  let writes = 0
  let written: Promise<unknown> | undefined
  let isUpgraded = false
  const publisher = new FederationStateAntiEntropy('dc2', {
    metrics: new Metrics(),
    ...dependencies,
    state,
    servers: () => [],
    apply: async ({ State: sent }) => {
      assert.ok(sent)
      writes++
      written = state.write((tx) => tx.putFederationState(isUpgraded ? sent : { ...sent, KubernetesServices: null }))
      await written
    },
  })
  t.after(() => publisher.stop())
  const minutesPass = async (minutes: number) => {
    for (let step = 0; step < 10 * minutes; step++) {
      await written
      await new Promise(setImmediate)
      dependencies.clock.advance(FEDERATION_STATE_REPUBLISH_MS / 10)
    }
  }
  const stored = () => state.read((tx) => tx.federationStates.get('dc2')?.KubernetesServices).value
  await put([record('api')], ['api'])
  publisher.start()
  await minutesPass(3)
  assert.ok(writes <= 3, `${writes} writes`)
  isUpgraded = true
  await minutesPass(3)
  assert.deepEqual(stored()?.[0]?.Ports, Ports)
  const settled = writes
  await minutesPass(3)
  assert.equal(writes, settled)

  await put([], ['api?host=api-0'])
  await minutesPass(1)
  assert.deepEqual(stored()?.[0]?.Hosts, ['api-0'])
})

test('an upgraded secondary replaces a copy that lacks the records', () => {
  const KubernetesServices = [FederatedKubernetesService.of({ Service: 'api' })]
  const remote = [FederationState.of({ Datacenter: 'dc1', ModifyIndex: 7, KubernetesServices })]
  const copy = FederationState.of({ Datacenter: 'dc1', PrimaryModifyIndex: 7 })
  assert.deepEqual(diffFederationStates([copy], remote).upserts, remote)
  assert.deepEqual(diffFederationStates([{ ...copy, KubernetesServices }], remote).upserts, [])
})

test('from defaults 0.3, a pod without ports is published as a caller, with no name to call', async (t) => {
  const { state } = await datacenter(t)
  await state.write((tx) => {
    const [sidecar, Meta] = [
      ConnectProxyConfig.of({ DestinationServiceName: 'job' }),
      { 'managed-by': POD_MANAGED_BY_META_VALUE },
    ]
    tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
    tx.putService('n1', NodeService.of({ Kind: 'connect-proxy', ID: 'p', Service: 'p', Meta, Proxy: sidecar }))
  })
  const namesWith = (generation: '0.2' | '0.3') =>
    groupByService('dc2', new LocalServices(state, resolveDefaults(generation)).read().lists).map(({ Names }) => Names)
  assert.deepEqual([namesWith('0.2'), namesWith('0.3')], [[['job']], [null]])
})
