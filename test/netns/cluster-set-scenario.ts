/**
 * Calls to ServiceImports through real Envoys in three datacenters, of which dc3 is cut off and then shut down. The
 * callers are in dc1, which has two mesh gateways. cluster-set.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { after, before, test } from 'node:test'
import { connect } from 'node:tls'
import { IndexedCARoots, IndexedMultiClusterServices } from '#codec'
import { sniForEndpointSelector } from '#mesh'
import type { Datacenter } from '../support/datacenter.ts'
import { startEnvoy } from '../support/envoy.ts'
import { identityOf, startService } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import {
  bed,
  CLIENTS,
  call,
  expectCalls,
  GATEWAY_PORTS,
  publish,
  put,
  registerPod,
  startDatacenter,
  startPod,
  startWorld,
  stopWorld,
  world,
  write,
} from './service-ports-world.ts'

const EXPORTS = '/v1/internal/multi-cluster-services'
const DC1_GATEWAYS = [8443, 8447] as const
const DC3_GATEWAY = 8446
/** All datacenters use the same pod IP and ClusterIPs. They share one network here, so their sidecars differ in the port. */
const POD_IP = '10.1.0.1'
const GUARDED = { Namespace: 'shop', Name: 'guarded', Service: 'shop_guarded', Port: 8080 }
const EDGE = { http: 18_080, tcp: 18_081 }
/** A caller outside the client pods, whose connections are not redirected. */
const OUTSIDE = { network: '10.8.0' }

const HTTP = { Port: 80, Default: true, Protocol: 'http' }
const TCP = { Port: 81, Name: 'admin' }
const GRPC = { Port: 84, Name: 'grpc', Protocol: 'grpc' }
/** The same port has another name in dc3, which also has a port of its own. */
const PORTS = {
  dc1: [HTTP, TCP, GRPC],
  dc2: [HTTP, TCP, GRPC],
  dc3: [HTTP, { Port: 81, Name: 'ops' }, { Port: 82, Name: 'extra' }, GRPC],
}
type Name = keyof typeof PORTS
const ALL: readonly Name[] = ['dc1', 'dc2', 'dc3']

/** The exported Services of the namespace `shop`. Every datacenter runs all of them. */
const SERVICES = {
  api: { from: ALL },
  // Port 80 of these two is first called once dc3 is down, because a request on a connection that was cut is lost.
  cold: { from: ALL },
  far: { from: ['dc2', 'dc3'] },
  near: { from: ALL, TrafficDistribution: 'PreferClose' },
  sticky: { from: ['dc2', 'dc3'], SessionAffinitySeconds: 60 },
} as const
const datacenters = {} as Record<Name, Datacenter>
const addresses = new Map<string, string>()

const podOf = (name: Name) => {
  const ports = {
    '': 8080,
    ...Object.fromEntries(PORTS[name].flatMap((each) => ('Name' in each ? [[each.Name, 8000 + each.Port]] : []))),
  }
  const services = Object.fromEntries(Object.keys(SERVICES).map((service) => [`shop_${service}`, ports]))
  return { name, address: POD_IP, sidecarPort: 20_001 + ALL.indexOf(name), services, datacenter: datacenters[name] }
}

async function deploy(name: Name): Promise<void> {
  const datacenter = datacenters[name]
  await startPod(podOf(name))
  const Ports = PORTS[name].map(({ Port }) => ({ Name: `port-${Port}`, Protocol: 'TCP', Port }))
  await put(EXPORTS, { Settings: { Enabled: true } }, datacenter)
  for (const [index, [Name, { from, ...properties }]] of Object.entries(SERVICES).entries()) {
    await publish(
      Name,
      { Namespace: 'shop', Service: `shop_${Name}`, ClusterIPs: [`10.96.0.${index + 1}`], Ports: PORTS[name] },
      datacenter,
    )
    const exported = { Namespace: 'shop', Name, CreatedAt: 1, Ports, IPFamilies: ['IPv4'], ...properties }
    if (from.some((each) => each === name)) await put(EXPORTS, { Put: [exported] }, datacenter)
  }
}

/** Exports a Service whose sidecars are real: Envoy in dc2, and the built-in sidecar in dc3. */
async function deployGuarded(name: 'dc2' | 'dc3'): Promise<void> {
  const { Namespace, Name, Service } = GUARDED
  const datacenter = datacenters[name]
  const program = createServer((_, response) => response.end(`${name} guarded`)).unref()
  if (name === 'dc2') await startService(bed, datacenter, { name: Service, program })
  else {
    await once(program.listen(GUARDED.Port, '127.0.0.1'), 'listening')
    const Connect = { SidecarService: { Port: 20_010 } }
    await put(
      '/v1/agent/service/register',
      { Name: Service, Address: '127.0.0.1', Port: GUARDED.Port, Connect },
      datacenter,
    )
    datacenter.startSidecar(Service)
  }
  await publish(Name, { Namespace, Service, Ports: [HTTP] }, datacenter)
  const Ports = [{ Protocol: 'TCP', Port: 80 }]
  await put(EXPORTS, { Put: [{ Namespace, Name, CreatedAt: 1, Ports, IPFamilies: ['IPv4'] }] }, datacenter)
}

