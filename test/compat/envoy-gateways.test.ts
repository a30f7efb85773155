/**
 * Real Envoys at the edge of the mesh: a service is called through an ingress gateway and an API gateway, calls an
 * external service through a terminating gateway, and calls a prepared query upstream. An intention denies each of
 * these calls.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request, type Server } from 'node:http'
import { type AddressInfo, connect, createServer as createTcpServer, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { type Envoy, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const LOOPBACK = '127.0.0.1'
const bed = new TestBed()
const servers: Server[] = []
/** A TCP server that sends a greeting and ignores its input. */
const storage = createTcpServer((socket) => void socket.on('error', () => undefined).write('hello'))
const envoys: Envoy[] = []
let datacenter: Datacenter
/** Listener ports of the gateways, and upstream ports of the service. */
let ingress = 0
let api = 0
let outside = 0
let queried = 0
let stored = 0

/** Starts an application that responds with its name and the Host header. */
async function application(name: string): Promise<number> {
  const server = createServer((asked, answer) => answer.end(`${name} at ${asked.headers.host}`))
  servers.push(server.listen(0, LOOPBACK))
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

const write = (entry: object) => datacenter.client.expect('PUT', '/v1/config', { body: entry })

async function startProxy(service: object, id: string): Promise<void> {
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body: service })
  envoys.push(await startEnvoy(bed.programs, { folder: bed.root, datacenter, id }))
}

/**
 * Sends one request.
 * @returns the status and the body
 */
async function ask(port: number, host: string): Promise<string> {
  const asked = request({ host: LOOPBACK, port, headers: { host }, agent: false }).end()
  const [answer] = await once(asked, 'response')
  return `${answer.statusCode} ${await text(answer)}`
}

const answers = (port: number, host: string, expected: RegExp) =>
  eventually(`${host} on port ${port} responds with ${expected}`, async () =>
    assert.match(await ask(port, host), expected),
  )

/** Writes an intention from one service to another. */
const intend = (Name: string, source: string, Action: string) =>
  write({ Kind: 'service-intentions', Name, Sources: [{ Name: source, Action }] })

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...more] = await findFreePorts(15)
  const [sidecar = 0, exit = 0, ready = 0, other = 0] = more.splice(0, 4)
  ;[ingress = 0, api = 0, outside = 0, queried = 0, stored = 0] = more
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()

  for (const Name of ['web', 'mail']) await write({ Kind: 'service-defaults', Name, Protocol: 'http' })
  await write({ Kind: 'terminating-gateway', Name: 'exit', Services: [{ Name: 'mail' }, { Name: 'storage' }] })
  const Listeners = [{ Port: ingress, Protocol: 'http', Services: [{ Name: 'web', Hosts: ['in.example.com'] }] }]
  await write({ Kind: 'ingress-gateway', Name: 'ingress', Listeners })
  await write({ Kind: 'api-gateway', Name: 'api', Listeners: [{ Name: 'http', Port: api, Protocol: 'http' }] })
  for (const host of ['one', 'two']) {
    const Parents = [{ Kind: 'api-gateway', Name: 'api' }]
    const Rules = [{ Services: [{ Name: 'web' }] }]
    await write({ Kind: 'http-route', Name: host, Parents, Hostnames: [`${host}.example.com`], Rules })
  }
  await once(storage.listen(0, LOOPBACK), 'listening')
  for (const Service of [
    { Service: 'mail', Port: await application('mail') },
    { Service: 'storage', Port: (storage.address() as AddressInfo).port },
  ]) {
    await datacenter.client.expect('PUT', '/v1/catalog/register', { body: { Node: 'far', Address: LOOPBACK, Service } })
  }

  await datacenter.client.expect('POST', '/v1/query', { body: { Name: 'any-web', Service: { Service: 'web' } } })
  const Upstreams = [
    { DestinationName: 'mail', LocalBindPort: outside },
    { DestinationName: 'storage', LocalBindPort: stored },
    { DestinationType: 'prepared_query', DestinationName: 'any-web', LocalBindPort: queried },
  ]
  const SidecarService = { Port: sidecar, Proxy: { Upstreams } }
  const web = { Name: 'web', Address: LOOPBACK, Port: await application('web'), Connect: { SidecarService } }
  await startProxy(web, 'web-sidecar-proxy')
  const gateway = (Kind: string, Name: string, Port: number) =>
    startProxy({ Kind, Name, Address: LOOPBACK, Port }, Name)
  await gateway('terminating-gateway', 'exit', exit)
  await gateway('ingress-gateway', 'ingress', ready)
  await gateway('api-gateway', 'api', other)
})

