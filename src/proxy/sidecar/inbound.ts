/**
 * The inbound side of the built-in sidecar: terminates mTLS, enforces intentions, and forwards to the application.
 *
 * Intentions also apply to open connections: when intentions change, every connection that would now be denied is
 * closed immediately.
 *
 * Every request to an HTTP port is parsed (requests.ts), so that its identity headers can be removed.
 */
import type { Socket } from 'node:net'
import { createServer, type TLSSocket, type Server as TlsServer } from 'node:tls'
import { errorMessageOf, FairEvictionSet, formatHostPort } from '#base'
import {
  authorizeConnection,
  authorizeRequest,
  type BuiltInSidecarConfig,
  isL7Protocol,
  type MatchableRequest,
  type NormalizedRequest,
  normalizeRequest,
} from '#mesh'
import {
  KEEPALIVE_DELAY_MS,
  listenOn,
  MAX_PENDING_CONNECTIONS,
  PendingConnections,
  type TlsIdentity,
  toClientAuthContextOptions,
} from '#net'
import { ConnectionRelay, type Drainable, delayDrainWhileConnecting } from '../relay.ts'
import { readPeerIdentity } from './caller.ts'
import type { SidecarComponentDependencies } from './dependencies.ts'
import { APP_REFUSED_REPLY, APP_UNREACHABLE_REPLY, appAddress, appDestination, dialApp } from './local-app.ts'
import { configForServerName } from './named-port.ts'
import { IssuerPolicyEnforcer } from './peer-connections.ts'
import { Http1Proxy, type L7Connection, type L7ProxyContext, type LocalReply } from './requests.ts'
import { serveHttp2 } from './requests-http2.ts'

/** The response to a denied request, which is the same as Envoy's response. */
const DENIAL = { status: 403, text: 'RBAC: access denied' }

/**
 * Returns the response that Envoy would send if normalization rejects or redirects the request. A gRPC request is
 * rejected instead of redirected, because gRPC clients do not follow redirects.
 */
function rejectionOf({ request, response }: NormalizedRequest): LocalReply | undefined {
  if (!response) return undefined
  const isGrpc = request.headers.get('content-type')?.[0]?.startsWith('application/grpc')
  if (response === 'reject' || isGrpc) return { status: 400, text: 'Bad Request' }
  return { status: 307, text: '', headers: { location: request.target } }
}

/** Maximum number of concurrent inbound connections, unless `max_inbound_connections` is set. */
export const DEFAULT_MAX_INBOUND_CONNECTIONS = 8_192

/** Limits for connections that have not authenticated yet. */
export interface HandshakeLimits {
  /** Maximum number of connections that have not presented a certificate yet. */
  readonly count: number
  readonly timeoutMs: number
}

export const HANDSHAKE_LIMITS: HandshakeLimits = { count: MAX_PENDING_CONNECTIONS, timeoutMs: 10_000 }

interface InboundConnection {
  readonly caller: string
  /** The requested SNI; empty if there was none. */
  readonly serverName: string
  readonly socket: TLSSocket
  /** Set if requests are parsed (L7); undefined if bytes are relayed (L4). */
  requests: L7Connection | undefined
}

/** Accepts mTLS connections from the mesh and forwards the allowed connections to the application. */
export class InboundListener {
  readonly #dependencies: SidecarComponentDependencies
  readonly #pending: PendingConnections
  readonly #peers: IssuerPolicyEnforcer
  readonly #http1 = new Http1Proxy()
  /** The TCP sockets beneath the TLS connections, including those still in the handshake. */
  readonly #rawSockets = new Set<Socket>()
  readonly #connections = new Set<InboundConnection>()
  /**
   * Connection slots by downstream service. At the limit, the sidecar closes the oldest connection of the service that
   * has the most connections.
   */
  #slots = new FairEvictionSet<InboundConnection>(DEFAULT_MAX_INBOUND_CONNECTIONS)
  readonly drainables = new Set<Drainable>()
  #server: TlsServer | undefined
  #address = ''
  #identity: TlsIdentity | undefined
  #proxyConfig: BuiltInSidecarConfig | undefined

  constructor(dependencies: SidecarComponentDependencies, { count, timeoutMs }: HandshakeLimits) {
    this.#dependencies = dependencies
    this.#peers = new IssuerPolicyEnforcer(dependencies.clock)
    const onRefused = (_: Socket, reason: string) => {
      if (reason.startsWith('too many')) dependencies.traffic.limits.reached('BuiltInHandshakes')
      dependencies.refused(reason, `at most ${count} TLS handshakes may be pending, each for up to ${timeoutMs} ms`)
    }
    this.#pending = new PendingConnections({ limit: count, timeoutMs, clock: dependencies.clock, onRefused })
  }

