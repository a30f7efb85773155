/**
 * The side of a sidecar that the mesh calls: TLS with a certificate of the federation → intentions → the application.
 *
 * Rules hold for connections that are open, too: when they change, each connection that could not be made any more is
 * closed at once. Where the rule about a caller is about requests, requests have a timeout, or `mesh` normalises or sanitises them,
 * each request is parsed (requests.ts).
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

/** The answer, worded as Envoy's. */
const DENIAL = { status: 403, text: 'RBAC: access denied' }

/** Envoy's response to a request that normalisation does not let through. gRPC clients follow no redirect. */
function rejectionOf({ request, response }: NormalizedRequest): Refusal | undefined {
  if (!response) return undefined
  const isGrpc = request.headers.get('content-type')?.[0]?.startsWith('application/grpc')
  if (response === 'reject' || isGrpc) return { status: 400, text: 'Bad Request' }
  return { status: 307, text: '', headers: { location: request.target } }
}

/** Connections of callers at a time, unless the service says another number (`max_inbound_connections`). */
export const MAX_CONNECTIONS = 8_192

/** Limits for connections that have not shown yet who they are. */
export interface HandshakeLimits {
  /** Connections that have not shown a certificate yet. */
  readonly count: number
  readonly timeoutMs: number
}

export const HANDSHAKE_LIMITS: HandshakeLimits = { count: MAX_PENDING_CONNECTIONS, timeoutMs: 10_000 }

interface Call {
  readonly caller: string
  /** The server name that it asked for; empty where it named none. */
  readonly asked: string
  readonly socket: TLSSocket
  /** Where requests are looked at; undefined where bytes pass. */
  requests: RequestsConnection | undefined
}

/** Listens for calls from the mesh, and passes those that may come on to the application. */
export class Inbound {
  readonly #dependencies: ProxyDependencies
  readonly #pending: PendingConnections
  readonly #http1 = new Http1Requests()
  /** The sockets below the TLS connections, whether or not their handshake is over. */
  readonly #under = new Set<Socket>()
  readonly #calls = new Set<Call>()
  /** Places for connections, by caller. At the limit the caller with the most connections loses its oldest. */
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
   * Takes rules, address and certificate into force.
   *
   * @param identity - another object only when its content is another
   * @throws LISTEN_IN_USE, LISTEN_FAILED naming the listener; the rules are in force then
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

  /** Takes no more connections; those that are open go on. */
  stopListening(): void {
    this.#server?.close()
    this.#server = undefined
  }

  /** Stops listening and cuts all connections. */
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
      // After a renegotiation the caller might be somebody else than the one whose rights were looked at.
      socket.disableRenegotiation()
      // Only from now on: who hangs up during the handshake, as a health check does, must not be waited for.
      socket.allowHalfOpen = true
      socket.on('error', () => {
        // 'close' follows and is what counts.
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
        `"${caller}" asks for ${JSON.stringify(asked)}, which is no port of the service`,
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
      // The application can have another address, and other limits, than when the caller connected.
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
        // A query may hold secrets.
        const [path] = request.target.split('?', 1)
        refused('permission', `"${call.caller}" may not ask for ${request.method} ${JSON.stringify(path)}`)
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

  /** How a caller's connection is passed on; undefined when it is not. */
  #passing(ruleset: SidecarRuleset, caller: string): 'bytes' | 'requests' | undefined {
    const { allowed, byRequest, rule } = authorizeConnection(ruleset, caller)
    const { Protocol, LocalApp } = ruleset.Public
    const isParsed = seesRequests(Protocol) && (LocalApp.RequestTimeoutMs > 0 || normalizesRequests(ruleset.Public))
    if (byRequest || (allowed && isParsed)) return 'requests'
    if (allowed) return 'bytes'
    const by = rule ? `intention of source "${rule.Source}"` : 'default'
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
    this.#dependencies.refused('limit', `more than ${this.#places.limit} connections, most of them of "${gone.caller}"`)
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
      // Where bytes passed so far nobody knows where a request begins: the caller has to connect anew.
      const goesOn = requests ? passing !== undefined && requests.allowed : passing === 'bytes'
      if (!goesOn) socket.destroy()
    }
  }
}
