/**
 * The data path of the built-in mesh gateway: reads the SNI from a TLS ClientHello and forwards the connection (TLS
 * passthrough).
 *
 * The gateway never terminates TLS. Routes may be replaced at any time, which does not affect open connections. A
 * connection whose SNI has no route is closed, counted and logged. Logging is rate limited because unauthenticated
 * clients can trigger it.
 *
 * Anyone can send a ClientHello, and each forwarded ClientHello occupies a connection slot on a server behind the
 * gateway. A connection therefore counts as pending until the client sends its next handshake message, and pending
 * connections have a low limit.
 *
 * Source: docs/protocol/federation.md §6.
 */
import { createServer, type Server, type Socket } from 'node:net'
import {
  type Clock,
  FairEvictionSet,
  formatHostPort,
  type HostPort,
  isLoopback,
  isWildcardAddress,
  type LogFields,
  type Logger,
  type Metrics,
  type Random,
  shuffled,
  silentLogger,
  systemClock,
  systemRandom,
  type Timer,
} from '#base'
import { repeatedAddressesLast } from '#mesh'
import { listeningAddress, listenOn, MAX_PENDING_CONNECTIONS, PendingConnectionLimiter, RateLimitedLog } from '#net'
import { startDeadPeerChecks } from '../dead-peers.ts'
import { proxyError } from '../errors.ts'
import { EXPIRY_INTERVAL_MS, PassthroughClients } from '../passthrough-clients.ts'
import { drainConnections } from '../relay.ts'
import {
  type ConnectionSetupTimeouts,
  GatewayConnection,
  type GatewayConnectionCallbacks,
} from './gateway-connection.ts'
import { listenWithRetry } from './late-listener.ts'
import { formatEndpoints, type MatchedSniRoute, NO_ROUTES, type SniRoutes, SniRouteTable } from './routes.ts'
import { TrafficCounters } from './traffic-counters.ts'

/** A gateway's connection limits and timeouts. */
export interface GatewayLimits extends ConnectionSetupTimeouts {
  /**
   * Maximum number of established connections, that is, connections whose client has sent more than its ClientHello. At
   * the limit, the gateway closes the least proven one, or else the oldest of the client network that has the most.
   */
  readonly connections: number
  /**
   * Maximum number of pending connections, that is, connections whose client has sent nothing beyond its ClientHello
   * yet.
   */
  readonly pendingConnections: number
  /** Maximum number of endpoints tried per connection. */
  readonly attempts: number
}

export const GATEWAY_LIMITS: GatewayLimits = {
  // At about 10 KiB each, this many connections fit in the chart's default memory limit.
  connections: 32_768,
  pendingConnections: MAX_PENDING_CONNECTIONS,
  handshakeTimeoutMs: 30_000,
  peekTimeoutMs: 5000,
  connectTimeoutMs: 5000,
  totalConnectTimeoutMs: 15_000,
  attempts: 5,
}

/** A gateway's listen addresses, with optional overrides of its limits and dependencies. */
export interface SniGatewayOptions {
  readonly host: string
  readonly port: number
  /** Additional addresses to listen on. */
  readonly alsoAt?: readonly HostPort[]
  /**
   * Additional listen addresses that may be assigned to this host later, or never. Binding each address is retried
   * until it succeeds.
   */
  readonly whenAvailable?: readonly HostPort[]
  /** The name of the setting that chose the port, for error messages. */
  readonly setting?: string
  /**
   * The gateway's advertised addresses. The gateway never forwards to these addresses, because that would cause a
   * forwarding loop.
   */
  readonly ownAddresses?: readonly HostPort[]
  readonly limits?: Partial<GatewayLimits>
  readonly clock?: Clock
  readonly random?: Random
  readonly log?: Logger
  readonly metrics?: Metrics
}

/** Counters for one route since startup. */
export interface RouteCounters {
  connections: number
  active: number
  failures: number
  bytesToUpstream: number
  bytesToClient: number
}

/** The data attached to a routed connection. */
interface Routed {
  readonly sni: string
  readonly route: MatchedSniRoute
  /** The route's endpoints that are tried. */
  readonly endpoints: readonly HostPort[]
  /** The first bytes of the ClientHello, for loop detection. */
  readonly helloPrefix: string
  readonly counters: RouteCounters
}

type Connection = GatewayConnection<Routed>

/** Short, so that several addresses of another datacenter are tried before the calling sidecar times out. */
const NEXT_REMOTE_ADDRESS_MS = 1000
/**
 * The interval at which the timeouts of new connections are checked. The interval also determines the precision of
 * those timeouts.
 */
