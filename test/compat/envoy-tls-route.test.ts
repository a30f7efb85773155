/**
 * A real Envoy as a gateway with TLSRoutes: passthrough, termination and HTTPS on one port. Every client verifies the
 * certificate that it gets. The application `db` has an Envoy sidecar, and the others have none.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer as createHttpServer, type IncomingMessage, request } from 'node:http'
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import { after, before, test } from 'node:test'
import { connect, createServer as createTlsServer, type TLSSocket } from 'node:tls'
import { createCertificate, createCertificateAuthority } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { ENVOY, type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { startService } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { LONG } from '../support/long.ts'

const LOOPBACK = '127.0.0.1'
/** A name of the greatest length, whose pattern is larger than Envoy's default limit for a regex. */
const LONG_NAME = `${Array.from({ length: 4 }, () => 'x'.repeat(60)).join('.')}.shop.test`
const NAMES = ['*.shop.test', '*.eu.shop.test', '*.web.test', 'mq.test', 'old.test', LONG_NAME]
const ca = createCertificateAuthority({ commonName: 'ca', days: 1 })
const issue = (commonName: string) =>
  createCertificate({ ca, commonName, dnsNames: NAMES, ipAddresses: [LOOPBACK], days: 1, serverAuth: true })

const bed = new TestBed()
const servers: Server[] = []
const sockets: Socket[] = []
const endpoints = new Map<string, number>()
let datacenter: Datacenter
let envoy: Envoy
let ports: Record<'shared' | 'alone' | 'terminated', number>

const answering = (name: string) => (socket: Socket) =>
  void socket.on('error', () => undefined).on('data', () => socket.write(name))

function tlsApplication(name: string): Server {
  const { certPem: cert, keyPem: key } = issue(name)
  return createTlsServer({ cert, key }, answering(name))
}

async function withoutSidecar(name: string, server: Server): Promise<void> {
  servers.push(server.listen(0, LOOPBACK))
  await once(server, 'listening')
  endpoints.set(name, (server.address() as AddressInfo).port)
}

function route(Name: string, Listener: string, Hostnames: string[], Service: string, more: object = {}) {
  const { Kind = 'TLSRoute' } = more as { Kind?: string }
  const Port = endpoints.get(Service)
  const record = Port && { Record: `shop/${Service}`, Port: 443 }
  return {
    ...{ ID: `${Kind}/shop/${Name}`, Kind, Namespace: 'shop', Name, Hostnames, CreatedAt: '2026-01-02T00:00:00Z' },
    Gateways: [{ Gateway: 'edge', Listener }],
    Rules: [{ Backends: [{ Target: { Service, ...record }, Weight: 1 }] }],
    Plaintext: record ? [{ ...record, Endpoints: [{ Address: LOOPBACK, Port }] }] : [],
    ...more,
  }
}

const put = (path: string, body: object) => datacenter.client.expect('PUT', `/v1/${path}`, { body })
const publish = (body: object) => put('internal/gateway-api', body)

function publishGateway(...more: readonly object[]) {
  const { certPem: Certificate, keyPem: PrivateKey } = issue('gateway')
  const listener = (Name: string, Port: number, Hostname: string, Certificates: string[] = []) => ({
    ...{ Name, Port, Hostname, Certificates, Protocol: Name === 'https' ? 'HTTPS' : 'TCP' },
  })
  const Listeners = [
    listener('https', ports.shared, '*.web.test', ['own']),
    listener('mq', ports.shared, 'mq.test', ['own']),
    listener('shop', ports.shared, '*.shop.test'),
    listener('unrouted', ports.shared, 'unrouted.shop.test'),
    listener('pay', ports.shared, 'pay.web.test'),
    listener('alone', ports.alone, ''),
    listener('terminated', ports.terminated, 'mq.test', ['own']),
    ...more,
  ]
  const Certificates = [{ Name: 'own', Certificate, PrivateKey }]
  return publish({ PutGateways: [{ Service: 'edge', Namespace: 'shop', Name: 'edge', Listeners, Certificates }] })
}