/**
 * Waits until every mesh gateway leads to a service. A caller would otherwise eject an exporter that is still starting,
 * for ten seconds.
 */
async function awaitGateways(service: string, port = ''): Promise<void> {
  const { TrustDomain } = await world.dc1.client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
  const identity = await identityOf(world.dc1, 'redis')
  const gateways = { dc2: [...Object.values(GATEWAY_PORTS), ...DC1_GATEWAYS], dc3: DC1_GATEWAYS }
  for (const [datacenter, ports] of Object.entries(gateways)) {
    const servername = sniForEndpointSelector(TrustDomain, { service, datacenter, subset: '', host: '', port })
    for (const gateway of ports) {
      await eventually(`port ${gateway} leads to ${servername}`, async () => {
        const socket = connect({ ...identity, host: '127.0.0.1', port: gateway, servername })
        await once(socket, 'secureConnect').finally(() => socket.destroy())
      })
    }
  }
}

/** Returns the datacenters that respond to some calls, or the other responses. */
async function reached(caller: typeof OUTSIDE, destination: string, count: number): Promise<string[]> {
  const [service = '', port] = destination.split(':')
  const found = new Set<string>()
  for (let index = 0; index < count; index++) {
    const body = await call(caller, `${addresses.get(service) ?? service}:${port}`, { timeoutMs: 8_000 })
    found.add(/^dc\d /.test(body) ? body.slice(0, 3) : body)
  }
  return [...found].sort()
}

/** Waits until each destination is served by exactly the expected datacenters. */
async function expectReached(expected: Readonly<Record<string, readonly string[]>>): Promise<void> {
  const checks = Object.entries(expected).flatMap(([destination, names]) =>
    CLIENTS.map((caller) =>
      eventually(`${destination} reaches ${names}`, async () =>
        assert.deepEqual(await reached(caller, destination, 12), names),
      ),
    ),
  )
  await Promise.all(checks)
}

/** Starts an API gateway whose routes lead to an import. */
async function startEdge(): Promise<void> {
  const Listeners = [
    { Name: 'http', Port: EDGE.http, Protocol: 'HTTP' },
    { Name: 'tcp', Port: EDGE.tcp, Protocol: 'TCP' },
  ]
  const route = (Kind: string, Listener: string) => ({
    ...{ ID: `${Kind}/shop/far`, Kind, Namespace: 'shop', Name: 'far', Gateways: [{ Gateway: 'edge', Listener }] },
    Rules: [{ Backends: [{ Target: { Service: 'shop_far', Port: 81, ClusterSet: true }, Weight: 1 }] }],
  })
  await put('/v1/internal/gateway-api', {
    PutGateways: [{ Service: 'edge', Namespace: 'shop', Name: 'edge', Listeners }],
    PutRoutes: [route('HTTPRoute', 'http'), route('TCPRoute', 'tcp')],
  })
  await put('/v1/agent/service/register', { Kind: 'api-gateway', Name: 'edge', Address: '127.0.0.1' })
  await startEnvoy(bed.programs, { folder: bed.root, datacenter: world.dc1, id: 'edge' })
}

const AT_EDGE = Object.values(EDGE).map((port) => `127.0.0.1:${port}`)

before(async () => {
  const [, dc3] = await Promise.all([startWorld(), startDatacenter('dc3', DC3_GATEWAY)])
  Object.assign(datacenters, { dc1: world.dc1, dc2: world.dc2, dc3 })
  await put('/v1/agent/service/register', {
    Kind: 'mesh-gateway',
    Name: 'second',
    Address: '127.0.0.1',
    Port: DC1_GATEWAYS[1],
  })
  await write('service-defaults', GUARDED.Service, { Protocol: 'http' })
  await Promise.all([
    startEnvoy(bed.programs, { folder: bed.root, datacenter: world.dc1, id: 'second' }),
    ...ALL.map(deploy),
    ...(['dc2', 'dc3'] as const).map(deployGuarded),
  ])
  await Promise.all([
    awaitGateways('shop_sticky'),
    awaitGateways('shop_sticky', 'grpc'),
    awaitGateways(GUARDED.Service),
  ])
  await eventually('dc1 has all imports', async () => {
    const { Imports } = await world.dc1.client.get({ path: EXPORTS, kind: IndexedMultiClusterServices })
    for (const [service, { from }] of Object.entries({ ...SERVICES, guarded: SERVICES.far })) {
      const imported = Imports?.find(({ Name }) => Name === service)
      assert.ok(imported?.Address && imported.Sources?.length === from.length, service)
      addresses.set(service, imported.Address)
    }
  })
})
after(stopWorld)