const TIMEOUT_CHECK_MS = 250
/**
 * Maximum number of distinct keys that the rate-limited log tracks. A limit is needed because the keys include the SNI,
 * which clients choose.
 */
const MAX_LOG_KEYS = 16
/**
 * The offset at which the ClientHello's `random` field ends: record header, handshake header, version, and 32 random
 * bytes.
 */
const RANDOM_END = 5 + 4 + 2 + 32

/** Forwards TLS connections by SNI. */
export class SniGateway {
  /** Traffic to other datacenters. */
  readonly traffic = new TrafficCounters()
  readonly #options: SniGatewayOptions
  readonly #limits: GatewayLimits
  readonly #clock: Clock
  readonly #log: RateLimitedLog
  readonly #server: Server
  /** The listening sockets for the `alsoAt` addresses, each with its address. */
  readonly #others: ReadonlyMap<Server, HostPort>
  /** The listening sockets for the `whenAvailable` addresses. */
  readonly #late: ReadonlyMap<Server, HostPort>
  readonly #closing = new AbortController()
  readonly #host: GatewayConnectionCallbacks<Connection>
  readonly #open = new Set<Connection>()
  readonly #pending: PendingConnectionLimiter<Connection>
  readonly #slots: FairEvictionSet<Connection>
  /** The clients that have one of those slots. */
  readonly #clients = new PassthroughClients()
  /** The first bytes of the ClientHellos of open connections, used to detect a connection that loops back. */
  readonly #hellos = new Set<string>()
  readonly #counters = new Map<string, RouteCounters>()
  #routes = new SniRouteTable(NO_ROUTES)
  /** The timer for timeout checks. Set while any connection has a timeout to check. */
  #timeoutTimer: Timer | undefined
  #deadPeerChecks: Timer | undefined
  #expiry: Timer | undefined
  /**
   * The listen address. Cached because every connection needs the address, and the system call takes longer than a
   * route lookup.
   */
  #address: HostPort

