/**
 * The data path of the built-in mesh gateway: reads the name a TLS client asks for, and passes the connection on.
 *
 * TLS is never ended here: the gateway sees the ClientHello and then bytes. Routes come from outside and may be replaced
 * at any time; connections that are open stay where they are. A connection for a name without a route is
 * closed, counted, and logged at a limited rate because strangers can cause it.
 *
 * Anyone may send a ClientHello, and each one that is passed on takes a place at a server behind the gateway. Until the
 * client has spoken again after that, as it does to go on with the handshake, its connection is one of the pending ones,
 * of which there may be few.
 *
 * Source: docs/protocol/federation.md §6.
 */
import { createServer, type Server, type Socket } from 'node:net'
import {
  type Clock,
  FairPlaces,
  formatHostPort,
  type HostPort,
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
import { LimitedLog, listeningAddress, listenOn, MAX_PENDING_CONNECTIONS, PendingPlaces } from '#net'
import { proxyError } from '../errors.ts'
import { drain } from '../relay.ts'
import { listenWhenAvailable } from './late-listener.ts'
import { type Passage, PassedConnection, type StepLimits } from './passed-connection.ts'
import { endpointTexts, type GatewayRoute, NO_ROUTES, Routes, type SniRoutes } from './routes.ts'
import { TrafficCounters } from './traffic-counters.ts'

/** How many connections a gateway carries, and how long each step of a new one may take. */
export interface GatewayLimits extends StepLimits {
  /** Connections whose client has gone on with the handshake. At the limit the address with the most gives up its oldest. */
  readonly connections: number
  /** Connections whose client has not gone on with the handshake yet. */
  readonly pendingConnections: number
  /** Endpoints tried for one connection. */
  readonly attempts: number
}

export const GATEWAY_LIMITS: GatewayLimits = {
  connections: 8192,
  pendingConnections: MAX_PENDING_CONNECTIONS,
  handshakeTimeoutMs: 30_000,
  peekTimeoutMs: 5000,
  connectTimeoutMs: 5000,
  totalConnectTimeoutMs: 15_000,
  attempts: 5,
}

/** Where a gateway listens, and the limits and dependencies that are not to be the usual ones. */
export interface SniGatewayOptions {
  readonly host: string
  readonly port: number
  /** Further addresses to listen at. */
  readonly alsoAt?: readonly HostPort[]
  /** Further addresses that this host may not have yet, or ever. Binding them is retried until it succeeds. */
  readonly whenAvailable?: readonly HostPort[]
  /** The setting that chose the port, for errors. */
  readonly setting?: string
  /** Addresses under which others reach this gateway: never a destination, or a connection would run in circles. */
  readonly ownAddresses?: readonly HostPort[]
  readonly limits?: Partial<GatewayLimits>
  readonly clock?: Clock
  readonly random?: Random
  readonly log?: Logger
  readonly metrics?: Metrics
}

/** What went through one route since the start. */
export interface RouteCounters {
  connections: number
  active: number
  failures: number
  bytesToUpstream: number
  bytesToClient: number
}

/** What the gateway notes of a connection that has a route. */
interface Routed {
  readonly sni: string
  readonly route: GatewayRoute
  /** Those of the route that are tried. */
  readonly endpoints: readonly HostPort[]
  /** Of its ClientHello. */
  readonly beginning: string
  readonly counters: RouteCounters
}

type Connection = PassedConnection<Routed>

/** How often new connections are looked at: their time limits are kept to within this. */
const LOOK_MS = 250
/** Clients choose the server names by which log lines are told apart. */
const MAX_LOG_SUBJECTS = 16
/** Headers of record and message, version, and 32 random bytes. */
const RANDOM_END = 5 + 4 + 2 + 32
const WILDCARD_HOSTS = new Set(['', '::', '0.0.0.0'])

/** Passes TLS connections on by the name that the client asks for. */
export class SniGateway {
  /** What goes to other datacenters. */
  readonly traffic = new TrafficCounters()
  readonly #options: SniGatewayOptions
  readonly #limits: GatewayLimits
  readonly #clock: Clock
  readonly #log: LimitedLog
  readonly #server: Server
  /** The servers for `alsoAt`, each with its address. */
  readonly #others: ReadonlyMap<Server, HostPort>
  /** The servers for `whenAvailable`. */
  readonly #late: ReadonlyMap<Server, HostPort>
  readonly #closing = new AbortController()
  readonly #passage: Passage<Connection>
  readonly #open = new Set<Connection>()
  readonly #pending: PendingPlaces<Connection>
  readonly #places: FairPlaces<Connection>
  /** The beginnings of the ClientHellos of open connections, by which one that comes back here is known. */
  readonly #hellos = new Set<string>()
  readonly #counters = new Map<string, RouteCounters>()
  #routes = new Routes(NO_ROUTES)
  /** Set while there are connections to look at. */
  #looking: Timer | undefined
  /** Where it listens: needed at each connection, and the system takes longer to tell it than a route to be found. */
  #address: HostPort

  constructor(options: SniGatewayOptions) {
    this.#options = options
    this.#address = { host: options.host, port: options.port }
    this.#limits = { ...GATEWAY_LIMITS, ...options.limits }
    this.#clock = options.clock ?? systemClock
    this.#log = new LimitedLog(options.log ?? silentLogger, this.#clock, MAX_LOG_SUBJECTS)
    this.#places = new FairPlaces(this.#limits.connections)
    this.#pending = new PendingPlaces(this.#limits.pendingConnections)
    this.#passage = {
      clock: this.#clock,
      limits: this.#limits,
      onHello: (connection, sni, hello) => this.#route(connection, sni, hello),
      onConnected: (connection, upstream) => this.#connected(connection, upstream),
      onWentOn: (connection) => this.#wentOn(connection),
      onFault: (connection, reason, detail) => this.#refuse(connection, reason, detail),
      onNoEndpoint: (connection, reason) => this.#noEndpoint(connection, reason),
      onEnd: (connection, upstream) => this.#ended(connection, upstream),
    }
    const create = () => createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#accept(socket))
    this.#server = create()
    this.#others = new Map((options.alsoAt ?? []).map((at) => [create(), at]))
    this.#late = new Map((options.whenAvailable ?? []).map((at) => [create(), at]))
  }

  /** At all addresses, or at none. @throws LISTEN_IN_USE, LISTEN_FAILED */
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
    const logErrors = (server: Server) =>
      server.on('error', (error) => this.#log.warn('accept', 'cannot accept connection', { error: error.message }))
    for (const server of [this.#server, ...this.#others.keys()]) logErrors(server)
    const dependencies = { clock: this.#clock, log: this.#options.log ?? silentLogger, signal: this.#closing.signal }
    for (const [server, at] of this.#late) {
      void listenWhenAvailable(server, { ...at, setting }, dependencies).then(() => logErrors(server))
    }
  }

  get #servers(): readonly Server[] {
    return [this.#server, ...this.#others.keys(), ...this.#late.keys()]
  }

  get address(): HostPort {
    return this.#address
  }

  /** Connections that are open now, on either side. */
  get connectionCount(): number {
    return this.#open.size
  }

  /** Counters by route name, for those that were ever used and are still in the table or have connections. */
  get counters(): ReadonlyMap<string, Readonly<RouteCounters>> {
    return this.#counters
  }

  /**
   * Replaces the route table for connections to come.
   *
   * @throws GATEWAY_TOO_MANY_ROUTES; the old table then stays
   */
  setRoutes(table: SniRoutes): void {
    this.#routes = new Routes(table)
    const suffixes = new Set(table.wildcards.map(({ suffix }) => `*${suffix.toLowerCase()}`))
    for (const [name, { active }] of this.#counters) {
      if (active === 0 && !table.exact.has(name) && !suffixes.has(name)) this.#counters.delete(name)
    }
  }

  /** Takes no more connections, and resolves when those that are open have ended, or when the time is over. */
  async drain(timeoutMs: number): Promise<void> {
    this.#closing.abort()
    for (const server of this.#servers) server.close()
    await drain(() => [...this.#open], timeoutMs, this.#clock)
  }

  /** Stops listening and cuts every connection. */
  async close(): Promise<void> {
    this.#closing.abort()
    const closed = this.#servers.map((server) => new Promise<void>((resolve) => server.close(() => resolve())))
    for (const connection of this.#open) connection.cut()
    await Promise.all(closed)
  }

  #accept(client: Socket): void {
    const connection: Connection = new PassedConnection(client, this.#passage)
    this.#open.add(connection)
    this.#lookSoon()
    const gone = this.#pending.take(connection)
    if (gone) this.#refuse(gone, 'too many connections without a handshake')
  }

  #lookSoon(): void {
    this.#looking ??= this.#clock.after(LOOK_MS, () => this.#look())
  }

  #look(): void {
    const nowMs = this.#clock.nowMs()
    this.#looking = undefined
    for (const connection of this.#open) {
      if (connection.look(nowMs)) this.#lookSoon()
    }
  }

  #route(connection: Connection, sni: string | undefined, hello: Buffer): void {
    const route = sni === undefined ? undefined : this.#routes.match(sni)
    // No two connections begin with the same random bytes: one that does has come back here, from gateway to gateway.
    const beginning = hello.toString('latin1', 0, RANDOM_END)
    if (sni === undefined) this.#refuse(connection, 'no server name')
    else if (route === undefined) this.#refuseForNow(connection, 'no route', sni)
    else if (this.#hellos.has(beginning)) this.#refuse(connection, 'it runs in a circle', sni)
    else this.#pass(connection, sni, route, beginning)
  }

  /** Has the route's endpoints tried in random order. */
  #pass(connection: Connection, sni: string, route: GatewayRoute, beginning: string): void {
    this.#hellos.add(beginning)
    const counters = this.#countersOf(route)
    counters.active++
    const others = route.endpoints.filter((endpoint) => !this.#isSelf(endpoint))
    const endpoints = shuffled(others, this.#options.random ?? systemRandom).slice(0, this.#limits.attempts)
    connection.routed = { sni, route, endpoints, beginning, counters }
    connection.pass(endpoints, route.endpoints.length > 0 ? 'that is this gateway itself' : '')
  }

  #connected({ routed }: Connection, upstream: Socket): void {
    if (routed === undefined) return
    const { route, counters } = routed
    counters.connections++
    if (route.datacenter !== undefined) this.traffic.count(route.datacenter, upstream)
    this.#options.metrics?.count('hanse.gateway.connections', 1, { route: route.name })
  }

  #wentOn(connection: Connection): void {
    this.#pending.leave(connection)
    const gone = this.#places.take(connection.network, connection)
    if (gone) this.#refuse(gone, 'too many connections')
  }

  #noEndpoint(connection: Connection, reason: string): void {
    if (connection.routed === undefined) return
    const { sni, route, endpoints, counters } = connection.routed
    counters.failures++
    this.#options.metrics?.count('hanse.gateway.failures', 1, { route: route.name })
    const tried = endpointTexts(endpoints.length > 0 ? endpoints : route.endpoints)
    const { message } = proxyError('GATEWAY_NO_ENDPOINT', { sni, tried, reason })
    this.#refuseForNow(connection, 'no endpoint answers', sni, message)
  }

  #ended(connection: Connection, upstream: Socket | undefined): void {
    this.#open.delete(connection)
    this.#pending.leave(connection)
    this.#places.leave(connection.network, connection)
    if (connection.routed === undefined) return
    const { beginning, counters } = connection.routed
    connection.routed = undefined
    this.#hellos.delete(beginning)
    counters.active--
    counters.bytesToUpstream += upstream?.bytesWritten ?? 0
    counters.bytesToClient += upstream?.bytesRead ?? 0
  }

  #refuse(connection: Connection, reason: string, detail?: string): void {
    this.#log.warn(`${reason} ${detail ?? ''}`, 'connection refused', this.#refused(connection, reason, detail))
  }

  /**
   * Refuses a connection that may succeed later: while a datacenter starts or joins, others call it before its gateways
   * and servers are known.
   */
  #refuseForNow(connection: Connection, reason: string, sni: string, detail = sni): void {
    this.#log.warnOfLasting(`${reason} ${sni}`, 'connection refused', this.#refused(connection, reason, detail))
  }

  #refused(connection: Connection, reason: string, detail: string | undefined): LogFields {
    this.#options.metrics?.count('hanse.gateway.refused', 1, { reason })
    const { client } = connection
    const from = formatHostPort(client?.remoteAddress ?? 'unknown', client?.remotePort ?? 0)
    this.#pending.leave(connection)
    connection.cut()
    return { from, reason, detail }
  }

  #countersOf(route: GatewayRoute): RouteCounters {
    const known = this.#counters.get(route.name)
    if (known) return known
    const made = { connections: 0, active: 0, failures: 0, bytesToUpstream: 0, bytesToClient: 0 }
    this.#counters.set(route.name, made)
    return made
  }

  #isSelf({ host, port }: HostPort): boolean {
    const own = this.#address
    const listening = port === own.port && (host === own.host || (WILDCARD_HOSTS.has(own.host) && isLoopback(host)))
    return listening || (this.#options.ownAddresses ?? []).some((each) => each.host === host && each.port === port)
  }
}

function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || host.startsWith('127.')
}
