/**
 * gRPC and WebSockets over TLS through each kind of gateway, with real Envoys. Like gRPC's own libraries, the clients
 * and the external server insist on the ALPN protocol `h2`.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect as connectHttp2, createSecureServer, createServer, type ServerHttp2Stream } from 'node:http2'
import { createServer as createHttpsServer } from 'node:https'
import { connect, type Socket } from 'node:net'
import { after, before, test } from 'node:test'
import { type PeerCertificate, TLSSocket } from 'node:tls'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { assertEchoes, nextData, STREAM_APPLICATIONS } from '../support/held-stream.ts'
import { connectVerified, GatewayWorld, LOOPBACK } from './gateway-world.ts'

const KINDS = ['ingress gateway', 'API gateway', 'Gateway', 'terminating gateway', 'mesh gateway'] as const
type Service = 'chat' | 'cart'
type Dial = (service: Service, ALPNProtocols: string[]) => Promise<Socket>

const world = new GatewayWorld()
const dials = {} as Record<(typeof KINDS)[number], Dial>
const UPGRADE = 'Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n'
const ignore = () => undefined

function serveGrpc(stream: ServerHttp2Stream): void {
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
  stream.on('error', ignore).pipe(stream)
}

async function ingressGateway(ca: string): Promise<Dial> {
  const ports = { chat: world.port(), cart: world.port() }
  const Listeners = [
    { Port: ports.chat, Protocol: 'http', Services: [{ Name: 'chat', Hosts: ['chat.shop.test'] }] },
    { Port: ports.cart, Protocol: 'grpc', Services: [{ Name: 'cart', Hosts: ['cart.shop.test'] }] },
  ]
  await world.write({ Kind: 'ingress-gateway', Name: 'ingress', TLS: { Enabled: true }, Listeners })
  await world.gateway('ingress-gateway', 'ingress')
  return (service, ALPNProtocols) => connectVerified(ports[service], `${service}.shop.test`, { ca, ALPNProtocols })
}

const dialHttps =
  (port: number): Dial =>
  (service, ALPNProtocols) =>
    connectVerified(port, `${service}.shop.test`, { ca: world.ca.certPem, ALPNProtocols })

async function apiGateway(): Promise<Dial> {
  const Port = world.port()
  const { certPem: Certificate, keyPem: PrivateKey } = world.issue('*.shop.test')
  const TLS = { Certificates: [{ Kind: 'inline-certificate', Name: 'shop' }] }
  await world.write(
    { Kind: 'inline-certificate', Name: 'shop', Certificate, PrivateKey },
    { Kind: 'api-gateway', Name: 'api', Listeners: [{ Name: 'https', Port, Protocol: 'http', TLS }] },
    ...['chat', 'cart'].map((Name) => ({
      ...{ Kind: 'http-route', Name, Parents: [{ Name: 'api' }], Hostnames: [`${Name}.shop.test`] },
      Rules: [{ Services: [{ Name }] }],
    })),
  )
  await world.gateway('api-gateway', 'api')
  return dialHttps(Port)
}

async function kubernetesGateway(): Promise<Dial> {
  const Port = world.port()
  const { certPem: Certificate, keyPem: PrivateKey } = world.issue('*.shop.test')
  const Listeners = [{ Name: 'https', Port, Protocol: 'HTTPS', Certificates: ['shop'] }]
  const Certificates = [{ Name: 'shop', Certificate, PrivateKey }]
  await world.put('internal/gateway-api', {
    PutGateways: [{ Service: 'edge', Namespace: 'shop', Name: 'edge', Listeners, Certificates }],
    PutRoutes: Object.entries({ chat: 'HTTPRoute', cart: 'GRPCRoute' }).map(([Name, Kind]) => ({
      ...{ ID: `${Kind}/shop/${Name}`, Kind, Namespace: 'shop', Name, Hostnames: [`${Name}.shop.test`] },
      Gateways: [{ Gateway: 'edge', Listener: 'https' }],
      Rules: [{ Backends: [{ Target: { Service: Name }, Weight: 1 }] }],
    })),
  })
  await world.gateway('api-gateway', 'edge')
  return dialHttps(Port)
}

/** The caller speaks plaintext to its sidecar, and the gateway originates TLS. */
async function terminatingGateway(): Promise<Dial> {
  const { certPem: cert, keyPem: key } = world.issue('cloud.test')
  const chat = createHttpsServer({ cert, key }).on('upgrade', (_, socket) => {
    socket.write(`HTTP/1.1 101 Switching Protocols\r\n${UPGRADE}`)
    socket.on('error', ignore).pipe(socket)
  })
  await world.external('cloud-chat', await world.listen(chat))
  await world.external('cloud-cart', await world.listen(createSecureServer({ cert, key }).on('stream', serveGrpc)))
  const CAFile = world.file('ca.pem', world.ca.certPem)
  const Services = ['cloud-chat', 'cloud-cart'].map((Name) => ({ Name, CAFile, SNI: 'cloud.test' }))
  await world.write({ Kind: 'terminating-gateway', Name: 'exit', Services })
  const ports = { chat: world.port(), cart: world.port() }
  const upstreams = Object.entries(ports).map(([name, LocalBindPort]) => ({
    DestinationName: `cloud-${name}`,
    LocalBindPort,
  }))
  await Promise.all([world.gateway('terminating-gateway', 'exit'), world.sidecar('caller', world.port(), upstreams)])
  return async (service) => connect(ports[service], LOOPBACK).on('error', ignore)
}

