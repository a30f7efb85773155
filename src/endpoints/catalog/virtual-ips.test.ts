/**
 * Virtual IP allocation: which services get an IP, when it is released, and uniqueness.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ManualClock, Metrics, silentLogger, systemClock } from '#base'
import {
  AssignServiceManualVIPsRequest,
  ConnectProxyConfig,
  DiscoveryChainRequest,
  FederationMember,
  FederationState,
  Node,
  NodeService,
  RegisterRequest,
  ReservedVirtualIps,
  ServiceConnect,
  ServiceDefaults,
  ServiceIntentions,
  ServiceSpecificRequest,
  ServiceVirtualIp,
  TerminatingGateway,
} from '#codec'
import { eventually } from '../../../test/support/eventually.ts'
import { catalog, discoveryChain, internal, startVirtualIpReconciler } from '../index.ts'
import { federation } from '../testing/fixture.ts'
import { VIRTUAL_IP_BLOCKS, VIRTUAL_IP_REUSE_MS } from './virtual-ip-pool.ts'
import { assignVirtualIps } from './virtual-ips.ts'

test('each mesh service has a virtual IP until nothing refers to its name', async (context) => {
  const all = await federation(['dc1', 'dc2'])
  const { state, endpoints } = all.of('dc1')
  const stop = startVirtualIpReconciler(state, { clock: systemClock, log: silentLogger, metrics: new Metrics() })
  context.after(() => {
    stop()
    return all.close()
  })
  const addresses = () =>
    Object.fromEntries(state.read((tx) => tx.virtualAddresses.all()).value.map((one) => [one.Service, one.Address]))
  const has = (expected: object) =>
    eventually('virtual IPs are allocated', () => assert.deepEqual(addresses(), expected))
  const sidecarOf = (service: string) =>
    NodeService.of({
      ...{ Kind: 'connect-proxy', ID: `${service}-proxy`, Service: `${service}-proxy`, Port: 21_000 },
      Proxy: ConnectProxyConfig.of({ DestinationServiceName: service }),
    })

  await state.write((tx) => {
    tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
    for (const service of ['plain', 'web']) tx.putService('n1', NodeService.of({ ID: service, Service: service }))
    tx.putService('n1', sidecarOf('web'))
  })
  await has({ web: '240.0.0.1' })
  // A wildcard is not a service.
  for (const Name of ['*', 'prod_*']) await state.write((tx) => tx.putConfigEntry(ServiceIntentions.of({ Name })))
  await state.write((tx) => tx.putConfigEntry(ServiceDefaults.of({ Name: 'db' })))
  await has({ db: '240.0.0.2', web: '240.0.0.1' })

  await state.write((tx) => tx.deleteService('n1', 'web-proxy'))
  await state.write((tx) => tx.putService('n1', sidecarOf('api')))
  await has({ api: '240.0.0.3', db: '240.0.0.2', web: '240.0.0.1' })
  await state.write((tx) => tx.deleteService('n1', 'web'))
  await has({ api: '240.0.0.3', db: '240.0.0.2' })

  const ask = (ServiceName: string) =>
    all
      .of('dc2')
      .endpoints.call(catalog.virtualIpForService, ServiceSpecificRequest.of({ Datacenter: 'dc1', ServiceName }))
  assert.deepEqual([await ask('DB'), await ask('web')], ['240.0.0.2', ''])
  const { Chain } = await endpoints.call(discoveryChain.get, DiscoveryChainRequest.of({ Name: 'db' }))
  assert.deepEqual(Chain?.AutoVirtualIPs, ['240.0.0.2'])
})

test('many services added at once get distinct virtual IPs', async (context) => {
  const all = await federation(['dc1'])
  const { state } = all.of('dc1')
  const names = Array.from({ length: 300 }, (_, index) => `s${index}`)
  await state.write((tx) => {
    for (const Name of names) tx.putConfigEntry(ServiceDefaults.of({ Name }))
  })
  const stop = startVirtualIpReconciler(state, { clock: systemClock, log: silentLogger, metrics: new Metrics() })
  context.after(() => {
    stop()
    return all.close()
  })
  await eventually('all services have a virtual IP', () => {
    const given = state.read((tx) => tx.virtualAddresses.all()).value.map(({ Address }) => Address)
    assert.equal(new Set(given).size, names.length)
    assert.ok(given.includes('240.0.1.44'), 'the last IP is the 300th')
  })
})

test('instances show their virtual IPs as soon as they are registered, as recorded', async (context) => {
  const all = await federation(['dc1', 'dc2'])
  const { state, endpoints } = all.of('dc1')
  context.after(() => all.close())
  const register = (service: Partial<NodeService>) =>
    endpoints.call(
      catalog.register,
      RegisterRequest.of({ Node: 'n1', Address: '10.0.0.1', Service: NodeService.of(service) }),
    )
  const tagsOf = async (ServiceName: string) => {
    const request = ServiceSpecificRequest.of({ Datacenter: 'dc1', ServiceName })
    const { ServiceNodes } = await all.of('dc2').endpoints.call(catalog.serviceNodes, request)
    return ServiceNodes?.map(({ ServiceTaggedAddresses }) => ServiceTaggedAddresses)
  }
  const lan = { lan: { Address: '10.0.0.1', Port: 21_000 } }
  const proxy = {
    ...{ Kind: 'connect-proxy', Service: 'web-proxy', Port: 21_000, TaggedAddresses: lan },
    Proxy: ConnectProxyConfig.of({ DestinationServiceName: 'web' }),
  }
  await register({ Service: 'web', Port: 80 })
  await register(proxy)
  await register({ Service: 'native', Port: 81, Connect: ServiceConnect.of({ Native: true }) })
  const ofProxy = { ...lan, 'consul-virtual': { Address: '240.0.0.1', Port: 21_000 } }
  assert.deepEqual(await tagsOf('web-proxy'), [ofProxy])
  assert.deepEqual(await tagsOf('native'), [{ 'consul-virtual': { Address: '240.0.0.2', Port: 81 } }])
  assert.deepEqual(await tagsOf('web'), [null])
  const index = state.index
  await register(proxy)
  assert.equal(state.index, index, 'the same registration changes nothing')

  await register({ Kind: 'terminating-gateway', Service: 'tg', Port: 8443 })
  const plain = { CAFile: '', CertFile: '', KeyFile: '', SNI: '', DisableAutoHostRewrite: false }
  const link = (...names: string[]) => {
    const Services = names.map((Name) => ({ Name, ...plain }))
    return state.write((tx) => tx.putConfigEntry(TerminatingGateway.of({ Name: 'tg', Services })))
  }
  const stop = startVirtualIpReconciler(state, { clock: systemClock, log: silentLogger, metrics: new Metrics() })
  context.after(stop)
  await link('redis', 'web')
  await eventually('the gateway shows its linked services', async () => {
    const expected = {
      'consul-virtual:redis': { Address: '240.0.0.3', Port: 0 },
      'consul-virtual:web': { Address: '240.0.0.1', Port: 0 },
    }
    assert.deepEqual(await tagsOf('tg'), [expected])
  })
  await link('web')
  await eventually('the gateway drops the unlinked service', async () => {
    assert.deepEqual(await tagsOf('tg'), [{ 'consul-virtual:web': { Address: '240.0.0.1', Port: 0 } }])
  })
})

test('a manually assigned virtual IP moves from its previous service and appears in the discovery chain', async (context) => {
  const all = await federation(['dc1', 'dc2'])
  context.after(() => all.close())
  const { state, endpoints } = all.of('dc1')
  await state.write((tx) => {
    for (const [index, Service] of ['web', 'api'].entries()) {
      tx.putVirtualAddress(ServiceVirtualIp.of({ Service, Address: `240.0.0.${index + 1}` }))
    }
  })
  const give = (Service: string, ...ManualVIPs: string[]) => {
    const args = AssignServiceManualVIPsRequest.of({ Datacenter: 'dc1', Service, ManualVIPs })
    return all.of('dc2').endpoints.call(internal.assignManualServiceVips, args)
  }
  const manualOf = async (Name: string) =>
    (await endpoints.call(discoveryChain.get, DiscoveryChainRequest.of({ Name }))).Chain?.ManualVirtualIPs
  assert.deepEqual(await manualOf('web'), [])
  assert.deepEqual(await give('web', '10.96.0.7', '10.96.0.8'), { Found: true, UnassignedFrom: null })
  const { UnassignedFrom } = await give('API', '10.96.0.8')
  assert.deepEqual(UnassignedFrom, [{ ServiceName: { Name: 'web' }, Peer: '' }])
  assert.deepEqual([await manualOf('web'), await manualOf('api')], [['10.96.0.7'], ['10.96.0.8']])
  await assert.rejects(give('web', '::1'), /is not a valid IPv4 address/)
})

test('a member without a federation state keeps its virtual IPs until its membership ends', async (context) => {
  const all = await federation(['dc1'])
  context.after(() => all.close())
  const { state } = all.of('dc1')
  const countWith = async (Status: string) => {
    const Members = [FederationMember.of({ Datacenter: 'dc2', Status })]
    await state.write((tx) => tx.updateFederationTrust((trust) => ({ ...trust, Members })))
    await assignVirtualIps(state)
    return state.read((tx) => tx.virtualAddresses.all()).value.length
  }
  await state.write((tx) => tx.putFederationState(FederationState.of({ Datacenter: 'dc2', Services: ['db'] })))
  assert.equal(await countWith('active'), 1)
  await state.write((tx) => tx.deleteFederationState('dc2'))
  assert.equal(await countWith('active'), 1)
  assert.equal(await countWith('left'), 0)
})

test('the leader reads the whole catalog only if a virtual IP is missing or unused', async (context) => {
  const all = await federation(['dc1'])
  const { state, endpoints } = all.of('dc1')
  const [clock, metrics] = [new ManualClock(), new Metrics()]
  const counted = context.mock.method(metrics, 'count')
  const stop = startVirtualIpReconciler(state, { clock, log: silentLogger, metrics })
  context.after(() => {
    stop()
    return all.close()
  })
  async function causesPass(change: () => Promise<unknown>) {
    await setImmediate()
    counted.mock.resetCalls()
    await change()
    clock.advance(1_000)
    await setImmediate()
    return counted.mock.callCount() > 0
  }
  const register = (ID: string) => () => {
    const Service = NodeService.of({
      Kind: 'connect-proxy',
      ID,
      Service: 'proxy',
      Port: 1,
      Proxy: ConnectProxyConfig.of({ DestinationServiceName: 'web' }),
    })
    return endpoints.call(catalog.register, RegisterRequest.of({ Node: 'n1', Address: '10.0.0.1', Service }))
  }
  const deregister = (id: string) => () => state.write((tx) => tx.deleteService('n1', id))
  for (const change of [register('a'), register('b'), deregister('a')]) assert.equal(await causesPass(change), false)
  assert.equal(await causesPass(deregister('b')), true)
  await eventually('the virtual IP is released', () =>
    assert.deepEqual(state.read((tx) => tx.virtualAddresses.all()).value, []),
  )
})

async function pool(context: TestContext) {
  const all = await federation(['dc1'])
  context.after(() => all.close())
  const { state, endpoints } = all.of('dc1')
  const addressOf = (name: string) => state.read((tx) => tx.virtualAddresses.get(name)?.Address).value
  return {
    state,
    addressOf,
    async register(name: string) {
      const Service = NodeService.of({ Service: name, Port: 1, Connect: ServiceConnect.of({ Native: true }) })
      await endpoints.call(catalog.register, RegisterRequest.of({ Node: name, Address: '10.0.0.1', Service }))
      return addressOf(name)
    },
    async remove(name: string, wallMs = 0) {
      await state.write((tx) => tx.deleteNode(name))
      await assignVirtualIps(state, wallMs)
    },
    moveTo: (LastOffset: number) =>
      state.write((tx) => tx.putReservedVirtualIps({ ...tx.reservedVirtualIps()!, LastOffset })),
  }
}
const LAST_OFFSET = VIRTUAL_IP_BLOCKS * 256 - 1

test('a released virtual IP is not reused, nor is a gap that an earlier release left', async (context) => {
  const { state, register, remove } = await pool(context)
  await state.write((tx) => tx.putVirtualAddress(ServiceVirtualIp.of({ Service: 'old', Address: '240.0.0.7' })))
  await assignVirtualIps(state)
  assert.equal(await register('web'), '240.0.0.8')
  await remove('web')
  assert.equal(await register('api'), '240.0.0.9')
})

test('at the end of the range, allocation starts again and skips recent releases', async (context) => {
  const { register, remove, moveTo } = await pool(context)
  for (const name of ['first', 'second', 'third', 'fourth']) await register(name)
  await remove('first')
  await moveTo(LAST_OFFSET - 1)
  assert.deepEqual([await register('a'), await register('b')], ['240.15.255.255', '240.0.1.0'])
  await remove('b', VIRTUAL_IP_REUSE_MS)
  await moveTo(LAST_OFFSET)
  assert.equal(await register('c'), '240.0.0.1')
  await remove('third', VIRTUAL_IP_REUSE_MS)
  assert.equal(await register('d'), '240.0.0.5')
})

test('without a free virtual IP, a service registers, and gets its address later', async (context) => {
  const { state, register, addressOf } = await pool(context)
  const [clock, metrics] = [new ManualClock(), new Metrics()]
  const counted = context.mock.method(metrics, 'count')
  const Released = Array.from({ length: VIRTUAL_IP_BLOCKS }, (_, Block) => ({ Block, AtMs: clock.wallMs() }))
  await state.write((tx) => tx.putReservedVirtualIps(ReservedVirtualIps.of({ LastOffset: LAST_OFFSET, Released })))
  assert.equal(await register('web'), undefined)
  context.after(startVirtualIpReconciler(state, { clock, log: silentLogger, metrics }))
  await eventually('the leader counts the shortage', () =>
    assert.ok(counted.mock.calls.some(({ arguments: [, , labels] }) => labels?.['limit'] === 'virtual_ips')),
  )
  clock.advance(VIRTUAL_IP_REUSE_MS)
  await eventually('the service has an address', () => {
    clock.advance(5_000)
    assert.equal(addressOf('web'), '240.0.0.1')
  })
})
