/**
 * Zone-aware routing through real proxies: two Envoy sidecars of one service and an ingress gateway, each in another
 * place, call instances in several zones and regions. A built-in sidecar must behave like the Envoy in its zone.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { createServer, type Server } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const LOOPBACK = '127.0.0.1'
/** The nodes, each with one instance of `api`. The zone name `a` exists in both regions. */
const PLACES = {
  a1: { Region: 'eu', Zone: 'a' },
  a2: { Region: 'eu', Zone: 'a' },
  b1: { Region: 'eu', Zone: 'b' },
  far: { Region: 'us', Zone: 'a' },
}
type Name = keyof typeof PLACES
/** The callers, by their node. The one on `far` is the gateway. */
const CALLERS = ['a1', 'b1', 'far'] as const
const BUILT_IN = 'built-in'
const ALL = 'a1 a2 b1 far'

const bed = new TestBed()
const instances = new Map<string, Server>()
const ports = new Map<string, number>()
let datacenter: Datacenter

const put = (path: string, body: object) => datacenter.client.expect('PUT', path, { body })
const write = (Kind: string, Name: string, body: object = {}) => put('/v1/config', { Kind, Name, ...body })
const resolver = (Mode: string, more = {}) =>
  write('service-resolver', 'api', { PrioritizeByLocality: { Mode }, ...more })
const register = (Node: Name, Service: object, more = {}) =>
  put('/v1/catalog/register', { Node, Address: LOOPBACK, Locality: PLACES[Node], Service, ...more })

async function setHealth(Status: string, ...nodes: readonly Name[]): Promise<void> {
  for (const node of nodes) {
    const { port: Port } = instances.get(node)!.address() as AddressInfo
    const Check = { CheckID: 'api', Name: 'api', ServiceID: 'api', Status }
    await register(node, { Service: 'api', Port, Connect: { Native: true } }, { Check })
  }
}

async function responders(caller: string): Promise<string> {
  const seen = new Set<string>()
  for (let sent = 0; sent < 12; sent++) {
    const options = { host: LOOPBACK, port: ports.get(caller), agent: false, headers: { host: 'api.test' } }
    const [response] = (await once(request(options).end(), 'response')) as [IncomingMessage]
    seen.add(await text(response))
  }
  return [...seen].sort().join(' ')
}

/** Waits until each caller reaches exactly the given instances. The built-in sidecar is in the zone of `a1`. */
const expect = (a1: string, b1: string, far: string, builtIn = a1) =>
  Promise.all(
    Object.entries({ a1, b1, far, [BUILT_IN]: builtIn }).map(([caller, expected]) =>
      eventually(`${caller} reaches ${expected}`, async () => assert.equal(await responders(caller), expected)),
    ),
  )

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...free] = await findFreePorts(14)
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  await write('proxy-defaults', 'global', { Config: { protocol: 'http' } })
  const { cert, key } = await identityOf(datacenter, 'api')
  for (const node of Object.keys(PLACES)) {
    const instance = createServer({ cert, key }, (_, response) => response.end(node))
    instances.set(node, instance)
    await once(instance.listen(0, LOOPBACK), 'listening')
  }
  await setHealth('passing', 'a1', 'a2', 'b1', 'far')
  for (const caller of [...CALLERS, BUILT_IN]) ports.set(caller, free.pop()!)
  const proxy = { Upstreams: [{ DestinationName: 'api', LocalBindPort: ports.get(BUILT_IN) }] }
  const Connect = { SidecarService: { Port: free.pop(), Proxy: proxy } }
  await put('/v1/agent/service/register', { Name: BUILT_IN, Port: 1, Locality: PLACES.a1, Connect })
  datacenter.startSidecar(BUILT_IN)
  for (const node of ['a1', 'b1'] as const) {
    const Upstreams = [{ DestinationName: 'api', LocalBindPort: ports.get(node) }]
    const sidecar = { DestinationServiceName: 'web', LocalServicePort: 1, Upstreams }
    await register(node, { Kind: 'connect-proxy', Service: 'caller', Port: free.pop(), Proxy: sidecar })
  }
  const Services = [{ Name: 'api', Hosts: ['api.test'] }]
  await write('ingress-gateway', 'edge', { Listeners: [{ Port: ports.get('far'), Protocol: 'http', Services }] })
  await register('far', { Kind: 'ingress-gateway', ID: 'caller', Service: 'edge', Address: LOOPBACK, Port: free.pop() })
  for (const node of CALLERS) {
    const binary = node === 'b1' && OLD_ENVOY ? { binary: OLD_ENVOY } : {}
    await startEnvoy(bed.programs, { folder: bed.root, datacenter, id: 'caller', node, ...binary })
  }
})

after(async () => {
  for (const instance of instances.values()) instance.close().closeAllConnections()
  await bed.stop()
})

test('callers ignore localities until a resolver asks, then fail over from zone to region to anywhere', async () => {
  await expect(ALL, ALL, ALL)
  await resolver('failover')
  await expect('a1 a2', 'b1', 'far')
  await setHealth('critical', 'a1')
  await expect('a2', 'b1', 'far')
  await setHealth('critical', 'a2')
  await expect('b1', 'b1', 'far')
  await setHealth('critical', 'b1')
  await expect('far', 'far', 'far')
  await setHealth('passing', 'a1', 'a2', 'b1')
  await expect('a1 a2', 'b1', 'far')
})

test('the other zones come before a failover target', async () => {
  // Nothing listens on this port, so a call that fails over too early fails.
  await register('b1', { Service: 'spare', Port: 1, Connect: { Native: true } })
  await resolver('failover', { Failover: { '*': { Service: 'spare' } } })
  await setHealth('critical', 'b1')
  await expect('a1 a2', 'a1 a2', 'far')
  await setHealth('passing', 'b1')
})

test('a resolver overrides proxy-defaults, and an unknown mode is rejected', async () => {
  await write('proxy-defaults', 'global', { Config: { protocol: 'http' }, PrioritizeByLocality: { Mode: 'failover' } })
  await resolver('none')
  await expect(ALL, ALL, ALL)
  await resolver('')
  await expect('a1 a2', 'b1', 'far')
  await assert.rejects(resolver('PreferSameNode'), /must be "none" or "failover"/)
  await write('proxy-defaults', 'global', { Config: { protocol: 'http' } })
})

test("a Service's trafficDistribution applies unless a config entry sets a mode", async () => {
  const service = { Namespace: 'default', Service: 'api' }
  const headless = { ...service, ID: 'default/peers', Name: 'peers' }
  const publish = (TrafficDistribution: string) =>
    put('/v1/internal/kubernetes-services', {
      Put: [{ ...service, ID: 'default/api', Name: 'api', ClusterIPs: ['10.96.0.1'], TrafficDistribution }, headless],
    })
  await publish('PreferSameNode')
  await expect('a1', 'b1', 'far', 'a1 a2')
  await publish('PreferClose')
  await expect('a1 a2', 'b1', 'far')
  await resolver('none')
  await expect(ALL, ALL, ALL)
})

test('unreachable instances are ejected before their health checks fail, and the next zone takes over', async () => {
  await resolver('failover')
  await expect('a1 a2', 'b1', 'far')
  for (const node of ['a1', 'a2']) instances.get(node)!.close().closeAllConnections()
  await expect('b1', 'b1', 'far')
})
