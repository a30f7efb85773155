/**
 * A real Envoy as the gateway of a KubernetesGateway record: rules and their filters, hostnames, TLS towards clients and
 * applications, and TCP. The backends terminate mTLS themselves and have the mesh protocol `tcp`. The long form
 * uses the oldest supported Envoy.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server, createSecureServer } from 'node:http2'
import { createServer as createHttpsServer } from 'node:https'
import { type AddressInfo, connect, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import {
  type ConnectionOptions,
  connect as connectTls,
  createServer as createTlsServer,
  type TLSSocket,
} from 'node:tls'
import { createCertificate, createCertificateAuthority, type PemCertAndKey } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { ENVOY, type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { LONG } from '../support/long.ts'

const LOOPBACK = '127.0.0.1'
const bed = new TestBed()
const servers: Server[] = []
let datacenter: Datacenter
let envoy: Envoy
let ports: Record<'http' | 'https' | 'mutual' | 'lenient' | 'late' | 'tcp' | 'tls', number>

const [ca, otherCa] = ['one', 'other'].map((commonName) => createCertificateAuthority({ commonName, days: 1 })) as [
  PemCertAndKey,
  PemCertAndKey,
]
const issue = (name: string, by = ca) =>
  createCertificate({ ca: by, commonName: name, dnsNames: [name], days: 1, serverAuth: true, clientAuth: true })
const asOptions = ({ certPem, keyPem }: PemCertAndKey) => ({ cert: certPem, key: keyPem })
const lateMount = () => join(bed.root, 'late')

/** The requests that the applications have received, as `<application> <URL>`. */
const received: string[] = []

/** Describes the request. It fails `?fail=N` N times, never responds to `?hang`, and drops `?drop`. */
const echo = (name: string) => (asked: IncomingMessage, answer: ServerResponse) => {
  const { url = '', headers, socket } = asked
  const seen = received.filter((each) => each === `${name} ${url}`).length
  received.push(`${name} ${url}`)
  if (url.endsWith('?hang')) return
  if (url.endsWith('?drop')) return void socket.destroy()
  answer.statusCode = seen < Number(/fail=(\d+)/.exec(url)?.[1]) ? 502 : 200
  const { servername: sni, getPeerCertificate } = socket as Partial<TLSSocket>
  const client = getPeerCertificate?.call(socket).subject?.CN
  answer.setHeader('x-internal', 'yes').end(JSON.stringify({ name, url, headers, sni, client }))
}

