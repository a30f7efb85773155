/**
 * The gRPC listeners for proxies and the processes that launch them: plaintext, TLS and Unix sockets. On a server, the
 * calls that client agents relay over the server port share their services and limits.
 *
 * The ports open before the services are ready, because gossip advertises the port numbers. A server that shuts down
 * notifies its clients, which reconnect to another server.
 *
 * No client can starve others:
 * - Connections that make no call are closed.
 * - Each client has a connection limit.
 * - When the limit on concurrent calls is reached, the server ends the oldest call of the client with the most calls.
 */
import { createServer, type Server, type Socket } from 'node:net'
import { createServer as createTlsServer, type Server as TlsServer } from 'node:tls'
import {
  type Clock,
  clientNetworkKey,
  errorMessageOf,
  FairEvictionSet,
  formatHostPort,
  isLoopback,
  type Logger,
  type Metrics,
  sleep,
  withoutIPv4Mapping,
} from '#base'
import { FailureLog } from './failure-log.ts'
import { GRPC_STATUS, type GrpcCall, GrpcError, type GrpcHandler, serveGrpc } from './grpc-server.ts'
import { RateLimitedLog } from './limited-log.ts'
import { listeningAddress, listenOn } from './listen.ts'
import { AcceptActivity, startUnlessAbandoned } from './new-connections.ts'
import { offerToSniService, peekOfferedProtocols, type SniService, TLS_HANDSHAKE_BYTE } from './offered-protocols.ts'
import { PendingConnections } from './pending-connections.ts'
import { decodeRelayOrigin, RELAY_METADATA_KEY } from './relay-protocol.ts'
import { type TlsIdentity, toClientAuthContextOptions, toSecureContextOptions } from './tls-identity.ts'
import { listenOnUnixSocket, type SocketFile } from './unix-socket.ts'

/** Timeout for a connection's first call. */
const FIRST_CALL_TIMEOUT_MS = 15_000
/**
 * Envoy allows one second for connecting and the TLS handshake. With a long accept queue, a restarted server would
 * accept only connections that Envoy has already abandoned. A dropped SYN costs the server nothing.
 */
const ACCEPT_BACKLOG = 64
/** Maximum concurrent calls per connection. */
export const MAX_CALLS_PER_CONNECTION = 100
/** Maximum bytes of partly received requests per connection. These requests are not yet authenticated. */
const MAX_INCOMPLETE_BYTES = 128 * 1024
/** How long clients have to read pending responses at shutdown. */
const DRAIN_TIMEOUT_MS = 500
/** How long in-flight writes may take at shutdown. It matches the store's commit timeout. */
const IN_FLIGHT_TIMEOUT_MS = 10_000
const DRAIN_POLL_MS = 10
/** A fatal TLS alert, "unrecognized name", which Consul's servers send while they have no certificate. */
const NO_CERTIFICATE_ALERT = Buffer.from([21, 3, 3, 0, 2, 2, 112])

/** The services that the listeners serve. */
export interface GrpcServices {
  /** Async, because the handler's code may be loaded lazily. */
  readonly serve: (call: GrpcCall) => Promise<ReturnType<GrpcHandler>>
  /** The methods that stream their requests. */
  readonly streamed: ReadonlySet<string>
  /**
   * Background methods, such as Envoy's metrics and access log streams. Their calls and connections count against
   * separate limits, so that they cannot crowd out other calls such as xDS.
   */
  readonly background?: ReadonlySet<string>
  /** Returns the TLS settings for each new connection, or undefined while there is no certificate. */
  readonly tls: () => GrpcTls | undefined
  /** Serves cluster peers on the TLS port. They reach none of the other services. */
  readonly peering?: SniService
}

/** The server's TLS identity, and whether client certificates are required. */
export interface GrpcTls {
  readonly identity: TlsIdentity
  readonly verifyIncoming: boolean
}

export interface GrpcListenersOptions {
  /** 0 means no limit. */
  readonly connectionsPerClient: number
  /** Maximum concurrent calls across all clients. */
  readonly limits: { readonly calls: number; readonly backgroundCalls: number }
  readonly handshakeTimeoutMs: number
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
}

/** A listen address: host and port, or a Unix socket. */
export interface GrpcAddress {
  readonly host: string
  readonly port: number
  readonly socket?: SocketFile
  readonly secure: boolean
  /** Whether a plaintext port also accepts TLS. It then verifies no client, which could choose plaintext instead. */
  readonly acceptsTls?: boolean
  /** The setting that configures the port, for error messages. */
  readonly setting: string
}