  /**
   * Applies the intentions, listen address and certificate.
   *
   * @param identity - must be a new object only if its content has changed
   * @throws LISTEN_IN_USE or LISTEN_FAILED, naming the listener; the intentions are applied regardless
   */
  async apply(proxyConfig: BuiltInSidecarConfig, identity: TlsIdentity): Promise<void> {
    this.#proxyConfig = proxyConfig
    this.#peers.apply(proxyConfig.IssuerPolicy)
    this.#closeForbidden(proxyConfig)
    this.#limit(proxyConfig.Public.MaxInboundConnections || DEFAULT_MAX_INBOUND_CONNECTIONS)
    const { Address, Port, Name } = proxyConfig.Public
    const address = formatHostPort(Address, Port)
    if (this.#server && address === this.#address) {
      if (identity !== this.#identity) this.#server.setSecureContext(toClientAuthContextOptions(identity))
      this.#identity = identity
      return
    }
    const server = this.#newServer(identity)
    await listenOn(server, { host: Address, port: Port, setting: Name })
    this.#server?.close()
    this.#server = server
    this.#address = address
    this.#identity = identity
    this.#dependencies.log.info('inbound listener open', { address, service: proxyConfig.Service })
  }

  /** The connections from other proxies. */
  get peerSockets(): Iterable<Socket> {
    return this.#peers.sockets
  }

  /** Stops accepting connections. Open connections continue. */
  stopListening(): void {
    this.#server?.close()
    this.#server = undefined
  }

  /** Stops listening and destroys all connections. */
  close(): void {
    this.stopListening()
    this.#peers.stop()
    for (const socket of this.#rawSockets) socket.destroy()
  }

  #newServer(identity: TlsIdentity): TlsServer {
    const server = createServer({
      ...toClientAuthContextOptions(identity),
      keepAlive: true,
      keepAliveInitialDelay: KEEPALIVE_DELAY_MS,
      requestCert: true,
      rejectUnauthorized: true,
    })
    server.on('connection', (socket: Socket) => {
      this.#pending.add(socket)
      this.#rawSockets.add(socket)
      socket.once('close', () => this.#rawSockets.delete(socket))
    })
    server.on('secureConnection', (socket) => {
      this.#pending.markEstablished(socket)
      // Disable TLS renegotiation, which could change the client's identity after the client was authorized.
      socket.disableRenegotiation()
      // Half-open connections are allowed only after the handshake. Otherwise the socket would stay open when a client,
      // such as a TCP health check, disconnects during the handshake.
      socket.allowHalfOpen = true
      socket.on('error', () => {
        // Socket errors are handled by the 'close' event that follows.
      })
      this.#accept(socket)
    })
    server.on('tlsClientError', (error, socket) => {
      if (socket.bytesRead > 0) this.#dependencies.refused('handshake', errorMessageOf(error))
      socket.destroy()
    })
    return server
  }

  #accept(socket: TLSSocket): void {
    const peer = readPeerIdentity(socket)
    const refusal = this.#peers.admit(socket, peer)
    if (refusal !== undefined) {
      this.#dependencies.refused('issuer', refusal)
      socket.destroy()
      return
    }
    const serverName = socket.servername || ''
    const proxyConfig = this.#proxyConfig && configForServerName(this.#proxyConfig, serverName)
    const caller = peer.spiffeId
    if (this.#proxyConfig && !proxyConfig) {
      this.#dependencies.refused(
        'port',
        `"${caller}" requested ${JSON.stringify(serverName)}, which is not a port of the service`,
      )
    }
    const mode = proxyConfig && this.#forwardingMode(proxyConfig, caller)
    if (!proxyConfig || !mode) {
      // For an HTTP service, count the denial as a denied request, so that the metrics match Envoy's. Envoy accepts
      // such a connection and then denies the request.
      const what = proxyConfig && isL7Protocol(proxyConfig.Public.Protocol) ? 'request' : 'connection'
      if (proxyConfig) this.#dependencies.traffic.denied(caller, what)
      socket.destroy()
      return
    }
    const call: InboundConnection = { caller, serverName, socket, requests: undefined }
    this.#track(call)
    this.#dependencies.metrics.count('hanse.sidecar.inbound')
    if (mode === 'requests') this.#forwardRequests(call, proxyConfig)
    else void this.#forwardBytes(call, proxyConfig)
  }