async function open(servername: string, port = ports.shared): Promise<TLSSocket> {
  const socket = connect({ host: LOOPBACK, port, servername, ca: ca.certPem })
  sockets.push(socket)
  await once(socket, 'secureConnect')
  return socket.on('error', () => undefined)
}

/** Returns the owner of the connection's certificate, and the application that responds. */
function ask(socket: TLSSocket): Promise<string> {
  return new Promise((resolve, reject) => {
    const closed = () => reject(Object.assign(new Error('the connection is closed'), { code: 'ECONNRESET' }))
    if (socket.destroyed) return closed()
    socket.once('close', closed).once('data', (name) => {
      socket.off('close', closed)
      resolve(`${socket.getPeerCertificate().subject.CN} ${name}`)
    })
    socket.write('?')
  })
}

const who = (servername: string, port?: number) =>
  open(servername, port)
    .then((socket) => ask(socket).finally(() => socket.destroy()))
    .catch((error) => (error.code === 'ECONNRESET' ? 'closed' : Promise.reject(error)))

const reaches = (servername: string, expected: string, port?: number) =>
  eventually(`${servername} gives "${expected}"`, async () => assert.equal(await who(servername, port), expected))

async function httpsStatus(servername: string, host: string, port?: number) {
  const socket = await open(servername, port)
  const asked = request({ createConnection: () => socket, headers: { host } }).end()
  const [answer] = (await once(asked, 'response')) as [IncomingMessage]
  socket.destroy()
  return answer.statusCode
}

before(async () => {
  const free = [...(await findFreePorts(10))]
  const next = () => free.pop() ?? 0
  ports = { shared: next(), alone: next(), terminated: next() }
  const own = { http: next(), dns: next(), server: next(), serf_lan: next(), serf_wan: next(), grpc: next() }
  datacenter = await bed.make({ name: 'dc1', ports: own })
  datacenter.startServer()
  await datacenter.ready()

  const db = tlsApplication('db')
  servers.push(db)
  await startService(bed, datacenter, { name: 'db', program: db })
  for (const name of ['a', 'b']) await withoutSidecar(name, tlsApplication(name))
  for (const name of ['mq', 'tcp']) await withoutSidecar(name, createServer(answering(name)))
  await withoutSidecar(
    'web',
    createHttpServer((_, answer) => answer.end()),
  )
  await publishGateway()
  const older = { CreatedAt: '2026-01-01T00:00:00Z' }
  await publish({
    PutRoutes: [
      route('any', 'shop', ['*.test', 'unrouted.shop.test'], 'a', older),
      route('eu', 'shop', ['*.eu.shop.test', LONG_NAME], 'b'),
      route('db', 'shop', ['db.shop.test'], 'db', older),
      route('claims-db', 'shop', ['db.shop.test'], 'b'),
      route('invalid', 'shop', ['invalid.shop.test'], ''),
      route('wide', 'pay', ['*.web.test'], 'a', older),
      route('pay', 'pay', ['pay.web.test'], 'b'),
      route('mq', 'mq', [], 'mq'),
      route('alone', 'alone', ['a.shop.test'], 'a'),
      route('web', 'https', [], 'web', { Kind: 'HTTPRoute' }),
      route('tcp', 'terminated', [], 'tcp', { Kind: 'TCPRoute' }),
    ],
  })
  await put('agent/service/register', { Kind: 'api-gateway', Name: 'edge', Address: LOOPBACK, Port: next() })
  // Without a drain time, a drained filter chain closes its connections at once.
  const options = { binary: LONG ? OLD_ENVOY : ENVOY, flags: ['--drain-time-s', '0'] }
  envoy = await startEnvoy(bed.programs, { folder: bed.root, datacenter, id: 'edge', ...options })
  await reaches('db.shop.test', 'db db')
})

