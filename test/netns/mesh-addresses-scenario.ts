/**
 * Calls through real transparent Envoys: pod IPs, load balancer addresses, denied Services and
 * `internalTrafficPolicy`. mesh-addresses.test.ts runs this file.
 */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { Resolver } from 'node:dns/promises'
import { after, before, test } from 'node:test'
import { TrafficSummary } from '#codec'
import { eventually } from '../support/eventually.ts'
import {
  CLIENTS,
  call,
  expectCalls,
  publish,
  put,
  startPlainServer,
  startPod,
  startWorld,
  stopWorld,
  world,
  write,
} from './service-ports-world.ts'

const MAIN = { Port: 80, Default: true, Protocol: 'http' }

before(() => startWorld())
after(stopWorld)

async function answersOf(destination: string, from = 1): Promise<readonly string[]> {
  const calls = Array.from({ length: 20 }, () => call(CLIENTS[0], destination, { from }))
  return [...new Set((await Promise.all(calls)).map((answer) => answer.split(' ')[0]!))].sort()
}

test('a new pod is called over mTLS without a listener update', async () => {
  const startAt = async (address: string, name: string) => {
    await startPlainServer(address, 8080)
    await startPod({ name, address, services: { db: { '': 8080 } }, hasHostName: false })
  }
  const path = '/config_dump?resource=dynamic_listeners&name_regex=outbound_listener.*'
  const listener = async () => String((await world.envoys[0]!.admin.expect('GET', path)).body)
  await startAt('10.1.2.1', 'db-a')
  await publish('db', { ClusterIPs: ['10.96.0.3'], Ports: [MAIN] })
  await expectCalls({ '10.96.0.3:80': 'db-a db', '10.1.2.1:8080': 'db-a db' })
  const before = await listener()
  await startAt('10.1.2.2', 'db-b')
  await expectCalls({ '10.1.2.2:8080': 'db-b db' })
  assert.equal(await listener(), before)
})

test('every address of a permissive Service uses mTLS, and is closed once the caller is denied', async () => {
  await put('/v1/config', { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true })
  await write('service-defaults', 'web', { MutualTLSMode: 'permissive' })
  const services = { web: { '': 8080, metrics: 9090 } }
  const nodeAddress = '10.5.0.1'
  const taggedAddresses = { host_port_8080: { Address: nodeAddress, Port: 81 } }
  await startPod({ name: 'web-a', nodeAddress, taggedAddresses, address: '10.1.0.1', services, excludedPorts: [9090] })
  const Ports = [MAIN, { Port: 90, Name: 'metrics' }]
  const NodePorts = [{ Port: 80, NodePort: 30_080 }]
  await publish('web', { ClusterIPs: ['10.96.0.1'], ExternalIPs: ['10.77.0.1'], Ports, NodePorts, ExcludedPorts: [90] })
  const inMesh = ['10.96.0.1:80', '10.77.0.1:80', '10.1.0.1:8080', '10.5.0.1:30080', '10.5.0.1:81']
  const outside = ['10.77.0.1:22', '10.1.0.1:9090', '10.5.0.1:22', '10.5.0.11:30080']
  for (const [address = '', port] of [...inMesh, ...outside, '10.96.0.1:90'].map((each) => each.split(':')))
    await startPlainServer(address, Number(port))
  const all = (destinations: readonly string[], answer: string) =>
    Object.fromEntries(destinations.map((each) => [each, answer]))
  await expectCalls({ ...all(inMesh, 'web-a web'), ...all(outside, 'plain') })

  await write('service-intentions', 'web', { Sources: [{ Name: 'redis', Action: 'deny' }] })
  await expectCalls({ ...all(inMesh, 'closed'), ...all([...outside, '10.96.0.1:90'], 'plain') })
  await eventually('the denials are reported', async () => {
    const { Edges } = await world.dc1.client.get({ path: '/v1/internal/traffic?window=5m', kind: TrafficSummary })
    assert.ok(Edges?.some(({ Destination, Figures }) => Destination === 'web' && Figures.Denied >= inMesh.length))
  })
})

test("internalTrafficPolicy confines the ClusterIP to the caller's node, but not the load balancer address", async () => {
  const services = { agent: { '': 8080 } }
  await startPod({ name: 'near', address: '10.1.1.1', services, node: 'clients' })
  await startPod({ name: 'far', address: '10.1.1.2', services })
  await publish('agent', { ClusterIPs: ['10.96.0.2'], ExternalIPs: ['10.77.0.2'], Ports: [MAIN], NodeLocal: true })
  await eventually('both pods serve', async () => assert.deepEqual(await answersOf('10.77.0.2'), ['far', 'near']))
  assert.deepEqual(await answersOf('10.96.0.2'), ['near'])
  await put('/v1/catalog/deregister', { Node: 'clients', ServiceID: 'near-agent' })
  await expectCalls({ '10.96.0.2': 'no healthy upstream', '10.77.0.2': 'far agent' })
})

test('session affinity holds on HTTP and TCP ports in another datacenter', async () => {
  const { dc1, dc2: datacenter } = world
  // This gateway's registration does not declare instance routing.
  await put('/v1/agent/service/deregister/envoy-gateway', {}, datacenter)
  for (const at of [1, 2])
    await startPod({
      name: `cart-${at}`,
      address: `10.2.0.${at}`,
      services: { cart: { '': 8080, raw: 8081 } },
      datacenter,
    })
  await publish(
    'cart',
    { Ports: [MAIN, { Port: 81, Name: 'raw', Protocol: 'tcp' }], SessionAffinity: true },
    datacenter,
  )
  const resolver = new Resolver()
  resolver.setServers([`127.0.0.1:${dc1.ports.dns}`])
  await eventually('each caller keeps to one pod', async () => {
    const [address = ''] = await resolver.resolve4('cart.virtual.dc2.consul')
    for (const port of [80, 81])
      for (const from of [1, 2, 3]) assert.match((await answersOf(`${address}:${port}`, from)).join(), /^cart-\d$/)
  })
})

test('a pod reaches its own IP without the mesh, and the same IP over mTLS from any other', async () => {
  for (const [index, client] of CLIENTS.entries()) {
    const { id, network, port } = client
    const Address = `${network}.77`
    const proxy = {
      DestinationServiceName: 'redis',
      LocalServicePort: 1,
      Mode: 'transparent',
      TransparentProxy: { OutboundListenerPort: port },
    }
    const Service = {
      Kind: 'connect-proxy',
      ID: id,
      Service: 'client-proxy',
      Port: 21_000 + index,
      Meta: { 'pod-uid': id },
      Proxy: proxy,
    }
    await put('/v1/catalog/register', { Node: 'clients', Address: '127.0.0.1', Service })
    await startPod({ name: `peer-${id}`, address: Address, services: { peer: { '': 8080 } } })
    await publish('peer', { ClusterIPs: ['10.96.0.77'], Ports: [MAIN] })
    await startPlainServer(Address, 8080)
    // Envoy's own connections to this address need a source that is not redirected again.
    execFileSync('ip', ['route', 'add', 'local', Address, 'dev', 'lo', 'src', '127.0.0.1'])
    await eventually('the pod IP is routed', async () => {
      const answers = [1, 77].map((from) => call(client, `${Address}:8080`, { from }))
      assert.deepEqual(await Promise.all(answers), [`peer-${id} peer`, 'plain'])
    })
  }
})
