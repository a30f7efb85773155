/**
 * Calls virtual IPs that no intention allows. A server listens on each, so a call that leaves the pod gets a greeting.
 * virtual-ips.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { connect } from 'node:net'
import { after, before, test } from 'node:test'
import { TrafficSummary } from '#codec'
import { withVirtualIpv6 } from '#mesh'
import { OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import {
  call,
  callAll,
  configured,
  declare,
  dial,
  envoys,
  firstData,
  serveGreeting,
  setEgress,
  startEgressWorld,
  statOf,
  stopEgressWorld,
} from './egress-world.ts'
import { bed, put, startPod, world, write } from './service-ports-world.ts'

const PORT = 4222
const UNASSIGNED = '240.0.1.200'
/** Addresses that a cluster may use: one that allocation has not reached, and one outside the pool. */
const REAL = ['240.10.0.1', '241.0.0.1']
const NEXT_BLOCK = '240.0.2.1'
let api = ''

const all = (addresses: readonly string[], result: string) =>
  Object.fromEntries(addresses.map((address) => [`tcp://${address}:${PORT}`, result]))
const denied = () => all([api, UNASSIGNED].flatMap(withVirtualIpv6), 'closed')
const expectCalls = (expected: Readonly<Record<string, string>>) =>
  eventually('the calls', async () => assert.deepEqual(await callAll('shop', Object.keys(expected)), expected))
const report = () => world.dc1.client.get({ path: '/v1/internal/traffic?window=5m', kind: TrafficSummary })
const setIntention = (Action: string) => write('service-intentions', 'api', { Sources: [{ Name: '*', Action }] })

before(async () => {
  await startEgressWorld()
  execFileSync('ip', ['-6', 'route', 'add', 'local', 'fd68:616e:7365::/96', 'dev', 'lo'])
  for (const address of [...withVirtualIpv6(UNASSIGNED), ...REAL, NEXT_BLOCK])
    await serveGreeting('outside', address, PORT)
})
after(stopEgressWorld)

test('sidecars without address tables close virtual IPs, with and without a matcher', async () => {
  const sidecars = [{ 'pod-uid': 'old' }, {}].map(async (Meta, index) => {
    const [id, port, localAddress] = [`old-${index}`, 15_010 + index, `10.9.${10 + index}.1`]
    execFileSync('nft', [`add rule ip nat output ip saddr ${localAddress} ip protocol tcp redirect to :${port}`])
    const proxy = { DestinationServiceName: id, Mode: 'transparent', TransparentProxy: { OutboundListenerPort: port } }
    const Service = { Kind: 'connect-proxy', ID: id, Service: `${id}-proxy`, Port: 21_000 + index, Meta, Proxy: proxy }
    await put('/v1/catalog/register', { Node: 'pods', Address: '127.0.0.1', Service })
    const options = { folder: bed.root, datacenter: world.dc1, binary: OLD_ENVOY, startedByConsul: true }
    const { admin } = await startEnvoy(bed.programs, { ...options, id, node: 'pods' })
    const greeting = (host: string) => {
      const socket = connect({ host, port: PORT, localAddress })
      return firstData(socket).finally(() => socket.destroy())
    }
    await eventually(`the calls of ${id}`, async () => {
      const results = await Promise.all([...REAL, UNASSIGNED].map(greeting))
      assert.deepEqual(results, ['outside', 'outside', 'closed'])
    })
    const dump = String((await admin.expect('GET', '/config_dump')).body)
    assert.equal(/"matcher_list".*"DestinationIP"/s.test(dump), 'pod-uid' in Meta)
  })
  await Promise.all(sidecars)
})

test('a sidecar closes the virtual IPs that it may not call, and no other address', async () => {
  await startPod({ name: 'api-a', address: '10.1.0.1', services: { api: { '': 80 } } })
  const { body } = await world.dc1.client.expect('GET', '/v1/catalog/connect/api')
  api = JSON.parse(String(body))[0].ServiceTaggedAddresses['consul-virtual'].Address
  for (const address of withVirtualIpv6(api)) await serveGreeting('outside', address, PORT)
  await expectCalls({ ...denied(), ...all(REAL, 'outside') })
  await setIntention('allow')
  await expectCalls(Object.fromEntries(withVirtualIpv6(api).map((each) => [`http://${each}:80`, 'api-a api'])))
  await setIntention('deny')
  await expectCalls({ ...denied(), [`http://${api}:80`]: 'closed' })
  await eventually('the report has the denial', async () => /"api"/.test(JSON.stringify(await report())))
})

test('a meshed pod keeps an address among the virtual IPs', async () => {
  await startPod({ name: 'cart-a', address: '240.0.1.7', services: { cart: { '': 80 } } })
  await write('service-intentions', 'cart', { Sources: [{ Name: '*', Action: 'allow' }] })
  const Ports = [{ Port: 80 }]
  const record = { ID: 'cart', Namespace: 'default', Name: 'cart', Service: 'cart', ClusterIPs: ['240.0.1.8'], Ports }
  await put('/v1/internal/kubernetes-services', { Put: [record] })
  await expectCalls({ 'http://240.0.1.7:80': 'cart-a cart', 'http://240.0.1.8:80': 'cart-a cart' })
})

test('the closed range grows with a large mesh, and no connection drains', async () => {
  const held = dial('shop', NEXT_BLOCK, PORT)
  assert.equal(await firstData(held), 'outside')
  for (let batch = 0; batch < 8; batch++) {
    const operations = Array.from({ length: 32 }, (_, index) => {
      const name = `many-${batch}-${index}`
      const Service = {
        Kind: 'connect-proxy',
        Service: name,
        Port: 1,
        Proxy: { DestinationServiceName: `${name}-app` },
      }
      return put('/v1/catalog/register', { Node: 'many', Address: '10.1.1.1', Service })
    })
    await Promise.all(operations)
  }
  await expectCalls({ ...denied(), ...all([NEXT_BLOCK], 'closed'), ...all(REAL, 'outside') })
  await eventually('nothing drains', async () => (await statOf(envoys.shop, 'total_\\w+_draining')) === 0)
  held.write('still open')
  assert.equal(await firstData(held), 'still open')
  held.destroy()
})

test('such a call is no egress call, and matches no Destination', async () => {
  const egress = async () => (await report()).Egress?.map((each) => `${each.Address} ${each.IsBlocked}`) ?? []
  await setEgress('shop', 'audit')
  await configured(envoys.shop, /"tag": "egress"/)
  await expectCalls({ ...denied(), ...all(REAL, 'outside') })
  await setEgress('shop', 'enforce')
  await expectCalls({ ...denied(), ...all(REAL, 'closed') })
  await expectCalls(denied())
  // Envoy logs in order, so the report then has all earlier calls.
  assert.equal(await call('shop', `tcp://10.7.0.1:${PORT}`), 'closed')
  await eventually('the last call is reported', async () => (await egress()).includes('10.7.0.1 true'))
  const others = (await egress()).filter((row) => !/^(10\.7\.0\.1|241\.0\.0\.1|240\.10\.0\.1|240\.0\.2\.1) /.test(row))
  assert.deepEqual(others, [])

  await serveGreeting('subnet', '10.7.0.1', PORT)
  await declare('everything', { Addresses: ['0.0.0.0/0', 'fd68::/16'], Port: PORT })
  await expectCalls(all(['10.7.0.1'], 'subnet'))
  await expectCalls(denied())
})