test('a port leads to all and only the datacenters that export it, through the mesh gateways', async () => {
  await expectReached({
    ...{ 'api:80': ALL, 'api:81': ALL, 'api:82': ['dc3'], 'api:83': ['closed'], 'api:84': ALL },
    ...{ 'far:81': ['dc2', 'dc3'] },
  })
  await expectCalls({ [`${addresses.get('api')}:82`]: 'dc3 extra.port.shop_api' })
  // This Envoy has an older bootstrap, so its endpoints are the gateways and not the instances behind them.
  const clusters = String((await world.envoys[1]!.admin.request('GET', '/clusters')).body)
  const endpoints = (name: Name) => {
    const pattern = new RegExp(
      `^exporter_clusterset_80~shop_api\\.default\\.${name}\\.\\S*::(\\S+)::health_flags`,
      'gm',
    )
    return Array.from(clusters.matchAll(pattern), ([, address]) => address).sort()
  }
  const gateways = DC1_GATEWAYS.map((port) => `127.0.0.1:${port}`)
  assert.deepEqual(ALL.map(endpoints), [[`${POD_IP}:20001`], gateways, gateways])
})

test("every exporter's sidecar enforces the intentions of the service", async () => {
  const Permissions = [{ Action: 'deny', HTTP: { PathPrefix: '/admin' } }]
  await expectReached({ 'guarded:80/admin': ['dc2', 'dc3'] })
  await write('service-intentions', GUARDED.Service, { Sources: [{ Name: 'redis', Permissions }] })
  await expectReached({ 'guarded:80/admin': ['RBAC: access denied'], 'guarded:80': ['dc2', 'dc3'] })
})

test('session affinity keeps a caller in one datacenter', async () => {
  for (const client of CLIENTS) {
    const [first, second] = [await reached(client, 'sticky:80', 12), await reached(client, 'sticky:81', 12)]
    assert.match(first.join(), /^dc[23]$/)
    assert.deepEqual(second, first)
  }
})

test('trafficDistribution prefers the local datacenter, fails over to all others, and returns', async () => {
  const expectNear = (names: readonly string[]) => expectReached({ 'near:80': names, 'near:81': names })
  await expectNear(['dc1'])
  await registerPod({ ...podOf('dc1'), isReady: false })
  await expectNear(['dc2', 'dc3'])
  await registerPod(podOf('dc1'))
  await expectNear(['dc1'])
})

/** Asserts that every call succeeds in the remaining datacenters, without a retry by the application. */
async function assertUnaffected(service: string, remaining: readonly string[], more: readonly string[] = []) {
  const calls = [
    ...CLIENTS.flatMap((client) => [80, 81].map((port) => reached(client, `${service}:${port}`, 20))),
    ...more.map((destination) => reached(OUTSIDE, destination, 20)),
  ]
  for (const names of await Promise.all(calls)) assert.deepEqual(names, remaining)
}

test('a datacenter whose link drops all packets fails no call, also at a gateway that starts then', async () => {
  const rules = `tcp dport ${DC3_GATEWAY} drop; tcp sport ${DC3_GATEWAY} drop;`
  execFileSync('nft', [`table ip cut { chain input { type filter hook input priority 0; ${rules} }; }`])
  const atEdge = async () => {
    await startEdge()
    for (const names of await Promise.all(AT_EDGE.map((each) => reached(OUTSIDE, each, 20))))
      assert.deepEqual(names, ['dc2'])
  }
  const overOpenHttp2 = expectReached({ 'api:84': ['dc1', 'dc2'] })
  await Promise.all([atEdge(), assertUnaffected('cold', ['dc1', 'dc2']), overOpenHttp2])
})

test('a datacenter whose server and gateway are gone fails no call', async () => {
  await Promise.all([datacenters.dc3.server?.stop('SIGKILL'), datacenters.dc3.gateway?.stop('SIGKILL')])
  execFileSync('nft', ['delete table ip cut'])
  await assertUnaffected('far', ['dc2'], AT_EDGE)
  for (const client of CLIENTS) assert.deepEqual(await reached(client, 'sticky:81', 20), ['dc2'])
})