  async #forwardBytes(call: InboundConnection, proxyConfig: BuiltInSidecarConfig): Promise<void> {
    const [{ socket }, { Public }] = [call, proxyConfig]
    const { clock, refused } = this.#dependencies
    try {
      const left = new AbortController()
      socket.once('close', () => left.abort())
      const way = dialApp(appAddress(Public.LocalApp), {
        timeoutMs: Public.LocalApp.ConnectTimeoutMs,
        clock,
        allowHalfOpen: true,
        signal: left.signal,
      })
      const local = await delayDrainWhileConnecting(this.drainables, way)
      if (socket.destroyed) return void local.destroy()
      this.#trackDrainable(socket, new ConnectionRelay(socket, local, clock))
    } catch (error) {
      if (socket.destroyed) return
      refused('application', errorMessageOf(error))
      socket.destroy()
    }
  }

  #forwardRequests(call: InboundConnection, proxyConfig: BuiltInSidecarConfig): void {
    const { clock, refused } = this.#dependencies
    const { Public } = proxyConfig
    const current = () => this.#proxyConfig && configForServerName(this.#proxyConfig, call.serverName)
    const normalized = (request: MatchableRequest) => normalizeRequest((current() ?? proxyConfig).Public, request)
    const context: L7ProxyContext = {
      clock,
      rejects: (request) => rejectionOf(normalized(request)),
      // Read the current config for each request, because the application's address and timeouts may have changed since
      // the client connected.
      destination: (sent) => {
        const { request, removedHeaders } = normalized(sent)
        const { LocalApp } = (current() ?? proxyConfig).Public
        const { ConnectTimeoutMs: connectTimeoutMs, RequestTimeoutMs: timeoutMs } = LocalApp
        return appDestination(
          appAddress(LocalApp),
          request.target,
          { connectTimeoutMs, timeoutMs, clock },
          removedHeaders,
        )
      },
      denial: DENIAL,
      onDenied: () => this.#dependencies.traffic.denied(call.caller, 'request'),
      failure: APP_UNREACHABLE_REPLY,
      refusal: APP_REFUSED_REPLY,
      allows: (request) => {
        const rules = current()
        if (rules && authorizeRequest(rules, call.caller, normalized(request).request)) return true
        // Log only the path, because the query string may contain secrets.
        const [path] = request.target.split('?', 1)
        refused('permission', `"${call.caller}" is not allowed to request ${request.method} ${JSON.stringify(path)}`)
        return false
      },
      onError: (error) => refused('application', errorMessageOf(error)),
    }
    call.requests =
      Public.Protocol === 'http' ? this.#http1.serve(call.socket, context) : serveHttp2(call.socket, context)
    this.#trackDrainable(call.socket, call.requests)
  }

  #trackDrainable(socket: TLSSocket, drainable: Drainable): void {
    this.drainables.add(drainable)
    socket.once('close', () => this.drainables.delete(drainable))
  }

  /** Decides how a downstream service's connection is forwarded; undefined if it is denied. */
  #forwardingMode(proxyConfig: BuiltInSidecarConfig, caller: string): 'bytes' | 'requests' | undefined {
    const { allowed, byRequest, rule } = authorizeConnection(proxyConfig, caller)
    if (byRequest || (allowed && isL7Protocol(proxyConfig.Public.Protocol))) return 'requests'
    if (allowed) return 'bytes'
    const by = rule ? `denied by the intention for source "${rule.Source}"` : 'default'
    this.#dependencies.refused('intention', `"${caller}" may not call "${proxyConfig.Service}": ${by}`)
    return undefined
  }

  #track(call: InboundConnection): void {
    this.#connections.add(call)
    call.socket.once('close', () => {
      this.#connections.delete(call)
      this.#slots.release(call.caller, call)
    })
    this.#takeSlot(call)
  }

  #takeSlot(call: InboundConnection): void {
    const gone = this.#slots.acquire(call.caller, call)
    if (!gone) return
    this.#dependencies.traffic.limits.reached('MaxInboundConnections')
    this.#dependencies.refused(
      'limit',
      `more than ${this.#slots.limit} connections, most of them from "${gone.caller}"`,
    )
    gone.socket.destroy()
  }

  #limit(connections: number): void {
    if (connections === this.#slots.limit) return
    this.#slots = new FairEvictionSet(connections)
    for (const call of this.#connections) this.#takeSlot(call)
  }

  #closeForbidden(proxyConfig: BuiltInSidecarConfig): void {
    for (const { caller, serverName, socket, requests } of this.#connections) {
      const rules = configForServerName(proxyConfig, serverName)
      const mode = rules && this.#forwardingMode(rules, caller)
      // A relayed L4 connection cannot switch to L7, because its request boundaries are unknown. The client must
      // reconnect.
      const staysOpen = requests ? mode !== undefined && requests.allowed : mode === 'bytes'
      if (!staysOpen) socket.destroy()
    }
  }
}
