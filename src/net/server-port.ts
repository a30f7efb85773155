/**
 * The server RPC port, which multiplexes RPC, WAN gossip, snapshots and gRPC by a connection's first byte, or by ALPN
 * inside TLS.
 *
 * A refused connection is closed, counted and logged with its reason. The log is rate-limited, because unauthenticated
 * clients can trigger it. An accepted connection is passed as a stream to its protocol's handler.
 *
 * Source: docs/protocol/rpc.md §1 and §2.
 */
import { once } from 'node:events'
import { createServer, type Server, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { createServer as createTlsServer, TLSSocket, type TlsOptions, type Server as TlsServer } from 'node:tls'
import {
  type Clock,
  clientNetworkKey,
  errorCodeOf,
  errorMessageOf,
  FairEvictionSet,
  formatHostPort,
  PerTickTaskLimiter,
  silentLogger,
  systemClock,
} from '#base'
import { summarizeCertificate } from '#codec'
import { type CaSubjectNames, extractCaSubjectNames, isSignedByMeshCa } from './client-ca.ts'
import { onConnectionDraining } from './connection-drain.ts'
import { RateLimitedLog } from './limited-log.ts'
import { listeningAddress, listenOn } from './listen.ts'
import { offerToSniService, peekOfferedProtocols, TLS_HANDSHAKE_BYTE } from './offered-protocols.ts'
import { PendingConnections } from './pending-connections.ts'
import {
  type ConnectionInfo,
  FEDERATION_JOIN_ALPN,
  SERVER_PORT_LIMITS,
  type ServerPortLimits,
  type ServerPortOptions,
  type WanTls,
} from './server-port-options.ts'
import { isSameTlsIdentity, type TlsIdentity, toClientAuthContextOptions } from './tls-identity.ts'
import { YamuxSession } from './yamux-session.ts'

/**
 * The values of a connection's first byte, which selects the protocol. A value of `firstNativeTls` or higher is the
 * start of a TLS record.
 */
export const PROTOCOL_BYTE = {
  rpc: 0,
  tls: 3,
  multiplex: 4,
  snapshot: 5,
  /** TLS for an auto-encrypt client that has no certificate yet and is requesting one. */
  tlsWithoutCertificate: 7,
  grpc: 8,
  firstNativeTls: 10,
} as const

type Protocol = 'rpc' | 'multiplex' | 'snapshot' | 'grpc' | 'packets' | 'gossipStream'

const PROTOCOL_OF_BYTE = new Map<number, Protocol>([
  [PROTOCOL_BYTE.rpc, 'rpc'],
  [PROTOCOL_BYTE.multiplex, 'multiplex'],
  [PROTOCOL_BYTE.snapshot, 'snapshot'],
  [PROTOCOL_BYTE.grpc, 'grpc'],
])

const PROTOCOL_OF_ALPN = new Map<string, Protocol>([
  ['consul/rpc-multi', 'multiplex'],
  ['consul/rpc-single', 'rpc'],
  ['consul/rpc-snapshot', 'snapshot'],
  ['consul/rpc-grpc', 'grpc'],
  ['consul/wan-gossip/packet', 'packets'],
  ['consul/wan-gossip/stream', 'gossipStream'],
])

/** The limit and timeout for connections from client agents that are requesting a certificate. */
const MAX_AUTO_ENCRYPT_CONNECTIONS = 128
const AUTO_ENCRYPT_TIMEOUT_MS = 30_000
/** The limit and timeout for connections that redeem an invitation. */
const MAX_JOIN_CONNECTIONS = 32
const JOIN_TIMEOUT_MS = 10_000
const MUTUAL = { requestCert: true, rejectUnauthorized: true }

/** Maximum batches of yamux frames processed per event-loop tick, across all multiplexed connections. */
const BATCHES_PER_TICK = 16

type OnWanSecure = (socket: TLSSocket, own: TlsIdentity) => void

interface TlsServers {
  readonly identity: TlsIdentity
  /** The client agents' CA, or empty if they have no separate CA. */
  readonly agentsCaPem: string
  readonly verifyIncoming: boolean
  /** Serves connections that start with TLS, without a protocol byte. A client certificate is always required. */
  readonly native: TlsServer
  /** TLS that starts after protocol byte 3, for the local datacenter. */
  readonly inner: TlsServer
  /** TLS that starts after protocol byte 7, for auto-encrypt. No client certificate is requested. */
  readonly withoutCertificate: TlsServer
}

/** Listens on the server port (8300) and dispatches each stream to its protocol's handler. */
export class ServerPort {
  readonly #options: ServerPortOptions
  readonly #limits: ServerPortLimits
  readonly #clock: Clock
  readonly #log: RateLimitedLog
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  readonly #sessions = new Set<YamuxSession>()
  readonly #pending: PendingConnections
  readonly #autoEncrypt: PendingConnections
  readonly #joining: PendingConnections
  readonly #wanServers = new WeakMap<TlsIdentity, TlsServer>()
  readonly #scheduler = new PerTickTaskLimiter(BATCHES_PER_TICK)
  /** Established connections, by client. */
  readonly #established: FairEvictionSet<Socket>
  /** The yamux streams of clients without a certificate, by client. */
  readonly #anonymousStreams: FairEvictionSet<Duplex>
  /** Sessions whose peer has not yet acknowledged this server's GoAway. */
  readonly #unacknowledged = new Set<YamuxSession>()
  #leaving = false
  #tls: TlsServers | undefined

  constructor(options: ServerPortOptions) {
    this.#options = options
    this.#limits = { ...SERVER_PORT_LIMITS, ...options.limits }
    this.#clock = options.clock ?? systemClock
    this.#log = new RateLimitedLog(options.log ?? silentLogger, this.#clock)
    this.#established = new FairEvictionSet(this.#limits.connections)
    this.#anonymousStreams = new FairEvictionSet(this.#limits.anonymousStreams)
    this.#pending = new PendingConnections({
      limit: this.#limits.pendingConnections,
      timeoutMs: this.#limits.handshakeTimeoutMs,
      clock: this.#clock,
      onRefused: (socket, reason) => this.#refuse(socket, reason),
    })
    this.#autoEncrypt = new PendingConnections({
      limit: MAX_AUTO_ENCRYPT_CONNECTIONS,
      timeoutMs: AUTO_ENCRYPT_TIMEOUT_MS,
      clock: this.#clock,
      onRefused: (socket) => this.#refuse(socket, 'too slow to ask for a certificate, or too many who do'),
    })
    this.#joining = new PendingConnections({
      limit: MAX_JOIN_CONNECTIONS,
      timeoutMs: JOIN_TIMEOUT_MS,
      clock: this.#clock,
      onRefused: (socket) => this.#refuse(socket, 'too slow to redeem an invitation, or too many who do'),
    })
    this.#server = createServer({ allowHalfOpen: true, noDelay: true, keepAlive: true }, (socket) =>
      this.#accept(socket),
    )
  }

  /** Binds the port and starts accepting connections. @throws LISTEN_IN_USE, LISTEN_FAILED */
  async listen(): Promise<void> {
    const { host, port, setting = 'ports.server' } = this.#options
    await listenOn(this.#server, { host, port, setting })
    this.#server.on('error', (error) => this.#log.warn('accept', 'cannot accept connection', { error: error.message }))
  }

  /** The bound address, including an OS-assigned port. */
  get address(): { readonly host: string; readonly port: number } {
    return listeningAddress(this.#server) ?? { host: this.#options.host, port: this.#options.port }
  }

  get connectionCount(): number {
    return this.#sockets.size
  }

  /** Starts draining: stops accepting connections and sends GoAway on existing sessions. In-flight calls continue. */
  goAway(): void {
    this.#leaving = true
    this.#server.close()
    for (const session of this.#sessions) this.#goAway(session)
  }

  /**
   * The number of connections whose peer has not yet acknowledged the GoAway frame sent by `goAway()`. Calls may still
   * arrive on these connections.
   */
  get unacknowledgedCount(): number {
    return this.#pending.count + this.#unacknowledged.size
  }

  #goAway(session: YamuxSession): void {
    this.#unacknowledged.add(session)
    void session.confirmGoAway().then(() => this.#unacknowledged.delete(session))
  }

  /** Stops listening, sends GoAway on multiplexed connections, and closes all connections. */
  async close(): Promise<void> {
    const closed = this.#server.listening ? once(this.#server, 'close') : undefined
    this.#server.close()
    for (const session of this.#sessions) session.close()
    for (const socket of this.#sockets) socket.destroySoon()
    const cut = this.#clock.after(1000, () => {
      for (const socket of this.#sockets) socket.destroy()
    })
    await closed
    cut.cancel()
  }

  #accept(socket: Socket): void {
    socket.on('error', () => {})
    this.#sockets.add(socket)
    socket.on('close', () => this.#sockets.delete(socket))
    this.#pending.add(socket)
    this.#firstByte(socket, (byte) => this.#unlessPeering(socket, byte))
  }

  #unlessPeering(socket: Socket, byte: number): void {
    const { peering } = this.#options
    if (!peering || byte !== TLS_HANDSHAKE_BYTE) return void this.#onFirstByte(socket, byte)
    socket.unshift(Buffer.from([byte]))
    socket.allowHalfOpen = false
    peekOfferedProtocols(socket, (_, sni) => {
      if (offerToSniService(peering, socket, sni, () => this.#pending.markEstablished(socket))) return
      socket.read(1)
      this.#onFirstByte(socket, byte)
    })
  }

  /** Counts an established connection until it closes. @returns false if the client already has too many connections */
  #admit(stream: Socket, { client }: ConnectionInfo): boolean {
    this.#pending.markEstablished(stream)
    const { connectionsPerClient } = this.#limits
    if (connectionsPerClient > 0 && this.#established.heldBy(client) >= connectionsPerClient) return false
    stream.on('close', () => this.#established.release(client, stream))
    const evicted = this.#established.acquire(client, stream)
    if (evicted !== undefined) this.#refuse(evicted, 'too many connections')
    return true
  }

  /** Reads one byte from the stream. */
  #firstByte(stream: Socket, then: (byte: number) => void): void {
    const stop = () => {
      stream.removeListener('readable', onReadable)
      stream.removeListener('end', onEnd)
      stream.removeListener('close', stop)
    }
    const onReadable = () => {
      const byte: Buffer | null = stream.read(1)
      if (byte === null) return
      stop()
      then(byte[0] ?? 0)
    }
    // A connection that closes without sending anything is a port probe and is not logged.
    const onEnd = () => {
      stop()
      stream.destroy()
    }
    stream.on('readable', onReadable)
    stream.on('end', onEnd)
    stream.on('close', stop)
  }

  #onFirstByte(socket: Socket, byte: number) {
    const native = byte >= PROTOCOL_BYTE.firstNativeTls
    if (native && this.#options.wan) return this.#acceptWan(socket, byte, this.#options.wan)
    const isAutoEncrypt = byte === PROTOCOL_BYTE.tlsWithoutCertificate
    if (isAutoEncrypt && !this.#options.clientAgents) {
      return this.#refuse(socket, `first byte ${byte} is not served`, 'auto_encrypt.allow_tls is off')
    }
    if (native || isAutoEncrypt || byte === PROTOCOL_BYTE.tls) {
      const servers = this.#tlsServers()
      if (!servers) return this.#refuse(socket, 'TLS is not configured')
      // Client verification requires a configured CA. Without one, Node would trust all public CAs.
      const verified = native || (!isAutoEncrypt && this.#options.verifyIncoming())
      if (verified && servers.identity.caPem.trim() === '') return this.#refuse(socket, 'TLS needs a CA')
      if (native) socket.unshift(Buffer.from([byte]))
      const server = native ? servers.native : isAutoEncrypt ? servers.withoutCertificate : servers.inner
      // A client that closes its side during the handshake has rejected us, so do not keep the socket half open.
      socket.allowHalfOpen = false
      return void server.emit('connection', socket)
    }
    if (this.#options.verifyIncoming()) return this.#refuse(socket, 'not TLS, and verify_incoming is on')
    this.#byByte(socket, byte, infoOf(socket))
  }

  #acceptWan(socket: Socket, byte: number, wan: WanTls): void {
    socket.unshift(Buffer.from([byte]))
    socket.allowHalfOpen = false
    const start = (identity: TlsIdentity | undefined, options: TlsOptions, onSecure: OnWanSecure) => {
      if (!identity) return void socket.destroy()
      try {
        const server =
          this.#wanServers.get(identity) ?? this.#tlsServer(identity, options, (tls) => onSecure(tls, identity))
        this.#wanServers.set(identity, server)
        server.emit('connection', socket)
      } catch (error) {
        this.#refuse(socket, 'cannot use certificate, key or CA', errorMessageOf(error))
      }
    }
    const asServer = () =>
      start(wan.identity(), MUTUAL, (tls, own) => {
        tls.on('error', () => {})
        const reason = wan.admit(tls, own)
        if (reason === undefined) this.#onNative(tls)
        else this.#refuse(tls, 'client certificate not accepted', reason)
      })
    const joinIdentity = wan.joinIdentity()
    if (!joinIdentity) return void asServer()
    peekOfferedProtocols(socket, (alpn) => {
      if (!alpn.includes(FEDERATION_JOIN_ALPN)) return asServer()
      start(joinIdentity, { requestCert: false, ALPNProtocols: [FEDERATION_JOIN_ALPN] }, (tls) => {
        tls.on('error', () => {})
        this.#pending.markEstablished(tls)
        this.#joining.add(tls)
        this.#options.metrics?.count('hanse.server_port.accepted', 1, { protocol: 'join' })
        wan.serveJoin(tls, infoOf(tls))
      })
    })
  }

  #byByte(stream: Socket, byte: number, info: ConnectionInfo) {
    const protocol = PROTOCOL_OF_BYTE.get(byte)
    if (!protocol) return this.#refuse(stream, `first byte ${byte} is not served`)
    this.#serve(stream, protocol, info)
  }

  #serve(stream: Socket, protocol: Protocol, info: ConnectionInfo) {
    const { handlers, metrics } = this.#options
    const refusal = this.#options.refusal(stream, info)
    if (refusal !== undefined) return this.#refuse(stream, refusal, info.peerNames.join(', '))
    if (!this.#admit(stream, info)) return this.#refuse(stream, 'too many connections of this client')
    if (protocol === 'multiplex') {
      metrics?.count('hanse.server_port.accepted', 1, { protocol })
      return this.#multiplex(stream, info)
    }
    const handler = handlers[protocol]
    if (!handler) return this.#refuse(stream, `${protocol} is not served`)
    metrics?.count('hanse.server_port.accepted', 1, { protocol })
    handler.call(handlers, stream, info)
  }

  #multiplex(stream: Socket, info: ConnectionInfo): void {
    const authenticated = stream instanceof TLSSocket && stream.authorized
    const session: YamuxSession = new YamuxSession(stream, {
      role: 'server',
      clock: this.#clock,
      turn: () => this.#scheduler.wait(info.client),
      ...(this.#options.memory && { memory: this.#options.memory }),
      onStream: (each) => {
        this.#options.handlers.rpc(each, info)
        if (!authenticated) this.#trackAnonymousStream(each, info)
      },
      accepting: () => (this.#options.accepting?.() ?? true) && (authenticated || this.#admitAnonymousStream(info)),
      onClose: () => this.#sessions.delete(session),
    })
    this.#sessions.add(session)
    if (this.#leaving) this.#goAway(session)
    onConnectionDraining(stream, () => session.goAway())
  }

  #admitAnonymousStream({ client }: ConnectionInfo): boolean {
    const { connectionsPerClient, anonymousStreamsPerClient: limit } = this.#limits
    if (connectionsPerClient === 0 || this.#anonymousStreams.heldBy(client) < limit) return true
    this.#reportStreamLimit('too many streams of this client', { from: client, limit })
    return false
  }

  #trackAnonymousStream(stream: Duplex, { client }: ConnectionInfo): void {
    stream.on('close', () => this.#anonymousStreams.release(client, stream))
    const evicted = this.#anonymousStreams.acquire(client, stream)
    if (evicted === undefined) return
    this.#reportStreamLimit('too many streams', { limit: this.#anonymousStreams.limit })
    evicted.destroy()
  }

  #reportStreamLimit(reason: string, fields: Readonly<Record<string, string | number>>): void {
    this.#options.metrics?.count('hanse.server_port.refused', 1, { reason })
    this.#log.warn(reason, 'stream reset', { reason, ...fields })
  }

  #refuse(socket: Socket, reason: string, detail = ''): void {
    this.#options.metrics?.count('hanse.server_port.refused', 1, { reason })
    const from =
      socket.remoteAddress === undefined ? 'unknown' : formatHostPort(socket.remoteAddress, socket.remotePort ?? 0)
    this.#log.warn(reason, 'connection refused', { from, reason, ...(detail === '' ? {} : { detail }) })
    socket.destroy()
  }

  #tlsServers(): TlsServers | undefined {
    const identity = this.#options.identity()
    if (!identity) return undefined
    const verifyIncoming = this.#options.verifyIncoming()
    const agentsCaPem = this.#options.clientAgents?.caPem() ?? ''
    const known = this.#tls
    const same = known?.verifyIncoming === verifyIncoming && known.agentsCaPem === agentsCaPem
    if (same && isSameTlsIdentity(known.identity, identity)) return known
    try {
      const trustsAgents = { ...identity, caPem: `${identity.caPem}\n${agentsCaPem}`.trim() }
      const meshRoots = extractCaSubjectNames(agentsCaPem, identity.caPem)
      this.#tls = {
        identity,
        agentsCaPem,
        verifyIncoming,
        native: this.#tlsServer(identity, MUTUAL, (socket) => this.#onNative(socket)),
        inner: this.#tlsServer(trustsAgents, { ...MUTUAL, rejectUnauthorized: verifyIncoming }, (socket) =>
          this.#onInner(socket, meshRoots),
        ),
        withoutCertificate: this.#tlsServer(identity, { requestCert: false }, (socket) => this.#onAutoEncrypt(socket)),
      }
    } catch (error) {
      // Keep serving with the last valid identity. If there is none, TLS is unavailable.
      this.#log.warn('identity', 'cannot use certificate, key or CA', { error: errorMessageOf(error) })
    }
    return this.#tls
  }

  #tlsServer(identity: TlsIdentity, verifyOptions: TlsOptions, onSecure: (socket: TLSSocket) => void): TlsServer {
    const server = createTlsServer({
      ...toClientAuthContextOptions(identity),
      ALPNProtocols: [...PROTOCOL_OF_ALPN.keys()],
      ...verifyOptions,
    })
    server.on('secureConnection', (socket) => {
      socket.allowHalfOpen = true
      onSecure(socket)
    })
    server.on('tlsClientError', (error, socket) => {
      socket.on('error', () => {})
      const foreign = socket.authorizationError
      const reason = foreign ? 'client certificate not accepted' : 'TLS handshake failed'
      const detail =
        errorCodeOf(error) === 'ECONNRESET' ? 'the other side closed the connection' : errorMessageOf(error)
      this.#refuse(socket, reason, foreign ? String(foreign) : detail)
    })
    return server
  }

  #onNative(socket: TLSSocket) {
    socket.on('error', () => {})
    const alpn = socket.alpnProtocol
    if (!alpn) return this.#refuse(socket, 'TLS without ALPN')
    const protocol = PROTOCOL_OF_ALPN.get(alpn)
    if (!protocol) return this.#refuse(socket, `ALPN ${alpn} is not served`)
    const info = infoOf(socket, socket)
    if (!this.#options.admits(info.peerNames)) {
      return this.#refuse(socket, 'client certificate is not for a server', info.peerNames.join(', '))
    }
    this.#serve(socket, protocol, info)
  }

  #onInner(socket: TLSSocket, meshRoots: CaSubjectNames): void {
    socket.on('error', () => {})
    const info = infoOf(socket, socket)
    const { clientAgents } = this.#options
    const issuer = socket.getPeerX509Certificate()?.issuer
    const clientAgent = clientAgents !== undefined && socket.authorized && isSignedByMeshCa(issuer, meshRoots)
    if (clientAgent && !clientAgents.admits(info.peerUris, issuer ?? '')) {
      this.#refuse(socket, 'client certificate is not for a client agent', info.peerUris.join(', '))
      return
    }
    // Drop SANs that claim to be a server of another datacenter. The local CA may be private to this datacenter, so it
    // is not trusted to certify such names.
    const peerNames = info.peerNames.filter((name) => this.#options.wan?.isLocalName(name) ?? true)
    // Ignore an ALPN protocol, with which the client could pass for one that has gone through the WAN checks.
    const inner = { ...info, peerNames, clientAgent, alpn: undefined }
    this.#firstByte(socket, (byte) => this.#byByte(socket, byte, inner))
  }

  #onAutoEncrypt(socket: TLSSocket): void {
    socket.on('error', () => {})
    this.#pending.markEstablished(socket)
    this.#autoEncrypt.add(socket)
    this.#options.metrics?.count('hanse.server_port.accepted', 1, { protocol: 'auto_encrypt' })
    this.#options.clientAgents?.serve(socket, infoOf(socket, socket))
  }
}

function infoOf(socket: Socket, tls?: TLSSocket): ConnectionInfo {
  const address = socket.remoteAddress ?? ''
  const certificate = tls?.authorized ? tls.getPeerX509Certificate() : undefined
  const facts = certificate && summarizeCertificate(certificate)
  return {
    remote: { address, port: socket.remotePort ?? 0 },
    tls: tls !== undefined,
    alpn: tls?.alpnProtocol || undefined,
    peerNames: facts?.dnsNames ?? [],
    peerUris: facts?.uris ?? [],
    clientAgent: false,
    client: certificate ? `${address} ${certificate.fingerprint256}` : clientNetworkKey(address),
  }
}
