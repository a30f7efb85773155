/**
 * Tests what a datacenter publishes about its Kubernetes Services.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, Metrics, silentLogger, systemRandom } from '#base'
import {
  ConnectProxyConfig,
  FederatedKubernetesService,
  FederationState,
  KubernetesService,
  KubernetesServicePort,
  Node,
  NodeService,
  ServiceVirtualIp,
} from '#codec'
import { groupByService, POD_MANAGED_BY_META_VALUE } from '#mesh'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { diffFederationStates } from '../gateways/federation-states.ts'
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
    const { lists } = new LocalServices(state).read()
    return { names: lists.Services, records: lists.KubernetesServices }
  }
  return { state, put, published }
}

test('only the ports and pods of services with a virtual IP are published', async (t) => {
  const { put, published } = await datacenter(t)
  const records = [record('api'), record('flat', { AppliesToVirtualIPs: false, Ports: null }), record('outside')]
  await put(records, ['api', 'api?host=api-0', 'api?host=api-1?dc=dc1', 'flat', 'outside?dc=dc1'])
  assert.deepEqual(published(), {
    names: ['api?port=metrics', 'flat'],
    records: [FederatedKubernetesService.of({ Service: 'api', Ports, Hosts: ['api-0'] })],
  })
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

test('a secondary replaces a stored copy that lacks the records', () => {
  const KubernetesServices = [FederatedKubernetesService.of({ Service: 'api' })]
  const remote = [FederationState.of({ Datacenter: 'dc1', ModifyIndex: 7, KubernetesServices })]
  const copy = FederationState.of({ Datacenter: 'dc1', PrimaryModifyIndex: 7 })
  assert.deepEqual(diffFederationStates([copy], remote).upserts, remote)
  assert.deepEqual(diffFederationStates([{ ...copy, KubernetesServices }], remote).upserts, [])
})

test('a pod without ports is published as a caller, with no name to call', async (t) => {
  const { state } = await datacenter(t)
  await state.write((tx) => {
    const [sidecar, Meta] = [
      ConnectProxyConfig.of({ DestinationServiceName: 'job' }),
      { 'managed-by': POD_MANAGED_BY_META_VALUE },
    ]
    tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
    tx.putService('n1', NodeService.of({ Kind: 'connect-proxy', ID: 'p', Service: 'p', Meta, Proxy: sidecar }))
  })
  const records = groupByService('dc2', new LocalServices(state).read().lists)
  assert.deepEqual(
    records.map(({ Names }) => Names),
    [null],
  )
})