after(async () => {
  for (const server of [...servers, storage]) server.close()
  await bed.stop()
})

test('a service is called from outside through an ingress gateway, until an intention denies it', async () => {
  await answers(ingress, 'in.example.com', /^200 web at in.example.com$/)
  assert.equal(await ask(ingress, 'in.example.com:30080'), '200 web at in.example.com:30080')
  await answers(ingress, 'other.example.com', /^404 /)
  await intend('web', 'ingress', 'deny')
  await answers(ingress, 'in.example.com', /^403 /)
})

test('an API gateway applies the Envoy extensions for its proxy type', async () => {
  const judge = createServer((asked, answer) => {
    answer.statusCode = asked.headers['x-key'] === 'right' ? 200 : 401
    answer.end()
  })
  servers.push(judge.listen(0, LOOPBACK))
  await once(judge, 'listening')
  const extend = (...EnvoyExtensions: readonly object[]) =>
    write({ Kind: 'service-defaults', Name: 'api', EnvoyExtensions })
  const ProxyType = 'api-gateway'
  const Script = "function envoy_on_request(handle) handle:respond({[':status'] = '418'}, 'from Lua') end"
  await extend({ Name: 'builtin/lua', Arguments: { ProxyType, Listener: 'inbound', Script } })
  await answers(api, 'one.example.com', /^418 from Lua$/)
  const Target = { URI: `${LOOPBACK}:${(judge.address() as AddressInfo).port}` }
  const Config = { HttpService: { Target } }
  await extend({ Name: 'builtin/ext-authz', Required: true, Arguments: { ProxyType, Config } })
  await answers(api, 'one.example.com', /^401 /)
  await extend()
  await answers(api, 'one.example.com', /^200 web at one/)
  assert.equal(await ask(api, 'one.example.com:30080'), '200 web at one.example.com:30080')
})

test('a service is called from outside by both hosts of an API gateway, until an intention denies it', async () => {
  await answers(api, 'one.example.com', /^200 web at one/)
  await answers(api, 'two.example.com', /^200 web at two/)
  await intend('web', 'api', 'deny')
  await answers(api, 'one.example.com', /^403 /)
})

test('a service calls an external service through a terminating gateway, until an intention denies it', async () => {
  await answers(outside, 'mail', /^200 mail at /)
  await intend('mail', 'web', 'deny')
  await answers(outside, 'mail', /^403 /)
})

/** Returns the greeting that web receives from storage. */
async function greeting(): Promise<string> {
  const socket = connect({ host: LOOPBACK, port: stored }).on('error', () => undefined)
  const [heard] = await Promise.race([once(socket, 'data'), once(socket, 'close')])
  socket.destroy()
  return String(heard)
}

test('a terminating gateway stops using a deregistered instance', { timeout: 60_000 }, async () => {
  const second = createTcpServer((socket) => void socket.on('error', () => undefined).write('second'))
  await once(second.listen(0, LOOPBACK), 'listening')
  const Service = { ID: 'second', Service: 'storage', Port: (second.address() as AddressInfo).port }
  await datacenter.client.expect('PUT', '/v1/catalog/register', { body: { Node: 'far', Address: LOOPBACK, Service } })
  await eventually('the second instance is called', async () => assert.equal(await greeting(), 'second'))
  await datacenter.client.expect('PUT', '/v1/catalog/deregister', { body: { Node: 'far', ServiceID: 'second' } })
  await eventually('the second instance is no longer called', async () => {
    for (let call = 0; call < 10; call++) assert.equal(await greeting(), 'hello')
  })
  second.close()
})

test('a TCP connection through a terminating gateway is closed when an intention denies its caller', {
  timeout: 60_000,
}, async () => {
  let kept: Socket | undefined
  await eventually('storage greets web', async () => {
    kept = connect({ host: LOOPBACK, port: stored }).on('error', () => undefined)
    const [heard] = await Promise.race([once(kept, 'data'), once(kept, 'close')])
    assert.equal(String(heard), 'hello')
  })
  const closed = once(kept!, 'close')
  await intend('storage', 'web', 'deny')
  await closed
})

test('a service calls a prepared query upstream, until an intention denies it', async () => {
  await answers(queried, 'found', /^200 web at found$/)
  await intend('web', 'web', 'deny')
  await answers(queried, 'found', /^403 /)
})

test('no Envoy rejects its configuration or logs a deprecation warning', () => {
  for (const { program } of envoys) assert.doesNotMatch(program.output, /deprecated|rejected/i, program.name)
})