/** Connects as a sidecar in another datacenter does: with mTLS to the service, whose SNI the gateway routes. */
async function meshGateway(trustDomain: string): Promise<Dial> {
  const port = await world.gateway('mesh-gateway', 'mesh-gateway')
  const identity = await identityOf(world.datacenter, 'caller')
  return (service, ALPNProtocols) => {
    const checkServerIdentity = (_: string, { subjectaltname }: PeerCertificate) =>
      subjectaltname?.endsWith(`/svc/${service}`) ? undefined : new Error(`the server is ${subjectaltname}`)
    const sni = `${service}.default.dc1.internal.${trustDomain}`
    return connectVerified(port, sni, { ...identity, ALPNProtocols, checkServerIdentity })
  }
}

before(async () => {
  await world.start()
  for (const [name, Protocol] of Object.entries({ chat: 'http', cart: 'grpc' }))
    await world.write(...[name, `cloud-${name}`].map((Name) => ({ Kind: 'service-defaults', Name, Protocol })))
  await world.sidecar('chat', await world.listen(STREAM_APPLICATIONS.http()))
  await world.sidecar('cart', await world.listen(createServer().on('stream', serveGrpc)))
  const { Roots, TrustDomain } = await world.meshRoots()
  dials['ingress gateway'] = await ingressGateway(Roots?.[0]?.RootCert ?? '')
  dials['API gateway'] = await apiGateway()
  dials.Gateway = await kubernetesGateway()
  dials['terminating gateway'] = await terminatingGateway()
  dials['mesh gateway'] = await meshGateway(TrustDomain)
})

after(() => world.stop())

async function callGrpc(socket: Socket): Promise<void> {
  const session = connectHttp2('https://cart.shop.test', { createConnection: () => socket }).on('error', ignore)
  try {
    if (socket instanceof TLSSocket) assert.equal(socket.alpnProtocol, 'h2')
    const headers = { ':method': 'POST', ':path': '/shop.Cart/Sync', 'content-type': 'application/grpc' }
    const stream = session.request(headers).on('error', ignore)
    await assertEchoes(stream)
    await assertEchoes(stream)
    const [trailers] = await once(stream.end(), 'trailers')
    assert.equal(trailers['grpc-status'], '0')
  } finally {
    session.destroy()
  }
}

async function callWebSocket(socket: Socket): Promise<void> {
  try {
    socket.write(`GET /chat HTTP/1.1\r\nHost: chat.shop.test\r\n${UPGRADE}`)
    assert.match(String(await nextData(socket)), /^HTTP\/1.1 101/)
    await assertEchoes(socket)
  } finally {
    socket.destroy()
  }
}

for (const kind of KINDS) {
  const works = (call: () => Promise<void>) => eventually('the call works', call, { timeoutMs: 20_000 })
  test(`${kind}: a gRPC stream works over TLS`, () =>
    works(async () => callGrpc(await dials[kind]('cart', ['h2']))).then(ignore))
  test(`${kind}: a WebSocket works over TLS`, () =>
    works(async () => callWebSocket(await dials[kind]('chat', ['http/1.1']))).then(ignore))
}

test("a draining mesh gateway keeps an idle WebSocket, and counts it in the gauge that the chart's hook waits for", async () => {
  const { admin } = world.envoys.get('mesh-gateway')!
  const isWaiting = async () => {
    const { body } = await admin.request('GET', '/stats?usedonly&filter=internal.*upstream_rq_active')
    return /_active: [1-9]/.test(String(body))
  }
  const socket = await dials['mesh gateway']('chat', ['http/1.1'])
  socket.write(`GET /chat HTTP/1.1\r\nHost: chat.shop.test\r\n${UPGRADE}`)
  await nextData(socket)
  for (const query of ['?graceful&skip_exit', '']) await admin.expect('POST', `/drain_listeners${query}`)
  await assertEchoes(socket)
  assert.ok(await isWaiting())
  socket.destroy()
  await eventually('the hook would end', async () => !(await isWaiting()))
})