async function listening(server: Server): Promise<number> {
  servers.push(server.listen(0, LOOPBACK))
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

/** Registers a service whose mTLS port forwards bytes to the application, as an L4 sidecar does. */
async function backend(Service: string, application: Server): Promise<void> {
  const inner = await listening(application)
  const front = createTlsServer({ ...(await identityOf(datacenter, Service)), requestCert: true }, (outer) => {
    const socket = connect(inner, LOOPBACK).on('error', () => outer.destroy())
    outer
      .on('error', () => socket.destroy())
      .pipe(socket)
      .pipe(outer)
  })
  const body = {
    Node: 'pods',
    Address: LOOPBACK,
    Service: { Service, Port: await listening(front), Connect: { Native: true } },
  }
  await datacenter.client.expect('PUT', '/v1/catalog/register', { body })
}

const to = (Service: string, more: object = {}, target: object = {}) => ({
  Target: { Service, ...target },
  Weight: 1,
  ...more,
})
const at = (Value: string, rule: object) => ({
  Matches: [{ Path: { Type: 'prefix', Value } }],
  Backends: [to('a')],
  ...rule,
})
const route = (
  Name: string,
  listeners: readonly string[],
  Rules: readonly object[],
  Hostnames: string[] = [],
  Kind = 'HTTPRoute',
) => ({
  ...{ ID: `${Kind}/shop/${Name}`, Kind, Namespace: 'shop', Name, Hostnames, Rules },
  Gateways: listeners.map((Listener) => ({ Gateway: 'edge', Listener })),
})
const publish = (body: object) => datacenter.client.expect('PUT', '/v1/internal/gateway-api', { body })
const header = (Name: string, Value: string) => ({ Name, Value })
const rewrite = (Type: string, Value: string, Hostname = '') => ({
  Filters: { Rewrite: { Hostname, Path: { Type, Value } } },
})
const redirect = (Redirect: object) => ({ Filters: { Redirect }, Backends: [] })
const secure = (TLS: object, service = 'secure') => ({
  Backends: [to(service, {}, { TLS: { Hostname: 'app.test', CACertificates: ca.certPem, ...TLS } })],
})

const RULES = [
  { Backends: [to('a')] },
  at('/b/', { Backends: [to('b')] }),
  {
    Matches: [
      {
        Method: 'POST',
        Headers: [{ Name: 'v', Type: 'regex', Value: '[0-9]' }],
        Query: [{ Name: 'q', Type: 'exact', Value: '1' }],
      },
    ],
    Backends: [to('b')],
  },
  at('/none', { Backends: [to('a', { Weight: 0 })] }),
  at('/missing', { Backends: [to('missing', {}, { NotFound: true })] }),
  at('/machine', { Backends: [to('b', {}, { NotFound: true })] }),
  at('/shares', {
    Backends: [to('a'), to(''), to('b', { Filters: { RequestHeaders: { Set: [header('x-own', 'b')] } } })],
  }),
  at('/headers', {
    Filters: {
      RequestHeaders: {
        Set: [header('X-Set', '100% %REQ(x-add)%')],
        Add: [header('X-Add', 'two')],
        Remove: ['X-Gone'],
      },
      ResponseHeaders: { Remove: ['x-internal'], Add: [header('x-public', 'yes')] },
    },
  }),
  at('/strip.me', rewrite('prefix', '/')),
  at('/swap', rewrite('prefix', '/new/', 'inner.test')),
  at('/full', rewrite('full', '/\\1')),
  at('/to-https', redirect({ Scheme: 'https', StatusCode: 308 })),
  at('/to-host', redirect({ Hostname: 'new.test', Path: { Type: 'prefix', Value: '/' } })),
  at('/to-80', redirect({ Hostname: 'new.test', Port: 80, StatusCode: 303, Path: { Type: 'full', Value: '/x' } })),
  at('/mirror', {
    Filters: {
      Mirrors: [
        { Target: { Service: 'b' }, Percent: 100 },
        { Target: {}, Percent: 50 },
      ],
    },
  }),
  at('/cors', {
    Filters: {
      CORS: {
        AllowOrigins: ['https://*.app.test:443'],
        AllowMethods: ['*'],
        AllowHeaders: ['*'],
        AllowCredentials: true,
      },
    },
  }),
  at('/retry', { Retry: { Attempts: 2, Codes: [502], BackoffMs: 1 } }),
  at('/retry-lost', { Retry: { Attempts: 2, Codes: [502, 503, 504] } }),
  at('/retry-off', { Retry: { Attempts: 0, Codes: [502, 503, 504] } }),
  at('/timeout', { RequestTimeoutMs: 50 }),
  at('/backend-timeout', { BackendTimeoutMs: 50, Retry: { Attempts: 1 } }),
  at('/tls', secure({})),
  at('/tls-san', secure({ Hostname: 'other.test', DNSNames: ['app.test'] })),
  at('/tls-name', secure({ Hostname: 'other.test' })),
  at('/tls-ca', secure({ CACertificates: otherCa.certPem })),
  at('/tls-invalid', { Backends: [to('a', {}, { InvalidTLS: true })] }),
]

function gatewayRecord(): object {
  const https = (Name: string, Port: number, more: object) => ({
    Name,
    Port,
    Protocol: 'HTTPS',
    Certificates: ['any.test'],
    ...more,
  })
  const [Certificate, PrivateKey] = ['tls.crt', 'tls.key'].map((name) => join(lateMount(), '..data', name))
  return {
    ...{ Service: 'edge', Namespace: 'shop', Name: 'edge', ClientCertificate: 'edge.test' },
    Listeners: [
      { Name: 'http', Port: ports.http, Protocol: 'HTTP' },
      { Name: 'isolated', Port: ports.http, Protocol: 'HTTP', Hostname: '*.isolated.test' },
      { Name: 'tcp', Port: ports.tcp, Protocol: 'TCP' },
      { Name: 'terminate', Port: ports.tls, Protocol: 'TCP', Hostname: 'any.test', Certificates: ['any.test'] },
      { Name: 'passthrough', Port: ports.tls, Protocol: 'TCP', Hostname: 'app.test' },
      https('any', ports.https, {}),
      https('wild', ports.https, { Hostname: '*.shop.test', Certificates: ['*.shop.test'] }),
      https('broken', ports.https, { Hostname: 'broken.shop.test', Certificates: [] }),
      https('mutual', ports.mutual, { ClientCAs: ca.certPem }),
      https('lenient', ports.lenient, { ClientCAs: ca.certPem, AllowsInsecureClients: true }),
      https('late', ports.late, { Certificates: ['late'] }),
    ],
    Certificates: [
      { Name: 'late', AreFiles: true, Certificate, PrivateKey },
      ...['any.test', '*.shop.test', 'edge.test'].map((Name) => {
        const { certPem, keyPem } = issue(Name)
        return { Name, Certificate: certPem, PrivateKey: keyPem }
      }),
    ],
  }
}

/** Replaces the files of the late certificate as the kubelet does, and then links to them. */
function mountLate(version: string, pair?: PemCertAndKey): void {
  mkdirSync(join(lateMount(), version), { recursive: true })
  if (pair) writeFileSync(join(lateMount(), version, 'tls.crt'), pair.certPem)
  if (pair) writeFileSync(join(lateMount(), version, 'tls.key'), pair.keyPem)
  symlinkSync(version, join(lateMount(), '..data_tmp'))
  renameSync(join(lateMount(), '..data_tmp'), join(lateMount(), '..data'))
  for (const name of pair ? ['tls.crt', 'tls.key'] : []) {
    if (!existsSync(join(lateMount(), name))) symlinkSync(join('..data', name), join(lateMount(), name))
  }
}

async function ask(path: string, headers: Record<string, string> = {}, { method = 'GET', port = ports.http } = {}) {
  const asked = request({ host: LOOPBACK, port, path, method, headers: { host: 'any.test', ...headers }, agent: false })
  const [answer] = (await once(asked.end(), 'response')) as [IncomingMessage]
  const body = await text(answer)
  const seen = body.startsWith('{') ? JSON.parse(body) : {}
  return { status: answer.statusCode, headers: answer.headers, seen, who: seen.name ?? answer.statusCode }
}

const who = async (...args: Parameters<typeof ask>) => (await ask(...args)).who

/** Sends an HTTP/2 request over TLS. */
async function askTls(port: number, host: string, options: ConnectionOptions = {}): Promise<string> {
  const socket = connectTls({ host: LOOPBACK, port, ALPNProtocols: ['h2'], rejectUnauthorized: false, ...options })
  await once(socket, 'secureConnect')
  assert.equal(socket.alpnProtocol, 'h2')
  const certificate = socket.getPeerCertificate().subject.CN
  const { headers, body } = await askHttp2(socket, { ':authority': host, ':scheme': 'https' })
  return `${certificate} ${body ? JSON.parse(body).name : headers[':status']}`
}

async function askHttp2(socket: Socket, sent: Record<string, string>) {
  const session = connectHttp2(`http://${LOOPBACK}`, { createConnection: () => socket }).on('error', () => undefined)
  try {
    const stream = session.request(sent).end()
    const closed = once(stream, 'close').then(() => Promise.reject(new Error('closed without a response')))
    const [headers] = await Promise.race([once(stream, 'response'), closed])
    return { headers, body: await text(stream) }
  } finally {
    session.destroy()
  }
}

before(async () => {
  const free = [...(await findFreePorts(14))]
  const next = () => free.pop() ?? 0
  ports = { http: next(), https: next(), mutual: next(), lenient: next(), late: next(), tcp: next(), tls: next() }
  const own = { http: next(), dns: next(), server: next(), serf_lan: next(), serf_wan: next(), grpc: next() }
  datacenter = await bed.make({ name: 'dc1', ports: own })
  datacenter.startServer()
  await datacenter.ready()

  const upgrading = createServer(echo('a')).on('upgrade', (_, socket) =>
    socket.end('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n'),
  )
  await backend('a', upgrading)
  await backend('b', createServer(echo('b')))
  await backend(
    'grpc',
    createHttp2Server((_, answer) => answer.end('over HTTP/2')),
  )
  const mutual = { ...asOptions(issue('app.test')), ca: ca.certPem, requestCert: true }
  await backend('secure', createHttpsServer(mutual, echo('secure')))
  await backend(
    'secure-grpc',
    createSecureServer(mutual, (_, answer) => answer.end('over TLS')),
  )
  mountLate('..empty')

  const grpc = [
    at('/shop.Cart', { Backends: [to('grpc')] }),
    at('/shop.Gone', { Backends: [to('')] }),
    at('/shop.Tls', secure({}, 'secure-grpc')),
  ]
  await publish({
    PutGateways: [gatewayRecord()],
    PutRoutes: [
      route('main', ['http', 'any', 'mutual', 'lenient', 'late'], RULES),
      route('wild', ['http'], [at('/w', { Backends: [to('b')] })], ['*.shop.test']),
      route('exact', ['http'], [at('/w', { Backends: [] }), at('/e', { Backends: [to('b')] })], ['www.shop.test']),
      route('sni', ['wild'], [{ Backends: [to('b')] }]),
      route('cart', ['http'], grpc, ['grpc.test'], 'GRPCRoute'),
      route('tls', ['terminate', 'passthrough'], [secure({})], [], 'TLSRoute'),
      route('tcp', ['tcp'], [{ Backends: [to('a'), to('b'), to('')] }], [], 'TCPRoute'),
    ],
  })
  const body = { Kind: 'api-gateway', Name: 'edge', Address: LOOPBACK, Port: next() }
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  await startGateway()
})

async function startGateway({ startedByConsul = false } = {}): Promise<void> {
  const binary = LONG ? OLD_ENVOY : ENVOY
  envoy = await startEnvoy(bed.programs, { folder: bed.root, datacenter, id: 'edge', binary, startedByConsul })
  await eventually('the gateway serves its routes', async () => assert.equal(await who('/tls'), 'secure'))
}

after(async () => {
  for (const server of servers) server.close()
  await bed.stop()
})

test('the most specific match wins, and a prefix matches whole segments', async () => {
  assert.deepEqual(await Promise.all(['/b', '/b/c', '/bc'].map((path) => who(path))), ['b', 'b', 'a'])
  assert.equal(await who('/?q=1', { v: '7' }, { method: 'POST' }), 'b')
  assert.equal(await who('/?q=1', { v: '7' }), 'a')
})

test('a host gets its own routes and then those of wildcards, at any port, but none of another listener', async () => {
  const host = 'www.shop.test:30080'
  assert.deepEqual(await Promise.all(['/e', '/w', '/'].map((path) => who(path, { host }))), ['b', 500, 'a'])
  assert.equal(await who('/w', { host: 'x.y.shop.test' }), 'b')
  assert.equal(await who('/', { host: 'x.isolated.test' }), 404)
})

test('a rule without a backend, and the share of an invalid backend, get status 500', async () => {
  assert.deepEqual(await Promise.all(['/none', '/missing', '/machine'].map((path) => who(path))), [500, 500, 'b'])
  const all = await Promise.all(Array.from({ length: 60 }, () => ask('/shares')))
  const outcomes = new Set(all.map((each) => `${each.who} ${each.seen.headers?.['x-own']}`))
  assert.deepEqual([...outcomes].sort(), ['500 undefined', 'a undefined', 'b b'])
})

test('filters change headers, and their values stay text', async () => {
  const { seen, headers } = await ask('/headers', { 'x-set': 'old', 'x-add': 'one', 'x-gone': 'here' })
  const { 'x-set': set, 'x-add': added, 'x-gone': gone } = seen.headers
  assert.deepEqual([set, added, gone], ['100% %REQ(x-add)%', 'one, two', undefined])
  assert.deepEqual([headers['x-internal'], headers['x-public']], [undefined, 'yes'])
})

test('a rewrite replaces the host, the prefix or the path, and keeps the query', async () => {
  const paths = ['/strip.me', '/strip.me/x?q', '/swap', '/swap/x', '/full/x?q']
  const urls = await Promise.all(paths.map(async (path) => (await ask(path)).seen.url))
  assert.deepEqual(urls, ['/', '/x?q', '/new', '/new/x', '/\\1?q'])
  assert.equal((await ask('/swap')).seen.headers.host, 'inner.test')
})

test('a redirect has the port of its scheme or of the listener', async () => {
  const location = async (path: string, host = 'any.test') => {
    const { status, headers } = await ask(path, { host })
    return `${status} ${headers.location}`
  }
  assert.equal(await location('/to-https?q'), '308 https://any.test/to-https?q')
  assert.equal(await location('/to-https', 'any.test:30080'), '308 https://any.test:443/to-https')
  assert.equal(await location('/to-host/x?q'), `302 http://new.test:${ports.http}/x?q`)
  assert.equal(await location('/to-80/y?q', 'any.test:30080'), '303 http://new.test/x?q')
})

test('a mirror gets a copy of the request', async () => {
  assert.equal(await who('/mirror'), 'a')
  await eventually('the mirror has the request', () => assert.ok(received.includes('b /mirror')))
})

test('the gateway responds to CORS preflight requests itself', async () => {
  const preflight = async (origin: string) => {
    const asked = { origin, 'access-control-request-method': 'PUT', 'access-control-request-headers': 'x-a' }
    const { headers } = await ask('/cors', asked, { method: 'OPTIONS' })
    return ['origin', 'methods', 'headers', 'credentials'].map((name) => headers[`access-control-allow-${name}`]).join()
  }
  assert.equal(await preflight('https://a.b.app.test'), 'https://a.b.app.test,PUT,x-a,true')
  assert.match(await preflight('https://myapp.test'), /^,/, 'the origin is not allowed')
  assert.ok(!received.includes('a /cors'))
})

test('retries and timeouts have the limits of the rule', async () => {
  const paths = ['/retry?fail=2', '/retry?fail=3', '/timeout?hang', '/backend-timeout?hang']
  assert.deepEqual(await Promise.all(paths.map(async (path) => (await ask(path)).status)), [200, 502, 504, 504])
})

test('a retry repeats a processed request only if its status is listed, and zero attempts repeat nothing', async () => {
  const outcome = async (path: string, method = 'POST') =>
    `${(await ask(path, {}, { method })).status} after ${received.filter((each) => each === `a ${path}`).length}`
  assert.equal(await outcome('/retry?drop'), '503 after 1')
  assert.equal(await outcome('/retry-lost?drop'), '503 after 3')
  assert.equal(await outcome('/retry-off?fail=1'), '502 after 1')
  assert.equal(await outcome('/retry-off?drop', 'GET'), '503 after 1')
})

test('WebSocket and gRPC reach their backends, and gRPC without one is UNAVAILABLE', async () => {
  const headers = { connection: 'upgrade', upgrade: 'websocket' }
  const [answer, socket] = await once(request({ host: LOOPBACK, port: ports.http, headers }).end(), 'upgrade')
  socket.destroy()
  assert.equal(answer.statusCode, 101)
  const sent = { ':authority': 'grpc.test', ':method': 'POST', 'content-type': 'application/grpc' }
  const call = (path: string) => askHttp2(connect(ports.http, LOOPBACK), { ...sent, ':path': path })
  assert.equal((await call('/shop.Cart/Add')).body, 'over HTTP/2')
  assert.equal((await call('/shop.Gone/Add')).headers['grpc-status'], '14')
})

test('the SNI selects a listener, and a request for the host of another one is misdirected', async () => {
  const asked = (servername: string, host: string) => askTls(ports.https, host, { servername })
  assert.equal(await asked('a.b.shop.test', 'www.shop.test'), '*.shop.test b')
  assert.equal(await asked('a.shop.test', 'any.test'), '*.shop.test 421')
  assert.equal(await asked('any.test', 'www.shop.test'), 'any.test 421')
  assert.equal(await asked('unknown.test', 'any.test'), 'any.test a')
  assert.equal(await asked('', 'www.shop.test'), 'any.test b')
  assert.equal(await asked('', 'broken.shop.test'), 'any.test 421')
  await assert.rejects(asked('broken.shop.test', 'broken.shop.test'))
})

test('a listener with client CAs admits only their clients, unless it allows insecure ones', async () => {
  assert.equal(await askTls(ports.mutual, 'any.test', asOptions(issue('client'))), 'any.test a')
  for (const options of [{}, asOptions(issue('client', otherCa))]) {
    await assert.rejects(askTls(ports.mutual, 'any.test', options))
    assert.equal(await askTls(ports.lenient, 'any.test', options), 'any.test a')
  }
})

test('the gateway verifies an application that has TLS, and presents its client certificate', async () => {
  const { sni, client } = (await ask('/tls')).seen
  assert.deepEqual([sni, client], ['app.test', 'edge.test'])
  const outcomes = await Promise.all(['/tls-san', '/tls-name', '/tls-ca', '/tls-invalid'].map((path) => who(path)))
  assert.deepEqual(outcomes, ['secure', 503, 503, 500])
})

test("a backend's TLS applies to a GRPCRoute, and to a TLSRoute unless its listener passes TLS through", async () => {
  const sent = { ':authority': 'grpc.test', ':method': 'POST', 'content-type': 'application/grpc' }
  assert.equal((await askHttp2(connect(ports.http, LOOPBACK), { ...sent, ':path': '/shop.Tls/Add' })).body, 'over TLS')
  const clientAt = async (servername: string) => {
    const options = { host: LOOPBACK, port: ports.tls, servername, ca: ca.certPem, ...asOptions(issue('client')) }
    const [answer] = await once(request({ createConnection: () => connectTls(options) }).end(), 'response')
    return JSON.parse(await text(answer)).client
  }
  assert.deepEqual([await clientAt('any.test'), await clientAt('app.test')], ['edge.test', 'client'])
})

test('a TCPRoute splits connections, and closes the share of an invalid backend', async () => {
  const all = Array.from({ length: 60 }, () => who('/', {}, { port: ports.tcp }).catch(() => 'closed'))
  assert.deepEqual([...new Set(await Promise.all(all))].sort(), ['a', 'b', 'closed'])
})

test('a certificate whose files arrive after the gateway has started is served, and so is its renewal', async () => {
  await assert.rejects(askTls(ports.late, 'any.test'))
  for (const name of ['late.test', 'renewed.test']) {
    mountLate(`..${name}`, issue(name))
    await eventually(`${name} is served`, async () => assert.equal(await askTls(ports.late, 'any.test'), `${name} a`))
  }
})

test('the weights of a route shift requests between ServiceImports', async () => {
  const put = (path: string, body: object) => datacenter.client.expect('PUT', `/v1/internal/${path}`, { body })
  await put('multi-cluster-services', { Settings: { Enabled: true } })
  for (const Name of ['blue', 'green']) {
    const [named, Service] = [{ Namespace: 'shop', Name }, `shop_${Name}`]
    await backend(Service, createServer(echo(Name)))
    const record = { ...named, ID: Name, Service, AppliesToVirtualIPs: true, Ports: [{ Port: 80, Default: true }] }
    await put('kubernetes-services', { Put: [record] })
    await put('multi-cluster-services', { Put: [{ ...named, CreatedAt: 1, Ports: [{ Protocol: 'TCP', Port: 80 }] }] })
  }
  const shift = async (weights: Record<string, number>, expected: readonly string[]) => {
    const Backends = Object.entries(weights).map(([name, Weight]) =>
      to(`shop_${name}`, { Weight }, { Port: 80, ClusterSet: true }),
    )
    await publish({ PutRoutes: [route('shift', ['http'], [{ Backends }], ['shift.test'])] })
    return eventually(`the requests reach ${expected}`, async () => {
      const all = await Promise.all(Array.from({ length: 60 }, () => who('/', { host: 'shift.test' })))
      assert.deepEqual([...new Set(all)].sort(), expected)
      assert.ok(all.filter((name) => name === expected[0]).length > all.length / 2, 'the first has the larger share')
    })
  }
  await shift({ blue: 4, green: 1 }, ['blue', 'green'])
  await shift({ blue: 0, green: 1 }, ['green'])
})

test("an operator's route and a backend's resolver apply, but the controller's own entries do not", async () => {
  const write = (body: object) => datacenter.client.expect('PUT', '/v1/config', { body })
  const entry = (Name: string, Meta: object, Services: readonly object[]) => {
    const Rules = [{ Matches: [{ Path: { Match: 'prefix', Value: `/${Name}` } }], Services }]
    return write({ Kind: 'http-route', Name, Meta, Parents: [{ Name: 'edge' }], Rules })
  }
  await entry('own', { 'hanse/gateway-api': 'true', 'consul.hashicorp.com/source-datacenter': 'dc1' }, [])
  await entry('closed', {}, [])
  await entry('operator', {}, [{ Name: 'b' }])
  await write({ Kind: 'service-resolver', Name: 'missing', Redirect: { Service: 'b' } })
  await eventually('the entries apply', async () => {
    const outcomes = await Promise.all(['/own', '/closed', '/operator', '/missing'].map((path) => who(path)))
    assert.deepEqual(outcomes, ['a', 500, 'b', 'b'])
  })
})

test('a backend without sidecars gets the allowed requests in plaintext, until it joins the mesh', async () => {
  const target = { Record: 'shop/legacy', Port: 80 }
  const Endpoints = [{ Address: LOOPBACK, Port: await listening(createServer(echo('plaintext'))) }]
  const legacy = route('legacy', ['http'], [{ Backends: [to('legacy', {}, target)] }], ['legacy.test'])
  await publish({ PutRoutes: [{ ...legacy, Plaintext: [{ ...target, Endpoints }] }] })
  const call = () => who('/', { host: 'legacy.test' })
  for (const [Action, expected] of [
    ['deny', 403],
    ['allow', 'plaintext'],
  ]) {
    const body = { Kind: 'service-intentions', Name: 'legacy', Sources: [{ Name: 'edge', Action }] }
    await datacenter.client.expect('PUT', '/v1/config', { body })
    await eventually(`the ${Action} applies`, async () => assert.equal(await call(), expected))
  }
  const joined = backend('legacy', createServer(echo('meshed')))
  const seen = new Set<unknown>(['plaintext'])
  await eventually('the meshed instance gets the requests', async () => {
    for (let count = 0; count < 50; count++) seen.add(await call())
    assert.ok(seen.has('meshed'))
  })
  await joined
  assert.deepEqual([...seen], ['plaintext', 'meshed'])
})

test('the server refuses a route that Envoy would reject, and Envoy has rejected no cluster, listener or route', async () => {
  const bad = route('bad', ['http'], [{ Matches: [{ Path: { Type: 'regex', Value: '(?=a)' } }] }])
  await assert.rejects(publish({ PutRoutes: [bad] }), /Rules\[0\]\.Matches\[0\]\.Path\.Value .* not a valid RE2/)
  assert.doesNotMatch(envoy.program.output, /(Cluster|Listener|RouteConfiguration) rejected/)
})

test('in an Envoy that Consul started, the gateway leaves X-Forwarded headers alone, and drops x-envoy headers', async () => {
  await envoy.program.stop()
  await startGateway({ startedByConsul: true })
  const forwarded = async (sent: Record<string, string>) => {
    const { headers } = (await ask('/', sent)).seen
    return ['x-forwarded-for', 'x-forwarded-proto', 'x-envoy-expected-rq-timeout-ms'].map((name) => headers[name])
  }
  assert.deepEqual(await forwarded({}), [undefined, 'http', '15000'])
  const sent = {
    'x-forwarded-for': '10.0.0.1',
    'x-forwarded-proto': 'https',
    'x-envoy-upstream-rq-timeout-ms': '99000',
  }
  assert.deepEqual(await forwarded(sent), ['10.0.0.1', 'https', '15000'])
})
