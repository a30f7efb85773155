/**
 * One server, and three callers with the same upstreams: the newest Envoy, the oldest Envoy and the built-in sidecar.
 * The callers are gRPC services themselves, so that calls can also pass through a callee's sidecar.
 */
import { EventEmitter, once } from 'node:events'
import { type IncomingMessage, request, type ServerResponse } from 'node:http'
import {
  type ClientHttp2Session,
  connect,
  constants,
  createServer as createCleartextServer,
  type IncomingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Stream,
} from 'node:http2'
import { createServer } from 'node:https'
import type { AddressInfo, Server, Socket } from 'node:net'
import type { TestContext } from 'node:test'
import { createServer as createTlsServer } from 'node:tls'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { IssuedCert, type TrafficStats } from '#codec'
import { findFreePorts } from '#local'
import { fetchSidecarConfig, reportSidecarTraffic, Sidecar } from '#proxy'
import { alignQueryWindow, computeTrafficStats, mergeEdgeCounters } from '#traffic'
import { ENVOY, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { testServers } from '../support/servers.ts'

const LOOPBACK = '127.0.0.1'
const WINDOW_MS = 600_000
const GRPC = { ':status': 200, 'content-type': 'application/grpc' }
const EMPTY_MESSAGE = Buffer.alloc(5)
export const CALLERS = ['envoy', 'old-envoy', 'built-in'] as const

/** A service that the callers have as an upstream. */
export interface Callee {
  readonly name: string
  readonly protocol: 'http' | 'http2' | 'grpc'
  /** By default, the service has one instance, which responds as the path of a request says. */
  readonly instance?: 'none' | 'refusing'
  readonly entries?: readonly object[]
  /** The `Config` of the upstream. */
  readonly config?: object
}

/** A request that the application has received and not completed. */
export interface HeldRequest {
  /** Resolves when the request's stream or connection has closed at the application. */
  readonly closed: Promise<unknown>
  end(grpcStatus?: string): void
  reset(): void
}

/** A request as its client sees it. */
export interface Call {
  /** Resolves when the response's headers arrive. */
  readonly started: Promise<unknown>
  /** Resolves when the request has ended in any way. */
  readonly done: Promise<unknown>
  cancel(): void
}

const held = new EventEmitter()
const event = (emitter: EventEmitter, ...names: readonly string[]) =>
  new Promise((resolve) => {
    for (const name of names) emitter.once(name, resolve)
  })
const ignore = () => undefined
const attempts = new Set<unknown>()

/** Paths are `/test.App/<action>-<argument>`. */
const actionOf = (path = '') => path.slice('/test.App/'.length).split('-')

function serveHttp1({ url, headers, socket }: IncomingMessage, response: ServerResponse): void {
  const [action, argument] = actionOf(url)
  const id = String(headers['x-id'])
  if (action === 'status') response.writeHead(Number(argument)).end()
  else if (action === 'flaky') response.writeHead(attempts.has(id) ? 200 : 503).end()
  else if (action === 'stream') response.write('x')
  attempts.add(id)
  held.emit(id, { closed: event(response, 'close'), end: () => response.end(), reset: () => socket.destroy() })
}

function serveHttp2(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): void {
  const [action, argument] = actionOf(headers[':path'])
  const end = (status = '0') =>
    stream.once('wantTrailers', () => stream.sendTrailers({ 'grpc-status': status })).end(EMPTY_MESSAGE)
  const reset = () => stream.destroy(new Error('reset'))
  stream.on('error', ignore).resume()
  if (action === 'status') stream.respond({ ':status': Number(argument) }, { endStream: true })
  else if (action === 'only') stream.respond({ ...GRPC, 'grpc-status': argument }, { endStream: true })
  else if (action !== 'hang') stream.respond(GRPC, { waitForTrailers: true })
  if (action === 'trailers') end(argument)
  held.emit(String(headers['x-id']), { closed: event(stream, 'close'), end, reset })
}

let lastId = 0

/** One caller's application, as the client of one upstream. */
export class Client {
  readonly #port: number
  readonly #isHttp1: boolean
  #session: ClientHttp2Session | undefined

  constructor(port: number, protocol: Callee['protocol']) {
    this.#port = port
    this.#isHttp1 = protocol === 'http'
  }

  /** Sends requests one after the other. */
  async send(...actions: readonly string[]): Promise<void> {
    for (const action of actions) await this.#start(action, `${++lastId}`).done
  }

  /** Sends a request, and waits until the application has it. With `stream`, also waits for the response's headers. */
  async hold(action: 'hang' | 'stream' | 'websocket'): Promise<Call & HeldRequest> {
    const id = `${++lastId}`
    const call = this.#start(action, id)
    const atApplication = (await event(held, id)) as HeldRequest
    if (action !== 'hang') await call.started
    return { ...call, ...atApplication }
  }

  close(): void {
    this.#session?.destroy()
  }

  #start(action: string, id: string): Call {
    const path = `/test.App/${action}`
    if (this.#isHttp1) {
      const upgrade = action === 'websocket' ? { connection: 'Upgrade', upgrade: 'websocket' } : {}
      const sent = request({
        host: LOOPBACK,
        port: this.#port,
        path,
        headers: { 'x-id': id, ...upgrade },
        agent: false,
      })
      sent.on('error', ignore).on('response', (response) => response.on('error', ignore).resume())
      sent.on('upgrade', (_, socket) => socket.on('error', ignore).resume()).end()
      return { started: event(sent, 'response', 'upgrade'), done: event(sent, 'close'), cancel: () => sent.destroy() }
    }
    this.#session ??= connect(`http://${LOOPBACK}:${this.#port}`).on('error', ignore)
    const sent = this.#session.request({
      ':method': 'POST',
      ':path': path,
      'content-type': GRPC['content-type'],
      'x-id': id,
    })
    sent.on('error', ignore).end(EMPTY_MESSAGE).resume()
    const cancel = () => sent.close(constants.NGHTTP2_CANCEL)
    return { started: event(sent, 'response'), done: event(sent, 'close'), cancel }
  }
}

