/**
 * The outbound side of the built-in sidecar: one local listener per upstream.
 *
 * For an HTTP upstream, each request is routed individually (requests.ts) by the routes and splits. Any other
 * connection goes to one cluster, picked by split weight. In both cases the sidecar tries the endpoints in the order
 * that planDialAttempts() returns, and uses the first endpoint whose certificate has one of the target's SPIFFE IDs. No
 * application data is sent before that check.
 */
import { createServer, type Server, type Socket } from 'node:net'
import type { TLSSocket } from 'node:tls'
import { errorMessageOf, formatHostPort } from '#base'
import { CLIENT_ADDRESS_HEADER, HeaderModifiers } from '#codec'
import {
  type BuiltInSidecarConfig,
  type DialAttempt,
  inCurrentTrustDomain,
  isL7Protocol,
  parseServiceSpiffeId,
  pickWeighted,
  planDialAttempts,
  type ResolvedEndpoint,
  type ResolvedTarget,
  type ResolvedUpstream,
  routeRequest,
} from '#mesh'
import { dialTls, listenOn, listenOnUnixSocket, type TlsIdentity } from '#net'
import { settleAllOrThrow } from '../apply-all.ts'
import { proxyError } from '../errors.ts'
import { ConnectionRelay, type Drainable, delayDrainWhileConnecting, drainConnections } from '../relay.ts'
import { readPeerIdentity } from './caller.ts'
import type { SidecarComponentDependencies } from './dependencies.ts'
import { DEFAULT_MAX_INBOUND_CONNECTIONS } from './inbound.ts'
import { IssuerPolicyEnforcer } from './peer-connections.ts'
import { Http1Proxy, type L7Connection, type L7ProxyContext } from './requests.ts'
import { serveHttp2 } from './requests-http2.ts'
import { UnreachableEndpoints } from './unreachable-endpoints.ts'

/** How long L4 connections may drain after their upstream's protocol has changed to L7. */
const PROTOCOL_CHANGE_DRAIN_MS = 60_000
/**
 * The response to a request that exceeds an upstream's circuit breaker limits, which is the same as Envoy's response.
 */
const OVERFLOW_REPLY = {
  status: 503,
  text: 'upstream connect error or disconnect/reset before headers. reset reason: overflow',
}
const NO_HEALTHY_UPSTREAM_REPLY = { status: 503, text: 'no healthy upstream' }
/** Only a gateway may name a client's address, and the destination cannot recognize one. */
const NO_CLIENT_ADDRESS = HeaderModifiers.of({ Remove: [CLIENT_ADDRESS_HEADER] })

interface OpenUpstream {
  readonly server: Server
  upstream: ResolvedUpstream
  /**
   * The number of open connections from the application, both L4 and L7. The L7 connections are listed in `requests`.
   */
  connections: number
  readonly requests: Set<L7Connection>
  /** The L4 connections. */
  readonly relays: Set<ConnectionRelay>
}

interface CurrentConfig {
  readonly proxyConfig: BuiltInSidecarConfig
  readonly identity: TlsIdentity
}

/** Accepts the application's connections and forwards them to its upstreams. */
export class OutboundListeners {
  readonly #dependencies: SidecarComponentDependencies
  readonly #http1 = new Http1Proxy()
  readonly #open = new Map<string, OpenUpstream>()
  readonly #sockets = new Set<Socket>()
  readonly drainables = new Set<Drainable>()
  readonly #unreachable: UnreachableEndpoints
  readonly #peers: IssuerPolicyEnforcer
  /** The endpoint of each dialed socket. */
  readonly #endpointOf = new WeakMap<object, DialAttempt & { readonly cluster: string }>()
  /** The sockets that take no more requests, because their instance has refused one. */
  readonly #refusing = new WeakSet<object>()
  #current: CurrentConfig | undefined

  constructor(dependencies: SidecarComponentDependencies) {
    this.#dependencies = dependencies
    this.#peers = new IssuerPolicyEnforcer(dependencies.clock)
    this.#unreachable = new UnreachableEndpoints(dependencies.clock)
  }

  /** The connections to other proxies. */
  get peerSockets(): Iterable<Socket> {
    return this.#peers.sockets
  }

