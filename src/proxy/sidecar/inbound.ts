/**
 * The inbound side of the built-in sidecar: terminates mTLS, enforces intentions, and forwards to the application.
 *
 * Intentions also apply to open connections: when they change, every connection that would now be denied is closed
 * immediately. Requests are parsed (requests.ts) if the caller's intention is L7, if requests have a timeout, or if
 * `mesh` normalizes or sanitizes them.
 */
import type { Socket } from 'node:net'
import { createServer, type TLSSocket, type Server as TlsServer } from 'node:tls'
import { FairPlaces, formatHostPort, messageOf } from '#base'
import {
  authorizeConnection,
  authorizeRequest,
  type CallRequest,
  type NormalizedRequest,
  normalizeRequest,
  normalizesRequests,
  type SidecarRuleset,
  seesRequests,
} from '#mesh'
import { askingContextOf, listenOn, MAX_PENDING_CONNECTIONS, PendingConnections, type TlsIdentity } from '#net'
import { type Drainable, opening, Relay } from '../relay.ts'
import { identityOf } from './caller.ts'
import type { ProxyDependencies } from './dependencies.ts'
import { APP_FAILURE, appAddress, appDestination, dialApp } from './local-app.ts'
import { rulesetAt } from './named-port.ts'
import { Http1Requests, type Refusal, type RequestsConnection, type RequestsContext } from './requests.ts'
import { serveHttp2 } from './requests-http2.ts'

/** Same response as Envoy's. */
const DENIAL = { status: 403, text: 'RBAC: access denied' }

/**
 * Returns Envoy's response to a request that normalization rejects or redirects. gRPC clients do not follow redirects.
 */
function rejectionOf({ request, response }: NormalizedRequest): Refusal | undefined {
  if (!response) return undefined
  const isGrpc = request.headers.get('content-type')?.[0]?.startsWith('application/grpc')
  if (response === 'reject' || isGrpc) return { status: 400, text: 'Bad Request' }
  return { status: 307, text: '', headers: { location: request.target } }
}

/** Maximum number of concurrent inbound connections, unless `max_inbound_connections` is set. */
export const MAX_CONNECTIONS = 8_192

/** Limits for connections that have not authenticated yet. */
export interface HandshakeLimits {
  /** Maximum number of connections that have not presented a certificate yet. */
  readonly count: number
  readonly timeoutMs: number
}

export const HANDSHAKE_LIMITS: HandshakeLimits = { count: MAX_PENDING_CONNECTIONS, timeoutMs: 10_000 }

interface Call {
  readonly caller: string
  /** The requested SNI; empty if there was none. */
  readonly asked: string
  readonly socket: TLSSocket
  /** Set if requests are parsed (L7); undefined if bytes are relayed (L4). */
  requests: RequestsConnection | undefined
}

/** Accepts mTLS connections from the mesh and forwards the allowed ones to the application. */
export class Inbound {
  readonly #dependencies: ProxyDependencies
  readonly #pending: PendingConnections
  readonly #http1 = new Http1Requests()
  /** The TCP sockets beneath the TLS connections, including those still in the handshake. */
  readonly #under = new Set<Socket>()
  readonly #calls = new Set<Call>()
  /** Connection slots by caller. At the limit, the caller with the most connections loses its oldest. */
  #places = new FairPlaces<Call>(MAX_CONNECTIONS)
  readonly drainables = new Set<Drainable>()
  #server: TlsServer | undefined
  #address = ''
  #identity: TlsIdentity | undefined
  #ruleset: SidecarRuleset | undefined

  constructor(dependencies: ProxyDependencies, { count, timeoutMs }: HandshakeLimits) {
    this.#dependencies = dependencies
    const onRefused = (_: Socket, reason: string) => dependencies.refused(reason, `limits: ${count}, ${timeoutMs} ms`)
    this.#pending = new PendingConnections({ limit: count, timeoutMs, clock: dependencies.clock, onRefused })
  }

  /**
   * Applies the intentions, listen address and certificate.
   *
   * @param identity - must be a new object only if its content has changed
   * @throws LISTEN_IN_USE or LISTEN_FAILED, naming the listener; the intentions are applied regardless
   */
  async apply(ruleset: SidecarRuleset, identity: TlsIdentity): Promise<void> {
    this.#ruleset = ruleset
    this.#closeForbidden(ruleset)
    this.#limit(ruleset.Public.MaxInboundConnections || MAX_CONNECTIONS)
    const { Address, Port, Name } = ruleset.Public
    const address = formatHostPort(Address, Port)
    if (this.#server && address === this.#address) {
      if (identity !== this.#identity) this.#server.setSecureContext(askingContextOf(identity))
      this.#identity = identity
      return
    }
    const server = this.#newServer(identity)
    await listenOn(server, { host: Address, port: Port, setting: Name })
    this.#server?.close()
    this.#server = server
    this.#address = address
    this.#identity = identity
    this.#dependencies.log.info('inbound listener open', { address, service: ruleset.Service })
  }

  /** Stops accepting connections. Open connections continue. */
  stopListening(): void {
    this.#server?.close()
    this.#server = undefined
  }

  /** Stops listening and destroys all connections. */
  close(): void {
    this.stopListening()
    for (const socket of this.#under) socket.destroy()
  }

  #newServer(identity: TlsIdentity): TlsServer {
    const server = createServer({ ...askingContextOf(identity), requestCert: true, rejectUnauthorized: true })
    server.on('connection', (socket: Socket) => {
      this.#pending.add(socket)
      this.#under.add(socket)
      socket.once('close', () => this.#under.delete(socket))
    })
    server.on('secureConnection', (socket) => {
      this.#pending.known(socket)
      // Renegotiation could change the caller's identity after it was authorized.
      socket.disableRenegotiation()
      // Enabled only after the handshake, so that a client that hangs up during it, such as a health check, is not
      // waited for.
      socket.allowHalfOpen = true
      socket.on('error', () => {
        // Handled by the 'close' event that follows.
      })
      this.#take(socket)
    })
    server.on('tlsClientError', (error, socket) => {
      if (socket.bytesRead > 0) this.#dependencies.refused('handshake', messageOf(error))
      socket.destroy()
    })
    return server
  }

  #take(socket: TLSSocket): void {
    const asked = socket.servername || ''
    const ruleset = this.#ruleset && rulesetAt(this.#ruleset, asked)
    const caller = identityOf(socket)
    if (this.#ruleset && !ruleset) {
      this.#dependencies.refused(
        'port',
        `"${caller}" requested ${JSON.stringify(asked)}, which is not a port of the service`,
      )
    }
    const passing = ruleset && this.#passing(ruleset, caller)
    if (!ruleset || !passing) {
      socket.destroy()
      return
    }
    const call: Call = { caller, asked, socket, requests: undefined }
    this.#hold(call)
    this.#dependencies.metrics.count('hanse.sidecar.inbound')
    if (passing === 'requests') this.#passRequests(call, ruleset)
    else void this.#passBytes(socket, ruleset)
  }