async function listening(context: TestContext, server: Server): Promise<number> {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket))
  context.after(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  await once(server.listen(0, LOOPBACK), 'listening')
  return (server.address() as AddressInfo).port
}

/** A Connect-native application. */
function application({ protocol }: Callee, { CertPEM: cert, PrivateKeyPEM: key }: IssuedCert): Server {
  if (protocol !== 'http') {
    return createTlsServer({ cert, key }, (socket) =>
      performServerHandshake(socket).on('error', ignore).on('stream', serveHttp2),
    )
  }
  return createServer({ cert, key, keepAliveTimeout: 0 }, serveHttp1).on('upgrade', ({ headers }, socket) => {
    socket
      .on('error', ignore)
      .write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')
    held.emit(String(headers['x-id']), { closed: event(socket.resume(), 'close'), end: () => socket.end() })
  })
}

/** Starts everything. The callers' own services deny the action `denied`. */
export async function startWorld(context: TestContext, callees: readonly Callee[]) {
  const [http, server, serf_lan, serf_wan, grpc = 0, refusing, ...free] = await findFreePorts(
    6 + CALLERS.length * (1 + callees.length),
  )
  const ports = { http, server, serf_lan, serf_wan, grpc, dns: -1, grpc_tls: -1 }
  const { agent, client } = await (await testServers(context)).start('s0', { ports })
  const put = (path: string, body: object) => client.expect('PUT', path, { body })
  const register = (Service: object) => put('/v1/agent/service/register', { Address: LOOPBACK, ...Service })
  await eventually('the CA signs', () => client.expect('GET', '/v1/agent/connect/ca/leaf/any'))
  for (const callee of callees) {
    const { name: Name, protocol: Protocol, instance } = callee
    await put('/v1/config', { Kind: 'service-defaults', Name, Protocol })
    if (instance === 'none' || CALLERS.some((caller) => caller === Name)) continue
    const leaf = await client.get({ path: `/v1/agent/connect/ca/leaf/${Name}`, kind: IssuedCert })
    const Port = instance === 'refusing' ? refusing : await listening(context, application(callee, leaf))
    await register({ Name, Port, Connect: { Native: true } })
  }
  for (const { name: Name, entries = [] } of callees)
    for (const entry of entries) await put('/v1/config', { Name, ...entry })

  const clients = new Map<string, Client>()
  context.after(() => {
    for (const each of clients.values()) each.close()
  })
  const Port = await listening(context, createCleartextServer().on('stream', serveHttp2))
  for (const Name of CALLERS) {
    const Upstreams = callees.map(({ name, protocol, config }) => {
      const LocalBindPort = free.pop() ?? 0
      clients.set(`${Name} ${name}`, new Client(LocalBindPort, protocol))
      return { DestinationName: name, LocalBindPort, Config: config }
    })
    const Checks = [{ TTL: '1h', Status: 'passing' }]
    await register({ Name, Port, Connect: { SidecarService: { Port: free.pop(), Checks, Proxy: { Upstreams } } } })
  }

  const bed = new TestBed()
  context.after(() => bed.stop())
  const datacenter = { name: 'dc1', ports: { grpc }, client }
  const envoy = (name: string, binary: string) =>
    startEnvoy(bed.programs, {
      folder: bed.root,
      datacenter,
      id: `${name}-sidecar-proxy`,
      binary,
      reports: 'on-request',
    })
  const dependencies = { client, clock: systemClock, random: systemRandom, log: silentLogger }
  const sidecar = new Sidecar({ ...dependencies, metrics: new Metrics() })
  context.after(() => sidecar.close())
  const builtIn = 'built-in-sidecar-proxy'
  const [newest, oldest] = await Promise.all([envoy('envoy', ENVOY), envoy('old-envoy', OLD_ENVOY)])
  await sidecar.apply(await fetchSidecarConfig(builtIn, client))

  return {
    /** Makes a caller report. Envoy reads its counters one by one, so a call during a report could be split over two. */
    async report(caller: string): Promise<void> {
      if (caller !== 'built-in') await (caller === 'envoy' ? newest : oldest).admin.expect('GET', '/stats?filter=^$')
      else await reportSidecarTraffic(builtIn, sidecar.traffic, { ...dependencies, signal: AbortSignal.abort() })
    },
    clientOf: (caller: string, callee: string) => clients.get(`${caller} ${callee}`)!,
    /** Returns the figures of a caller's calls to some services. */
    figures(caller: string, services: readonly string[]): TrafficStats {
      const { tallies } = agent.core.traffic!.read(
        alignQueryWindow(Date.now(), WINDOW_MS),
        ({ Source, Destination }) => Source === caller && services.includes(Destination),
      )
      return computeTrafficStats(mergeEdgeCounters(tallies), WINDOW_MS)
    },
  }
}
