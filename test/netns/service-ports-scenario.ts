/**
 * Calls to Kubernetes Services through real transparent Envoys: ClusterIPs and their ports, pod IPs, single pods in both
 * datacenters, and connections that outlive other pods. service-ports.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { get } from 'node:https'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { connect } from 'node:tls'
import { promisify } from 'node:util'
import { IndexedCARoots } from '#codec'
import { type Envoy, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { HANSE } from '../support/programs.ts'
import {
  bed,
  CLIENTS,
  call,
  EXPLICIT_PORT,
  expectCalls,
  GATEWAY_PORTS,
  publish,
  put,
  registerPod,
  removePod,
  startPlainServer,
  startPod,
  startWorld,
  stopWorld,
  world,
  write,
} from './service-ports-world.ts'

const API_PORTS = [
  { Port: 80, Default: true, Protocol: 'http' },
  { Port: 81, Name: 'admin' },
  { Port: 82, Name: 'grpc', Protocol: 'grpc' },
]
const API = { api: { '': 8080, admin: 8081, grpc: 8082 } }
const REDIS = { redis: { '': 6379, bus: 16_379 }, exporter: { '': 9121 } }
const HEADLESS = {
  Ports: [
    { Port: 6379, Default: true },
    { Port: 16_379, Name: 'bus' },
  ],
  DialedDirectly: true,
  Hosts: ['redis-0', 'redis-1'],
}

const admin = async ({ admin: client }: Envoy, path: string) => String((await client.request('GET', path)).body)

async function virtualIp(name: string): Promise<string> {
  const resolver = new Resolver()
  resolver.setServers([`127.0.0.1:${world.dc1.ports.dns}`])
  await eventually(`${name} resolves`, () => resolver.resolve4(name))
  return (await resolver.resolve4(name))[0]!
}

before(async () => {
  await startWorld()
  await startPod({ name: 'api-a', address: '10.1.0.1', services: API })
  await publish('api', { ClusterIPs: ['10.96.0.1'], Ports: API_PORTS })
  await startPod({ name: 'redis-0', address: '10.1.1.0', services: REDIS })
  await startPod({ name: 'redis-1', address: '10.1.1.1', services: REDIS, isReady: false })
  await publish('redis', HEADLESS)
  await publish('exporter', { ClusterIPs: ['10.96.0.2'], Ports: [{ Port: 80, Default: true }], DialedDirectly: true })
  const datacenter = world.dc2
  await startPod({ name: 'api-far', address: '10.2.0.1', services: API, datacenter })
  await publish('api', { ClusterIPs: ['10.96.0.1'], Ports: API_PORTS }, datacenter)
  await startPod({ name: 'redis-0', address: '10.2.1.0', services: { redis: REDIS.redis }, datacenter })
  await startPod({ name: 'redis-1', address: '10.2.1.1', services: { redis: REDIS.redis }, datacenter, isReady: false })
  await publish('redis', HEADLESS, datacenter)
  await startPlainServer('10.1.1.0', 7000)
  await startPlainServer('10.96.0.1', 83)
})
after(stopWorld)

test('each port of a ClusterIP reaches its target with its protocol, and other ports are refused', async () => {
  const virtual = await virtualIp('api.virtual.consul')
  await expectCalls({
    '10.96.0.1:80': 'api-a api',
    '10.96.0.1:81': 'api-a admin.port.api',
    '10.96.0.1:82': 'api-a grpc.port.api h2',
    '10.96.0.1:83': 'closed',
    [`${virtual}:81`]: 'api-a admin.port.api',
    [`${virtual}:83`]: 'api-a api',
    [`${await virtualIp('grpc.api.virtual.consul')}:1`]: 'api-a grpc.port.api h2',
  })
})

test('a port is found by name in a datacenter that has another main port, and an unlisted port is refused', async () => {
  const web = { Port: 8000, PortName: 'http', Protocol: 'http', ProtocolSource: 'name' }
  const other = { Port: 9000, PortName: 'admin' }
  await startPod({
    name: 'cart-far',
    address: '10.2.9.1',
    services: { cart: { '': 9090, http: 8080 } },
    datacenter: world.dc2,
  })
  await publish(
    'cart',
    {
      Ports: [
        { ...other, Default: true },
        { ...web, Name: 'http' },
      ],
    },
    world.dc2,
  )
  await publish('cart', {
    ClusterIPs: ['10.96.9.1'],
    Ports: [
      { ...web, Default: true },
      { ...other, Name: 'admin' },
    ],
  })
  await write('service-resolver', 'cart', { Failover: { '*': { Datacenters: ['dc2'] } } })
  await write('service-router', 'cart', { Routes: [{ Destination: { NumRetries: 1 } }] })
  const virtual = await virtualIp('cart.virtual.consul')
  await expectCalls({
    '10.96.9.1:8000': 'cart-far http.port.cart',
    '10.96.9.1:9000': 'cart-far cart',
    [`${virtual}:8000`]: 'cart-far http.port.cart',
    [`${virtual}:80`]: 'cart-far http.port.cart',
    [`${virtual}:81`]: 'closed',
  })
  await publish('cart', {
    ClusterIPs: ['10.96.9.1'],
    Ports: [
      { Port: 7000, PortName: 'db', Default: true },
      { ...other, Name: 'admin' },
    ],
  })
  await expectCalls({ '10.96.9.1:8000': 'closed', '10.96.9.1:7000': 'closed', '10.96.9.1:9000': 'cart-far cart' })
})

test('an explicit upstream uses appProtocol, and no route has a default timeout', async () => {
  const [response] = (await once(request(`http://127.0.0.1:${EXPLICIT_PORT}/`).end(), 'response')) as [IncomingMessage]
  assert.equal(await text(response), 'api-a api')
  // Only an HTTP listener answers this itself.
  const [own] = await once(
    request({ port: EXPLICIT_PORT, host: '127.0.0.1', method: 'OPTIONS', path: '*' }).end(),
    'response',
  )
  assert.equal(own.resume().headers.server, 'envoy')
  const { configs } = JSON.parse(await admin(world.envoys[0]!, '/config_dump?resource=dynamic_route_configs'))
  const ofApi = configs.filter((each: { route_config: { name: string } }) => each.route_config.name.startsWith('api'))
  assert.ok(ofApi.length >= 3)
  for (const { route_config: routes } of ofApi) {
    const { timeout, idle_timeout } = routes.virtual_hosts[0].routes[0].route
    assert.deepEqual([timeout, idle_timeout], ['0s', '0s'], routes.name)
  }
})

test('an API gateway and the built-in sidecar call a service whose protocol comes only from appProtocol', async () => {
  const [http, tcp, builtIn] = [17_001, 17_002, 17_003]
  const Listeners = Object.entries({ http, tcp }).map(([Protocol, Port]) => ({ Name: Protocol, Protocol, Port }))
  const Services = [{ Name: 'api' }]
  const parents = (SectionName: string) => [{ Kind: 'api-gateway', Name: 'edge', SectionName }]
  await write('api-gateway', 'edge', { Listeners })
  await write('http-route', 'api', { Parents: parents('http'), Rules: [{ Services }] })
  await write('tcp-route', 'api', { Parents: parents('tcp'), Services })
  await put('/v1/agent/service/register', { Kind: 'api-gateway', Name: 'edge', Address: '127.0.0.1', Port: 17_000 })
  const SidecarService = { Proxy: { Upstreams: [{ DestinationName: 'api', LocalBindPort: builtIn }] }, Port: 17_004 }
  await put('/v1/agent/service/register', { Name: 'machine', Port: 1, Connect: { SidecarService } })
  world.dc1.startSidecar('machine')
  await startEnvoy(bed.programs, { folder: bed.root, datacenter: world.dc1, id: 'edge' })
  for (const port of [http, tcp, builtIn]) {
    await eventually(`api responds on port ${port}`, async () => {
      const [response] = await once(request(`http://127.0.0.1:${port}/`, { agent: false }).end(), 'response')
      assert.equal(await text(response), 'api-a api')
    })
  }
})

test('pods of the own service are reached at their IPs and by name, ready or not', async () => {
  const second = await virtualIp('redis-1.redis.virtual.consul')
  await expectCalls({
    '10.1.1.0:6379': 'redis-0 redis',
    '10.1.1.1:6379': 'redis-1 redis',
    '10.1.1.1:16379': 'redis-1 bus.port.redis',
    '10.1.1.1:9121': 'redis-1 exporter',
    '10.1.1.0:7000': 'plain',
    [`${second}:6379`]: 'redis-1 redis-1.pod.redis',
    [`${second}:16379`]: 'redis-1 bus.port.redis-1.pod.redis',
  })
})

test('hanse troubleshoot finds the clusters of a ClusterIP and of a pod IP', async () => {
  const { configs } = JSON.parse(await admin(world.envoys[0]!, '/config_dump'))
  const port = configs[0].bootstrap.admin.address.socket_address.port_value
  const args = ['troubleshoot', 'upstreams', '-envoy-admin-endpoint', `127.0.0.1:${port}`]
  const { stdout } = await promisify(execFile)(HANSE, args)
  assert.match(stdout, /^10\.96\.0\.1 .* api\.default\S+ port_admin~api\S+ port_grpc_http2~api\S+$/m)
  assert.match(stdout, /^10\.1\.1\.0 10\.1\.1\.1 +pods_20000_port_bus~redis/m)
})

test('ports and pods of another datacenter are reached through both kinds of mesh gateway', async () => {
  const second = await virtualIp('redis-1.redis.virtual.dc2.consul')
  await expectCalls({
    [`${await virtualIp('api.virtual.dc2.consul')}:82`]: 'api-far grpc.port.api h2',
    [`${second}:6379`]: 'redis-1 redis-1.pod.redis',
    [`${second}:16379`]: 'redis-1 bus.port.redis-1.pod.redis',
  })
  await write('service-resolver', 'redis', { Subsets: { first: { Filter: 'Node.Node == "redis-0"' } } })
  const { TrustDomain } = await world.dc1.client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
  const identity = await identityOf(world.dc1, 'redis')
  const pods = { 'redis-1.pod': 'redis-1', 'bus.port.redis-1.pod': 'redis-1', 'bus.port.first': 'redis-0' }
  for (const port of Object.values(GATEWAY_PORTS)) {
    for (const [selection, pod] of Object.entries(pods)) {
      const servername = `${selection}.redis.default.dc2.internal.${TrustDomain}`
      await eventually(`${selection} through port ${port}`, async () => {
        const [response] = await once(
          get({ ...identity, host: '127.0.0.1', port, servername, agent: false }),
          'response',
        )
        assert.equal(await text(response), `${pod} ${selection}.redis`)
      })
    }
  }
})

test('one client IP stays on one pod with session affinity, over TCP and HTTP', async () => {
  for (const n of [1, 2, 3]) await startPod({ name: `cart-${n}`, address: `10.1.2.${n}`, services: { cart: API.api } })
  await publish('cart', { ClusterIPs: ['10.96.0.3'], Ports: API_PORTS, SessionAffinity: true })
  for (const client of CLIENTS) {
    for (const destination of ['10.96.0.3:80', '10.96.0.3:81']) {
      await eventually(`affinity at ${destination}`, async () => {
        const pods = new Set<string>()
        for (let from = 1; from <= 12; from++) {
          const responses = await Promise.all([1, 2, 3].map(() => call(client, destination, { from })))
          assert.equal(new Set(responses).size, 1)
          pods.add(responses[0]!)
        }
        assert.ok(pods.size > 1)
      })
    }
  }
})

test('an endpoint change updates only the endpoints of its service', async () => {
  const counters = '/stats?filter=(cds|lds|rds.*|cluster.*)\\.update_success$'
  const earlier = new Set((await admin(world.envoys[0]!, counters)).split('\n'))
  await registerPod({ name: 'cart-3', address: '10.1.2.3', services: { cart: API.api }, isReady: false })
  await eventually('Envoy has the change', async () => {
    assert.doesNotMatch(await admin(world.envoys[0]!, '/clusters'), /10\.1\.2\.3:20000::health_flags/)
  })
  const changed = (await admin(world.envoys[0]!, counters)).split('\n').filter((line) => !earlier.has(line))
  assert.ok(changed.length > 0)
  for (const line of changed) assert.match(line, /^cluster\.[^.]*cart\./)
})

test('connections survive while other pods, ports and Services come and go', async () => {
  await startPod({ name: 'doomed', address: '10.1.3.1', services: { doomed: { '': 80 } } })
  await publish('doomed', { ClusterIPs: ['10.96.3.1'], Ports: [{ Port: 80, Default: true }] })
  await expectCalls({ '10.96.3.1:80': 'doomed doomed' })
  const open = (destination: string) =>
    Promise.all(
      CLIENTS.map(async (client) => {
        const agent = new Agent({ keepAlive: true })
        const free = once(agent, 'free')
        await call(client, destination, { agent })
        return (await free)[0]
      }),
    )
  const kept = [...(await open('10.1.1.0:6379')), ...(await open('10.96.0.1:81'))]
  const doomed = await open('10.96.3.1:80')

  await startPod({ name: 'redis-2', address: '10.1.1.2', services: REDIS })
  await removePod('redis-1')
  await publish('api', { ClusterIPs: ['10.96.0.1', '10.96.0.9'], Ports: [...API_PORTS, { Port: 84, Name: 'admin' }] })
  await expectCalls({ '10.1.1.2:6379': 'redis-2 redis', '10.96.0.9:84': 'api-a admin.port.api' })
  // Envoy drains this filter chain last, so its end shows that the drain time of the earlier changes has passed.
  await write('service-intentions', 'doomed', { Sources: [{ Name: 'redis', Action: 'deny' }] })
  await eventually('the removed filter chain is drained', async () => doomed.every(({ destroyed }) => destroyed))
  assert.deepEqual(
    kept.map(({ destroyed }) => destroyed),
    [false, false, false, false],
  )
  for (const socket of kept) socket.destroy()
})

test('ClusterIPs of a flat service lead to their own pods, and an instance cannot claim one', async () => {
  const proxy = { DestinationServiceName: 'thief' }
  const TaggedAddresses = { virtual: { Address: '10.96.1.1', Port: 80 } }
  const Service = { Kind: 'connect-proxy', Service: 'thief-proxy', Port: 1, TaggedAddresses, Proxy: proxy }
  await put('/v1/catalog/register', { Node: 'thief', Address: '10.1.9.9', Service })
  for (const [n, Namespace] of ['prod', 'staging'].entries()) {
    await startPod({ name: Namespace, address: `10.1.4.${n}`, services: { orders: { '': 80, [Namespace]: 80 } } })
    const flat = { ID: Namespace, Namespace, AppliesToVirtualIPs: false, AnyPort: true }
    await publish('orders', {
      ...flat,
      ClusterIPs: [`10.96.1.${n}`],
      Ports: [{ Port: 80, Name: Namespace, Default: true }],
    })
  }
  await expectCalls({ '10.96.1.0:80': 'prod prod.port.orders', '10.96.1.1:1234': 'staging staging.port.orders' })
})

test('external destinations are still matched by address, and by host name also at a pod IP', async () => {
  await startPod({ name: 'exit', address: '10.1.5.1', services: { db: {}, site: {} } })
  await removePod('exit')
  await write('service-defaults', 'db', { Destination: { Addresses: ['10.50.0.1', 'db.test'], Port: 7000 } })
  await write('service-defaults', 'site', { Protocol: 'http', Destination: { Addresses: ['10.1.1.0'], Port: 7001 } })
  await write('terminating-gateway', 'exit', { Services: [{ Name: 'db' }, { Name: 'site' }] })
  const Service = { Kind: 'terminating-gateway', Service: 'exit', Port: 20_000 }
  await put('/v1/catalog/register', { Node: 'exit', Address: '10.1.5.1', Service })
  await expectCalls({
    '10.50.0.1:7000': 'exit destination.10-50-0-1.db',
    '10.1.1.0:7001': 'exit destination.10-1-1-0.site',
    '10.1.1.0:7000': 'plain',
  })
  for (const { network } of CLIENTS) {
    // The client's own TLS handshake travels inside the mesh's, so the stand-in reads it as a malformed request.
    const socket = connect({ host: '10.1.1.0', port: 7000, servername: 'db.test', ...{ localAddress: `${network}.1` } })
    await once(socket, 'error')
  }
  for (const envoy of world.envoys) {
    assert.match(await admin(envoy, '/stats?filter=db-test.*upstream_cx_total'), /: 1$/m)
  }
})

test('every port fails over and is redirected at zero pods, also with only mesh destinations', async () => {
  await put('/v1/config', { Kind: 'mesh', TransparentProxy: { MeshDestinationsOnly: true } })
  await write('service-resolver', 'api', { Failover: { '*': { Datacenters: ['dc2'] } } })
  await removePod('api-a')
  await expectCalls({
    '10.96.0.1:80': 'api-far api',
    '10.96.0.1:81': 'api-far admin.port.api',
    '10.96.0.1:82': 'api-far grpc.port.api h2',
    '10.1.1.0:6379': 'redis-0 redis',
    '10.1.1.0:7000': 'closed',
  })
  await write('service-resolver', 'cart', { Subsets: { one: { Filter: 'Node.Node == "cart-1"' } } })
  await write('service-resolver', 'api', { Redirect: { Service: 'cart', ServiceSubset: 'one' } })
  await expectCalls({ '10.96.0.1:80': 'cart-1 one.cart', '10.96.0.1:81': 'cart-1 admin.port.one.cart' })
})

test('neither Envoy rejected a resource', async () => {
  for (const envoy of world.envoys) assert.doesNotMatch(await admin(envoy, '/stats?filter=update_rejected'), /: [1-9]/)
})