  /**
   * Opens and closes listeners to match the proxy config, and uses its endpoints for new connections and requests.
   *
   * @param identity - must be a new object only if its content has changed
   * @throws LISTEN_IN_USE or LISTEN_FAILED, naming the listener; listeners that were open stay open
   */
  async apply(proxyConfig: BuiltInSidecarConfig, identity: TlsIdentity): Promise<void> {
    this.#current = { proxyConfig, identity }
    this.#peers.apply(proxyConfig.IssuerPolicy)
    this.#unreachable.forgetUnhealthy(proxyConfig)
    const wanted = new Map(proxyConfig.Upstreams.map((upstream) => [keyOf(upstream), upstream]))
    for (const [name, open] of this.#open) {
      const upstream = wanted.get(name)
      if (upstream) this.#change(open, upstream)
      else {
        open.server.close()
        this.#open.delete(name)
      }
      for (const connection of open.requests) connection.closeStale()
    }
    await settleAllOrThrow(
      [...wanted].map(([name, upstream]) => (this.#open.has(name) ? undefined : this.#listen(name, upstream))),
    )
  }

  /** Stops listening and destroys all connections. */
  close(): void {
    for (const { server } of this.#open.values()) server.close()
    this.#open.clear()
    this.#peers.stop()
    for (const socket of this.#sockets) socket.destroy()
  }

  #change(open: OpenUpstream, upstream: ResolvedUpstream): void {
    const isRoutedNow = isL7Protocol(upstream.Protocol) && !isL7Protocol(open.upstream.Protocol)
    open.upstream = upstream
    if (!isRoutedNow) return
    // A relayed L4 connection cannot switch to L7, because its request boundaries are unknown. The application must
    // reconnect.
    const old = [...open.relays]
    const left = () => old.filter((relay) => open.relays.has(relay))
    void drainConnections(left, PROTOCOL_CHANGE_DRAIN_MS, this.#dependencies.clock).then(() => {
      for (const relay of left()) relay.end()
    })
  }

  async #listen(name: string, upstream: ResolvedUpstream): Promise<void> {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
      const open = this.#open.get(name)
      if (open) this.#accept(socket, open)
      else socket.destroy()
    })
    const { Name, Address, Port, SocketPath: path, SocketMode } = upstream.Listener
    if (path === '') await listenOn(server, { host: Address, port: Port, setting: Name })
    else await listenOnUnixSocket(server, { path, ...socketMode(path, SocketMode) })
    this.#open.set(name, { server, upstream, connections: 0, requests: new Set(), relays: new Set() })
    const address = path || formatHostPort(Address, Port)
    this.#dependencies.log.info('upstream listener open', { upstream: upstream.ID, address })
  }

  #accept(socket: Socket, open: OpenUpstream): void {
    const { metrics, refused, traffic } = this.#dependencies
    const { ID, Protocol, Limits } = open.upstream
    socket.on('error', () => {
      // Socket errors are handled by the 'close' event that follows.
    })
    const isFull = Limits.MaxConnections > 0 && open.connections >= Limits.MaxConnections
    if (this.#sockets.size >= DEFAULT_MAX_INBOUND_CONNECTIONS || isFull) {
      if (isFull) traffic.limits.reached('MaxConnections', this.#serviceOf(open))
      else traffic.limits.reached('BuiltInConnections')
      refused(
        'limit',
        isFull
          ? `upstream "${ID}" has reached its MaxConnections limit`
          : `more than ${DEFAULT_MAX_INBOUND_CONNECTIONS} connections to upstreams`,
      )
      socket.destroy()
      return
    }
    this.#sockets.add(socket)
    open.connections++
    socket.once('close', () => {
      this.#sockets.delete(socket)
      open.connections--
    })
    metrics.count('hanse.sidecar.outbound', 1, { upstream: ID })
    if (isL7Protocol(Protocol)) this.#forwardRequests(socket, open)
    else void this.#forwardBytes(socket, open)
  }

  async #forwardBytes(socket: Socket, { upstream, relays }: OpenUpstream): Promise<void> {
    const left = new AbortController()
    socket.once('close', () => left.abort())
    try {
      const cluster = pickWeighted(upstream.Splits, this.#dependencies.random)?.Cluster ?? ''
      const way = this.#connect(upstream, cluster, { signal: left.signal, allowHalfOpen: true })
      const remote = await delayDrainWhileConnecting(this.drainables, way)
      if (socket.destroyed) return void remote.destroy()
      const relay = new ConnectionRelay(socket, remote, this.#dependencies.clock)
      this.drainables.add(relay)
      relays.add(relay)
      await relay.closed
      this.drainables.delete(relay)
      relays.delete(relay)
    } catch (error) {
      if (!left.signal.aborted) this.#dependencies.refused('upstream', errorMessageOf(error))
      socket.destroy()
    }
  }

  #forwardRequests(socket: Socket, open: OpenUpstream): void {
    const { clock, random, refused, traffic } = this.#dependencies
    const timerFor = (cluster: string) => traffic.request(() => this.#firstCalleeOf(cluster), open.upstream.Protocol)
    const context: L7ProxyContext = {
      clock,
      allows: () => {
        const { MaxConcurrentRequests } = open.upstream.Limits
        if (MaxConcurrentRequests === 0 || activeRequests(open) < MaxConcurrentRequests) return true
        traffic.limits.reached('MaxConcurrentRequests', this.#serviceOf(open))
        refused('limit', `upstream "${open.upstream.ID}" has reached its MaxConcurrentRequests limit`)
        return false
      },
      denial: OVERFLOW_REPLY,
      onDenied: (request) => timerFor(routeRequest(open.upstream, request, random).cluster).failed(),
      destination: (request) => {
        const { cluster, ...route } = routeRequest(open.upstream, request, random)
        const dial = (signal: AbortSignal) => this.#connect(open.upstream, cluster, { signal, allowHalfOpen: false })
        const timer = timerFor(cluster)
        const onRefused = (dialled: object) => this.#avoid(dialled)
        const isCurrent = (dialled: object) => this.#isCurrent(dialled)
        const requestHeaders = [
          ...route.requestHeaders,
          ...(request.headers.has(CLIENT_ADDRESS_HEADER) ? [NO_CLIENT_ADDRESS] : []),
        ]
        return { ...route, requestHeaders, name: cluster, dial, isCurrent, onRefused, timer }
      },
      failure: NO_HEALTHY_UPSTREAM_REPLY,
      onError: (error) => refused('upstream', errorMessageOf(error)),
    }
    const requests =
      open.upstream.Protocol === 'http' ? this.#http1.serve(socket, context) : serveHttp2(socket, context)
    open.requests.add(requests)
    this.drainables.add(requests)
    socket.once('close', () => {
      open.requests.delete(requests)
      this.drainables.delete(requests)
    })
  }

  /** Tries a cluster's endpoints in turn and returns the first connection that succeeds. @throws SIDECAR_NO_ENDPOINT */
  async #connect(upstream: ResolvedUpstream, cluster: string, how: DialSettings): Promise<Socket> {
    const { random, traffic } = this.#dependencies
    const isAvoided = (attempt: DialAttempt) => this.#unreachable.isAvoided(attempt)
    const found = this.#current?.proxyConfig.Clusters.find(({ Name }) => Name === cluster)
    let reason = 'no healthy endpoint is known'
    let isTried = false
    for (const attempt of planDialAttempts(found, { random, isAvoided })) {
      if (how.signal.aborted) break
      isTried = true
      try {
        const socket = await this.#dial(attempt, how)
        this.#unreachable.succeeded(attempt)
        this.#endpointOf.set(socket, { ...attempt, cluster })
        traffic.connected(calleeOf(attempt.target), socket)
        return socket
      } catch (error) {
        reason = errorMessageOf(error)
        if (how.signal.aborted) break
        this.#unreachable.failed(attempt)
        traffic.connectFailed(calleeOf(attempt.target))
      }
    }
    if (!isTried && !how.signal.aborted) traffic.connectFailed(this.#firstCalleeOf(cluster))
    throw proxyError('SIDECAR_NO_ENDPOINT', { upstream: upstream.ID, reason })
  }

  /** Returns the SPIFFE ID of a cluster's first target, which receives the traffic when there is no failover. */
  #firstCalleeOf(cluster: string): string {
    return calleeOf(this.#current?.proxyConfig.Clusters.find(({ Name }) => Name === cluster)?.Targets[0])
  }

  /** Returns the first service that an upstream calls. Unlike the upstream's ID, ACL rules apply to that name. */
  #serviceOf({ upstream }: OpenUpstream): string | undefined {
    const [cluster = ''] = Object.values(upstream.ClusterOfNode)
    return parseServiceSpiffeId(this.#firstCalleeOf(upstream.Splits[0]?.Cluster ?? cluster))?.service
  }

  /** Treats a refused request as a failed connect. Returns whether a new connection may reach another instance. */
  #avoid(socket: object): boolean {
    const to = this.#endpointOf.get(socket)
    if (!to || to.target.ForwardsMarks) return false
    this.#unreachable.failed(to)
    const targets = this.#current?.proxyConfig.Clusters.find(({ Name }) => Name === to.cluster)?.Targets ?? []
    // A gateway chooses an instance for each connection.
    const hasOther = this.#unreachable.offerAnother(to, targets) || to.target.Gateway !== 'none'
    if (hasOther) this.#refusing.add(socket)
    return hasOther
  }

  /**
   * Whether a new connection would use this socket's endpoint, that is, the endpoint is healthy and no higher-priority
   * target has recovered.
   */
  #isCurrent(socket: object): boolean {
    const to = this.#endpointOf.get(socket)
    const cluster = this.#current?.proxyConfig.Clusters.find(({ Name }) => Name === to?.cluster)
    if (!to || !cluster || this.#refusing.has(socket)) return false
    for (const target of cluster.Targets) {
      if (target.SNI === to.target.SNI && target.Endpoints.some((each) => each.Healthy && isSame(each, to.endpoint)))
        return true
      const endpoint = target.Endpoints.find(
        (each) => each.Healthy && !this.#unreachable.isAvoided({ target, endpoint: each }),
      )
      if (!endpoint) continue
      if (!this.#unreachable.isUnreachable(target)) return false
      this.#probe({ target, endpoint })
    }
    return false
  }

  /**
   * Probes an unreachable target in the background, so that no request has to wait for a connect attempt to that
   * target.
   */
  #probe(attempt: DialAttempt): void {
    this.#unreachable.failed(attempt)
    const { signal } = new AbortController()
    this.#dial(attempt, { signal, allowHalfOpen: false }).then(
      (socket) => {
        socket.destroy()
        this.#unreachable.succeeded(attempt)
      },
      () => {
        // The probe failed. The target is probed again later.
      },
    )
  }

  async #dial({ target, endpoint }: DialAttempt, how: DialSettings): Promise<TLSSocket> {
    if (!this.#current) throw proxyError('SIDECAR_NOT_READY', {})
    const socket = await dialTls({
      ...how,
      host: endpoint.Address,
      port: endpoint.Port,
      servername: target.SNI,
      // The certificate's SPIFFE ID is checked below instead of a host name. The TLS library still verifies the
      // certificate chain.
      verifyName: undefined,
      identity: this.#current.identity,
      timeoutMs: target.ConnectTimeoutMs,
      clock: this.#dependencies.clock,
    })
    const peer = readPeerIdentity(socket)
    const identity = peer.spiffeId
    const { proxyConfig } = this.#current
    const presented = inCurrentTrustDomain(proxyConfig, identity)
    const isExpected = target.SpiffeIDs.some((each) => inCurrentTrustDomain(proxyConfig, each) === presented)
    const reason = isExpected ? this.#peers.admit(socket, peer) : undefined
    if (isExpected && reason === undefined) return socket
    socket.destroy()
    const address = formatHostPort(endpoint.Address, endpoint.Port)
    if (reason !== undefined) throw proxyError('SIDECAR_WRONG_ISSUER', { address, reason })
    throw proxyError('SIDECAR_WRONG_IDENTITY', { address, identity, wanted: target.SpiffeIDs })
  }
}