  constructor(options: SniGatewayOptions) {
    this.#options = options
    this.#address = { host: options.host, port: options.port }
    this.#limits = { ...GATEWAY_LIMITS, ...options.limits }
    this.#clock = options.clock ?? systemClock
    this.#log = new RateLimitedLog(options.log ?? silentLogger, this.#clock, MAX_LOG_KEYS)
    this.#slots = new FairEvictionSet(this.#limits.connections)
    this.#pending = new PendingConnectionLimiter(this.#limits.pendingConnections)
    this.#host = {
      clock: this.#clock,
      limits: this.#limits,
      onHello: (connection, sni, hello) => this.#route(connection, sni, hello),
      onConnected: (connection, upstream) => this.#connected(connection, upstream),
      onHandshakeContinued: (connection) => this.#handshakeContinued(connection),
      onFault: (connection, reason, detail) => this.#refuse(connection, reason, detail),
      onNoEndpoint: (connection, reason) => this.#noEndpoint(connection, reason),
      onEnd: (connection, upstream) => this.#ended(connection, upstream),
    }
    const create = () => createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#accept(socket))
    this.#server = create()
    this.#others = new Map((options.alsoAt ?? []).map((at) => [create(), at]))
    this.#late = new Map((options.whenAvailable ?? []).map((at) => [create(), at]))
  }

  /**
   * Listens on all addresses. If any address cannot be bound, the gateway listens on none.
   *
   * @throws LISTEN_IN_USE, LISTEN_FAILED
   */
  async listen(): Promise<void> {
    const { host, port, setting = 'gateway port' } = this.#options
    try {
      await listenOn(this.#server, { host, port, setting })
      for (const [server, at] of this.#others) await listenOn(server, { ...at, setting })
    } catch (error) {
      await this.close()
      throw error
    }
    this.#address = listeningAddress(this.#server) ?? this.#address
    this.#deadPeerChecks = startDeadPeerChecks(this.#clock, () => [...this.#open].flatMap(({ sockets }) => sockets))
    this.#expiry = this.#clock.every(EXPIRY_INTERVAL_MS, () =>
      this.#clients.expire(() => this.#countRefusal('half-closed for too long')),
    )
    const logErrors = (server: Server) =>
      server.on('error', (error) => this.#log.warn('accept', 'cannot accept connection', { error: error.message }))
    for (const server of [this.#server, ...this.#others.keys()]) logErrors(server)
    const { log = silentLogger, random = systemRandom } = this.#options
    const dependencies = { clock: this.#clock, random, log, signal: this.#closing.signal }
    for (const [server, at] of this.#late) {
      void listenWithRetry(server, { ...at, setting }, dependencies).then(() => logErrors(server))
    }
  }

  get #servers(): readonly Server[] {
    return [this.#server, ...this.#others.keys(), ...this.#late.keys()]
  }

  get address(): HostPort {
    return this.#address
  }

  /** The number of connections with at least one side open. */
  get connectionCount(): number {
    return this.#open.size
  }

  /** Counters by route name, for routes that have been used and are still in the table or have open connections. */
  get counters(): ReadonlyMap<string, Readonly<RouteCounters>> {
    return this.#counters
  }

  /**
   * Replaces the route table for new connections.
   *
   * @throws GATEWAY_TOO_MANY_ROUTES, in which case the old table stays in use
   */
  setRoutes(table: SniRoutes): void {
    this.#routes = new SniRouteTable(table)
    const suffixes = new Set(table.wildcards.map(({ suffix }) => `*${suffix.toLowerCase()}`))
    for (const [name, { active }] of this.#counters) {
      if (active === 0 && !table.exact.has(name) && !suffixes.has(name)) this.#counters.delete(name)
    }
  }

  /** Destroys the open connections to these datacenters, whose names must be in lower case. */
  closeConnectionsTo(datacenters: readonly string[]): void {
    if (datacenters.length === 0) return
    for (const connection of this.#open) {
      if (datacenters.includes(connection.routed?.route.datacenter?.toLowerCase() ?? '')) connection.cut()
    }
  }

  /** Whether a connection is open whose SNI passes the test. */
  hasConnection(test: (sni: string) => boolean): boolean {
    return this.#open.values().some(({ routed }) => routed !== undefined && test(routed.sni))
  }

  /** Stops accepting connections, and resolves when the open connections have closed or the timeout expires. */
  async drain(timeoutMs: number): Promise<void> {
    this.#closing.abort()
    for (const server of this.#servers) server.close()
    await drainConnections(() => [...this.#open], timeoutMs, this.#clock)
  }

  /** Stops listening and destroys all connections. */
  async close(): Promise<void> {
    this.#closing.abort()
    this.#deadPeerChecks?.cancel()
    this.#expiry?.cancel()
    const closed = this.#servers.map((server) => new Promise<void>((resolve) => server.close(() => resolve())))
    for (const connection of this.#open) connection.cut()
    await Promise.all(closed)
  }

  #accept(client: Socket): void {
    const connection: Connection = new GatewayConnection(client, this.#host)
    this.#open.add(connection)
    this.#scheduleTimeoutCheck()
    const gone = this.#pending.take(connection)
    if (!gone) return
    this.traffic.limits.reached('BuiltInHandshakes')
    this.#refuse(gone, 'too many connections without a handshake')
  }

  #scheduleTimeoutCheck(): void {
    this.#timeoutTimer ??= this.#clock.after(TIMEOUT_CHECK_MS, () => this.#checkTimeouts())
  }

  #checkTimeouts(): void {
    const nowMs = this.#clock.nowMs()
    this.#timeoutTimer = undefined
    for (const connection of this.#open) {
      if (connection.checkTimeouts(nowMs)) this.#scheduleTimeoutCheck()
    }
  }

  #route(connection: Connection, sni: string | undefined, hello: Buffer): void {
    const route = sni === undefined ? undefined : this.#routes.match(sni)
    // The ClientHello's random field is unique to a connection, so a duplicate means that the connection has looped
    // back through other gateways.
    const helloPrefix = hello.toString('latin1', 0, RANDOM_END)
    if (sni === undefined) this.#refuse(connection, 'no server name')
    else if (route === undefined) this.#refuseTransient(connection, 'no route', sni)
    else if (this.#hellos.has(helloPrefix)) this.#refuse(connection, 'it runs in a circle', sni)
    else this.#forward(connection, sni, route, helloPrefix)
  }

  /** Tries the route's endpoints in random order. */
  #forward(connection: Connection, sni: string, route: MatchedSniRoute, helloPrefix: string): void {
    this.#hellos.add(helloPrefix)
    const counters = this.#countersOf(route)
    counters.active++
    const others = route.endpoints.filter((endpoint) => !this.#isSelf(endpoint))
    const inOrder = shuffled(others, this.#options.random ?? systemRandom)
    const endpoints = repeatedAddressesLast(inOrder, ({ host, port }) => `${host}:${port}`).slice(
      0,
      this.#limits.attempts,
    )
    connection.routed = { sni, route, endpoints, helloPrefix, counters }
    const nextAfterMs = route.datacenter === undefined ? Infinity : NEXT_REMOTE_ADDRESS_MS
    connection.pass(endpoints, route.endpoints.length > 0 ? 'the endpoint is this gateway itself' : '', nextAfterMs)
  }

  #connected({ routed }: Connection, upstream: Socket): void {
    if (routed === undefined) return
    const { route, counters } = routed
    counters.connections++
    if (route.datacenter !== undefined) this.traffic.count(route.datacenter, upstream)
    this.#options.metrics?.count('hanse.gateway.connections', 1, { route: route.name })
  }

  #handshakeContinued(connection: Connection): void {
    this.#pending.leave(connection)
    if (this.#slots.taken >= this.#slots.limit && this.#clients.evict()) {
      this.traffic.limits.reached('BuiltInConnections')
      this.#countRefusal('too many connections')
    }
    if (connection.passthrough) {
      connection.passthrough.onCut = () => this.#slots.release(connection.network, connection)
      this.#clients.add(connection.passthrough)
    }
    const gone = this.#slots.acquire(connection.network, connection)
    if (!gone) return
    this.traffic.limits.reached('BuiltInConnections')
    this.#refuse(gone, 'too many connections')
  }

  #noEndpoint(connection: Connection, reason: string): void {
    if (connection.routed === undefined) return
    const { sni, route, endpoints, counters } = connection.routed
    counters.failures++
    this.#options.metrics?.count('hanse.gateway.failures', 1, { route: route.name })
    const tried = formatEndpoints(endpoints.length > 0 ? endpoints : route.endpoints)
    const { message } = proxyError('GATEWAY_NO_ENDPOINT', { sni, tried, reason })
    this.#refuseTransient(connection, 'no endpoint answers', sni, message)
  }

  #ended(connection: Connection, upstream: Socket | undefined): void {
    this.#open.delete(connection)
    if (connection.passthrough) this.#clients.delete(connection.passthrough)
    this.#pending.leave(connection)
    this.#slots.release(connection.network, connection)
    if (connection.routed === undefined) return
    const { helloPrefix, counters } = connection.routed
    connection.routed = undefined
    this.#hellos.delete(helloPrefix)
    counters.active--
    counters.bytesToUpstream += upstream?.bytesWritten ?? 0
    counters.bytesToClient += upstream?.bytesRead ?? 0
  }

  #refuse(connection: Connection, reason: string, detail?: string): void {
    this.#log.warn(`${reason} ${detail ?? ''}`, 'connection refused', this.#refused(connection, reason, detail))
  }

  /**
   * Refuses a connection for a reason that may be temporary. Only a persistent failure is logged as a warning, because
   * a datacenter that is starting or joining is dialed before its gateways and servers are known.
   */
  #refuseTransient(connection: Connection, reason: string, sni: string, detail = sni): void {
    this.#log.warnIfPersistent(`${reason} ${sni}`, 'connection refused', this.#refused(connection, reason, detail))
  }

  #refused(connection: Connection, reason: string, detail: string | undefined): LogFields {
    this.#countRefusal(reason)
    const { client } = connection
    const from = formatHostPort(client?.remoteAddress ?? 'unknown', client?.remotePort ?? 0)
    this.#pending.leave(connection)
    connection.cut()
    return { from, reason, detail }
  }

  #countRefusal(reason: string): void {
    this.#options.metrics?.count('hanse.gateway.refused', 1, { reason })
  }

  #countersOf(route: MatchedSniRoute): RouteCounters {
    const known = this.#counters.get(route.name)
    if (known) return known
    const made = { connections: 0, active: 0, failures: 0, bytesToUpstream: 0, bytesToClient: 0 }
    this.#counters.set(route.name, made)
    return made
  }

  #isSelf({ host, port }: HostPort): boolean {
    const listening = port === this.#address.port && reachesBindAddress(host, this.#address.host)
    return listening || (this.#options.ownAddresses ?? []).some((each) => each.host === host && each.port === port)
  }
}

/** Whether a connection to `host` arrives at a local listener that is bound to `bound`. */
export function reachesBindAddress(host: string, bound: string): boolean {
  const isWildcard = bound === '' || isWildcardAddress(bound)
  // The system resolver also accepts short forms, such as "127.1".
  return host === bound || (isWildcard && (isLoopback(host) || host.startsWith('127.')))
}