interface RunningCall {
  readonly client: string
  readonly call: GrpcCall
}

/** Serves gRPC at any number of addresses. */
export class GrpcListeners {
  /** Lets the services postpone other work while connections wait. */
  readonly accepts = new AcceptActivity()
  readonly #options: GrpcListenersOptions
  readonly #log: RateLimitedLog
  readonly #failures: FailureLog
  readonly #servers = new Set<Server>()
  readonly #sockets = new Set<Socket>()
  /** An abort controller for each connection and each relayed call being served. */
  readonly #served = new Set<AbortController>()
  readonly #pending: PendingConnections
  /** The number of connections per client. A connection is counted from its first call. */
  readonly #connections = new Map<string, number>()
  /** What the services have added to the limit of a client. */
  readonly #extraConnections = new Map<string, number>()
  readonly #calls: FairEvictionSet<RunningCall>
  readonly #backgroundCalls: FairEvictionSet<RunningCall>
  #services: GrpcServices | undefined
  #secure: (GrpcTls & { readonly server: TlsServer }) | undefined
  #isDraining = false

  constructor(options: GrpcListenersOptions) {
    this.#options = options
    this.#calls = new FairEvictionSet(options.limits.calls)
    this.#backgroundCalls = new FairEvictionSet(options.limits.backgroundCalls)
    this.#failures = new FailureLog(options.log, options.clock)
    this.#log = new RateLimitedLog(options.log, options.clock)
    this.#pending = new PendingConnections({
      timeoutMs: FIRST_CALL_TIMEOUT_MS,
      clock: options.clock,
      onRefused: (socket, reason) => this.#refused(socket, reason),
    })
  }

  /**
   * Opens a listener.
   *
   * @returns the bound port
   * @throws LISTEN_IN_USE, LISTEN_FAILED, SOCKET_FAILED
   */
  async listen(address: GrpcAddress): Promise<{ readonly port: number }> {
    const server = createServer({ noDelay: true, keepAlive: true }, (socket) => this.#accept(socket, address))
    await (address.socket
      ? listenOnUnixSocket(server, address.socket)
      : listenOn(server, { ...address, backlog: ACCEPT_BACKLOG }))
    server.on('error', (error) => this.#log.error('server', 'gRPC server failed', { error: errorMessageOf(error) }))
    this.#servers.add(server)
    return listeningAddress(server) ?? address
  }

  /** Starts serving calls. Before this method is called, incoming connections are closed and clients retry. */
  open(services: GrpcServices): void {
    this.#services = services
  }

  /**
   * Serves a call that a client agent relays. The agent's connection carries the calls of all its proxies, so draining
   * ends only this call.
   *
   * @param client - identifies the agent
   * @throws GrpcError
   */
  async *serveRelayed(call: GrpcCall, client: string): AsyncGenerator<Buffer> {
    const services = this.#services
    if (!services || this.#isDraining)
      throw new GrpcError(GRPC_STATUS.unavailable, 'this server is starting or stopping')
    const origin = decodeRelayOrigin(call.metadata(RELAY_METADATA_KEY))
    const drained = new AbortController()
    const signal = AbortSignal.any([call.signal, drained.signal])
    let isAccepted = false
    const accept = () => {
      if (!isAccepted) void call.sendParts?.([], { signal })
      isAccepted = true
    }
    const drainConnection = (reason: GrpcError) => drained.abort(reason)
    const relayed = { ...call, signal, drainConnection, remote: { ...call.remote }, relay: { origin, accept } }
    this.#served.add(drained)
    try {
      yield* this.#runCall(services, relayed, client)
    } finally {
      this.#served.delete(drained)
    }
  }

  /** Lists the running calls of a background method whose connections carry only background calls. */
  backgroundCalls(path: string): readonly GrpcCall[] {
    // The calls of one connection have the same `remote` object.
    const shared = new Set(this.#calls.items().map(({ call }) => call.remote))
    return this.#backgroundCalls
      .items()
      .map(({ call }) => call)
      .filter((call) => call.path === path && !shared.has(call.remote))
  }

  /** Drains the listeners: stops accepting connections, ends streaming calls, and lets other calls finish. */
  async close(): Promise<void> {
    this.#isDraining = true
    const stops = new GrpcError(GRPC_STATUS.unavailable, 'this server is shutting down, try another server')
    for (const connection of this.#served) connection.abort(stops)
    for (const server of this.#servers) server.close()
    this.#servers.clear()
    const { clock } = this.#options
    const startedMs = clock.nowMs()
    const mayKeepWaiting = (ms: number) => ms < DRAIN_TIMEOUT_MS || (this.#calls.taken > 0 && ms < IN_FLIGHT_TIMEOUT_MS)
    while (this.#sockets.size > 0 && mayKeepWaiting(clock.nowMs() - startedMs)) await sleep(clock, DRAIN_POLL_MS)
    for (const socket of this.#sockets) socket.destroy()
  }

  #accept(socket: Socket, { secure, acceptsTls }: GrpcAddress): void {
    socket.on('error', () => {})
    const services = this.#services
    if (!services || this.#isDraining) {
      socket.destroy()
      return
    }
    this.accepts.accepted()
    this.#sockets.add(socket)
    socket.on('close', () => this.#sockets.delete(socket))
    // Limit pending connections only for TCP. Access to a Unix socket is already restricted by its file mode.
    if (socket.remoteAddress !== undefined) this.#pending.add(socket)
    const tlsServer = secure || acceptsTls ? this.#tlsServer(services, secure) : undefined
    if (tlsServer) this.#startTls(socket, tlsServer, secure ? undefined : () => this.#serve(socket, services))
    else if (!secure) this.#serve(socket, services)
    else {
      this.#log.warn(
        'no certificate',
        'gRPC TLS connection refused: this agent has no certificate yet, or has no CA to verify clients with',
      )
      socket.once('data', () => socket.end(NO_CERTIFICATE_ALERT))
    }
  }

  /**
   * Starts TLS once the ClientHello has arrived. Node then sizes the connection's receive buffers from those bytes, and
   * they stay at 17 KiB instead of 64 KiB or more.
   *
   * @param servePlaintext - if set, it is called for a client that does not start with TLS
   */
  #startTls(socket: Socket, server: TlsServer, servePlaintext?: () => void): void {
    const fail = (detail: string) => {
      this.#refused(socket, 'TLS handshake failed', detail)
      socket.destroy()
    }
    const timer = this.#options.clock.after(this.#options.handshakeTimeoutMs, () => fail('TLS handshake timeout'))
    const stopTimer = () => timer.cancel()
    const onAbandoned = () => fail('the client left while it waited for this server')
    socket.once('close', stopTimer).once('readable', () => {
      stopTimer()
      socket.off('close', stopTimer)
      if (socket.readableLength === 0 || socket.destroyed) fail('socket hang up')
      else if (servePlaintext && peekByte(socket) !== TLS_HANDSHAKE_BYTE) servePlaintext()
      else
        this.#unlessPeering(socket, () =>
          startUnlessAbandoned(socket, () => server.emit('connection', socket), onAbandoned),
        )
    })
  }

  #unlessPeering(socket: Socket, otherwise: () => void): void {
    const peering = this.#services?.peering
    if (!peering) return void otherwise()
    const timer = this.#options.clock.after(this.#options.handshakeTimeoutMs, () => socket.destroy())
    peekOfferedProtocols(socket, (_, sni) => {
      timer.cancel()
      if (!offerToSniService(peering, socket, sni, () => this.#pending.markEstablished(socket))) otherwise()
    })
  }

  /** Returns the TLS server for new connections, recreating it when the certificate changes. */
  #tlsServer(services: GrpcServices, mayVerify: boolean): TlsServer | undefined {
    const tls = services.tls()
    if (!tls) return undefined
    const { identity } = tls
    const verifyIncoming = mayVerify && tls.verifyIncoming
    if (this.#secure?.identity === identity && this.#secure.verifyIncoming === verifyIncoming)
      return this.#secure.server
    const server = createTlsServer({
      ...(verifyIncoming ? toClientAuthContextOptions(identity) : toSecureContextOptions(identity)),
      requestCert: verifyIncoming,
      rejectUnauthorized: verifyIncoming,
      // With ALPNProtocols, each socket would keep a copy of the list, and so a whole slab of Node's buffer pool.
      ALPNCallback: ({ protocols }) => protocols.find((each) => each === 'h2'),
      handshakeTimeout: this.#options.handshakeTimeoutMs,
    })
    server.on('secureConnection', (socket) => {
      socket.on('error', () => {})
      this.#serve(socket, services)
    })
    server.on('tlsClientError', (error, socket) => {
      socket.on('error', () => {})
      this.#refused(socket, 'TLS handshake failed', errorMessageOf(error))
      socket.destroy()
    })
    this.#secure = { identity, verifyIncoming, server }
    return server
  }

  #serve(socket: Socket, services: GrpcServices): void {
    const connection = new AbortController()
    this.#served.add(connection)
    socket.on('close', () => this.#served.delete(connection))
    const client = clientNetworkKey(socket.remoteAddress ?? '')
    const { clock, log, metrics } = this.#options
    const drainConnection = (reason: GrpcError) => connection.abort(reason)
    const adjustConnectionLimit = (amount: number) => adjustCount(this.#extraConnections, client, amount)
    // A Unix socket has neither address.
    const isLocal =
      socket.remoteAddress === socket.localAddress || isLoopback(withoutIPv4Mapping(socket.remoteAddress ?? ''))
    const serve: GrpcHandler = (call) => {
      if (this.#pending.markEstablished(socket) && !this.#admit(socket, client, services.background?.has(call.path))) {
        const reason = new GrpcError(GRPC_STATUS.resourceExhausted, 'too many connections from this client')
        setImmediate(() => connection.abort(reason))
        throw reason
      }
      return this.#runCall(services, { ...call, drainConnection, adjustConnectionLimit, isLocal }, client)
    }
    serveGrpc(socket, serve, {
      remote: { address: socket.remoteAddress ?? 'unix', port: socket.remotePort ?? 0 },
      streamed: services.streamed,
      limits: { calls: MAX_CALLS_PER_CONNECTION, incompleteBytes: MAX_INCOMPLETE_BYTES },
      ending: connection.signal,
      failures: this.#failures,
      clock,
      log,
      metrics,
    })
  }

  /** Counts a connection until it closes. @returns false if the client already has too many connections */
  #admit(socket: Socket, client: string, isBackground = false): boolean {
    // Count background connections separately, because every Envoy worker thread keeps one open.
    const counted = isBackground ? `${client} background` : client
    const open = this.#connections.get(counted) ?? 0
    const { connectionsPerClient } = this.#options
    if (connectionsPerClient > 0 && open >= connectionsPerClient + (this.#extraConnections.get(client) ?? 0)) {
      this.#refused(socket, 'too many connections of this client')
      return false
    }
    adjustCount(this.#connections, counted, 1)
    socket.once('close', () => adjustCount(this.#connections, counted, -1))
    return true
  }

  /**
   * Runs a call and counts it against the limit on concurrent calls.
   *
   * @throws GrpcError if the limit is reached and this client would have the most calls, or tie for the most
   */
  async *#runCall({ serve, background }: GrpcServices, call: GrpcCall, client: string): AsyncGenerator<Buffer> {
    const running: RunningCall = { client, call }
    const calls = background?.has(call.path) ? this.#backgroundCalls : this.#calls
    const { next } = calls
    if (calls.taken >= calls.limit && next) {
      const tooMany = new GrpcError(
        GRPC_STATUS.resourceExhausted,
        'this server has too many concurrent calls, try another server',
      )
      if (calls.heldBy(next.client) <= calls.heldBy(client) + 1) throw tooMany
      calls.release(next.client, next)
      next.call.abort?.(tooMany)
    }
    calls.acquire(client, running)
    const fresh: Buffer[] = []
    let responses: AsyncIterator<Buffer> | undefined
    try {
      responses = (await serve(call))[Symbol.asyncIterator]()
      // Avoid `yield*`, which would keep the last response in memory until the next one arrives.
      while (await pullNextResponse(responses, fresh)) yield fresh.pop()!
    } finally {
      calls.release(client, running)
      await responses?.return?.()
    }
  }

  #refused(socket: Socket, reason: string, detail?: string): void {
    this.#options.metrics.count('hanse.grpc.connections_refused', 1, { reason })
    const from = formatHostPort(socket.remoteAddress ?? 'unknown', socket.remotePort ?? 0)
    this.#log.warn(reason, 'connection closed', { from, reason, ...(detail !== undefined && { detail }) })
  }
}

function adjustCount(counts: Map<string, number>, client: string, amount: number): void {
  const count = (counts.get(client) ?? 0) + amount
  if (count === 0) counts.delete(client)
  else counts.set(client, count)
}

function peekByte(socket: Socket): number | undefined {
  const bytes: Buffer = socket.read()
  socket.unshift(bytes)
  return bytes[0]
}

/** Pushes the next response onto a list. @returns false if there are no more */
async function pullNextResponse(responses: AsyncIterator<Buffer>, fresh: Buffer[]): Promise<boolean> {
  const { value, done } = await responses.next()
  if (!done) fresh.push(value)
  return !done
}