/** The downstream connection's abort signal, and whether the dialed connection may stay half-open. */
interface DialSettings {
  readonly signal: AbortSignal
  readonly allowHalfOpen: boolean
}

/** Returns the SPIFFE ID of a target's service; empty if it is not known. */
const calleeOf = (target: ResolvedTarget | undefined): string => target?.SpiffeIDs[0] ?? ''

/** Counts the requests in progress to an upstream, across all connections. */
function activeRequests({ requests }: OpenUpstream): number {
  let count = 0
  for (const connection of requests) count += connection.activeRequests
  return count
}

/** Returns a listener's identity. A different address or socket mode means a different listener. */
const keyOf = ({ Listener: { Name, SocketMode } }: ResolvedUpstream): string => `${Name} ${SocketMode}`

/** Parses the octal file mode of a Unix socket. @throws SIDECAR_SOCKET_MODE */
function socketMode(path: string, mode: string): { readonly mode?: number } {
  if (mode === '') return {}
  if (!/^[0-7]{3,4}$/.test(mode)) throw proxyError('SIDECAR_SOCKET_MODE', { path, mode })
  return { mode: Number.parseInt(mode, 8) }
}

const isSame = (one: ResolvedEndpoint, other: ResolvedEndpoint): boolean =>
  one.Port === other.Port && one.Address === other.Address