after(async () => {
  for (const socket of sockets) socket.destroy()
  for (const server of servers) server.close()
  await bed.stop()
})

test("the most specific hostname, and then the oldest route, gets a connection with its backend's certificate", async () => {
  const names = ['db.shop.test', 'DB.Shop.test', 'x.shop.test', 'x.eu.shop.test', LONG_NAME, 'pay.web.test']
  assert.deepEqual(await Promise.all(names.map((name) => who(name))), ['db db', 'db db', 'a a', 'b b', 'b b', 'b b'])
})

test("an unknown or missing SNI, an invalid backend, and another listener's hostname close the connection", async () => {
  assert.equal(await who('a.shop.test', ports.alone), 'a a')
  for (const name of ['b.shop.test', '']) assert.equal(await who(name, ports.alone), 'closed')
  for (const name of ['invalid.shop.test', 'unrouted.shop.test']) assert.equal(await who(name), 'closed')
})

test('the gateway terminates TLS for other listeners on the port, which serve no passthrough host', async () => {
  assert.equal(await who('mq.test'), 'gateway mq')
  assert.equal(await httpsStatus('www.web.test', 'www.web.test'), 200)
  for (const servername of ['www.web.test', 'old.test'])
    assert.equal(await httpsStatus(servername, 'pay.web.test'), 421)
})

test("changes of routes and listeners close only a deleted route's connections", async () => {
  const kept = await Promise.all([
    ...['db.shop.test', 'x.eu.shop.test', 'new.shop.test', 'mq.test'].map((name) => open(name)),
    open('a.shop.test', ports.alone),
    open('mq.test', ports.terminated),
  ])
  const expected = ['db db', 'b b', 'a a', 'gateway mq', 'a a', 'gateway tcp']
  assert.deepEqual(await Promise.all(kept.map(ask)), expected)
  await publish({ PutRoutes: [route('new', 'shop', ['new.shop.test'], 'b')] })
  await reaches('new.shop.test', 'b b')
  const deleted = await open('new.shop.test')

  await publish({
    PutRoutes: [route('eu', 'shop', ['*.eu.shop.test'], 'db'), route('named', 'terminated', ['mq.test'], 'mq')],
  })
  await reaches('x.eu.shop.test', 'db db')
  await reaches('mq.test', 'gateway mq', ports.terminated)
  assert.equal(await who('old.test', ports.terminated), 'gateway tcp')
  await publishGateway(
    { Name: 'later', Port: ports.alone, Protocol: 'HTTPS', Hostname: 'old.test', Certificates: ['own'] },
    { Name: 'joined', Port: ports.terminated, Protocol: 'TCP', Hostname: '*.shop.test' },
  )
  await reaches('a.shop.test', 'closed', ports.terminated)
  await eventually('HTTPS is served', async () =>
    assert.equal(await httpsStatus('old.test', 'old.test', ports.alone), 404),
  )

  await publish({ DeleteRoutes: ['TLSRoute/shop/new'] })
  await eventually('the connection of the deleted route is closed', () => assert.rejects(ask(deleted)))
  assert.deepEqual(await Promise.all(kept.map(ask)), expected)
})

test('a deny closes the connections to a backend with or without a sidecar', async () => {
  const other = await open('mq.test')
  for (const [Name, servername, port] of [
    ['db', 'db.shop.test', ports.shared],
    ['b', 'pay.web.test', ports.shared],
    ['tcp', '', ports.terminated],
  ] as const) {
    const socket = await open(servername, port)
    await ask(socket)
    await put('config', { Kind: 'service-intentions', Name, Sources: [{ Name: 'edge', Action: 'deny' }] })
    await reaches(servername, 'closed', port)
    await eventually(`the connection to ${Name} is closed`, () => assert.rejects(ask(socket)))
  }
  assert.equal(await ask(other), 'gateway mq')
  assert.doesNotMatch(envoy.program.output, /(Cluster|Listener|RouteConfiguration) rejected/)
})