  async #passBytes(socket: TLSSocket, { Public }: SidecarRuleset): Promise<void> {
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
      const local = await opening(this.drainables, way)
      if (socket.destroyed) return void local.destroy()
      this.#keep(socket, new Relay(socket, local, clock))
    } catch (error) {
      if (!socket.destroyed) refused('application', messageOf(error))
      socket.destroy()
    }
  }

  #passRequests(call: Call, ruleset: SidecarRuleset): void {
    const { clock, refused } = this.#dependencies
    const { Public } = ruleset
    const normalized = (request: CallRequest) => normalizeRequest((this.#ruleset ?? ruleset).Public, request)
    const context: RequestsContext = {
      clock,
      rejects: (request) => rejectionOf(normalized(request)),
      // The application's address and timeouts may have changed since the caller connected.
      destination: (sent) => {
        const { request, removedHeaders } = normalized(sent)
        const { LocalApp } = (this.#ruleset ?? ruleset).Public
        const { ConnectTimeoutMs: connectTimeoutMs, RequestTimeoutMs: timeoutMs } = LocalApp
        return appDestination(
          appAddress(LocalApp),
          request.target,
          { connectTimeoutMs, timeoutMs, clock },
          removedHeaders,
        )
      },
      denial: DENIAL,
      failure: APP_FAILURE,
      allows: (request) => {
        if (this.#ruleset && authorizeRequest(this.#ruleset, call.caller, normalized(request).request)) return true
        // The query string may contain secrets.
        const [path] = request.target.split('?', 1)
        refused('permission', `"${call.caller}" is not allowed to request ${request.method} ${JSON.stringify(path)}`)
        return false
      },
      onError: (error) => refused('application', messageOf(error)),
    }
    call.requests =
      Public.Protocol === 'http' ? this.#http1.serve(call.socket, context) : serveHttp2(call.socket, context)
    this.#keep(call.socket, call.requests)
  }

  #keep(socket: TLSSocket, drainable: Drainable): void {
    this.drainables.add(drainable)
    socket.once('close', () => this.drainables.delete(drainable))
  }

  /** Decides how a caller's connection is forwarded; undefined if it is denied. */
  #passing(ruleset: SidecarRuleset, caller: string): 'bytes' | 'requests' | undefined {
    const { allowed, byRequest, rule } = authorizeConnection(ruleset, caller)
    const { Protocol, LocalApp } = ruleset.Public
    const isParsed = seesRequests(Protocol) && (LocalApp.RequestTimeoutMs > 0 || normalizesRequests(ruleset.Public))
    if (byRequest || (allowed && isParsed)) return 'requests'
    if (allowed) return 'bytes'
    const by = rule ? `denied by the intention for source "${rule.Source}"` : 'default'
    this.#dependencies.refused('intention', `"${caller}" may not call "${ruleset.Service}": ${by}`)
    return undefined
  }

  #hold(call: Call): void {
    this.#calls.add(call)
    call.socket.once('close', () => {
      this.#calls.delete(call)
      this.#places.leave(call.caller, call)
    })
    this.#place(call)
  }

  #place(call: Call): void {
    const gone = this.#places.take(call.caller, call)
    if (!gone) return
    this.#dependencies.refused(
      'limit',
      `more than ${this.#places.limit} connections, most of them from "${gone.caller}"`,
    )
    gone.socket.destroy()
  }

  #limit(connections: number): void {
    if (connections === this.#places.limit) return
    this.#places = new FairPlaces(connections)
    for (const call of this.#calls) this.#place(call)
  }

  #closeForbidden(ruleset: SidecarRuleset): void {
    for (const { caller, asked, socket, requests } of this.#calls) {
      const rules = rulesetAt(ruleset, asked)
      const passing = rules && this.#passing(rules, caller)
      // A relayed L4 connection cannot switch to L7, because its request boundaries are unknown. The caller must
      // reconnect.
      const goesOn = requests ? passing !== undefined && requests.allowed : passing === 'bytes'
      if (!goesOn) socket.destroy()
    }
  }
}
