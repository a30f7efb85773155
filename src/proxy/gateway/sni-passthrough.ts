/**
 * The data path of the built-in mesh gateway: reads the name a TLS client asks for, and passes the connection on.
 *
 * TLS is never ended here: the gateway sees the ClientHello and then bytes. Routes come from outside and may be replaced
 * at any time; connections that are open stay where they are. A connection for a name without a route is
 * closed, counted, and logged at a limited rate because strangers can cause it.
 *
 * Anyone may send a ClientHello, and each one that is passed on takes a place at a server behind the gateway. Until the
 * client has spoken a second time, which it does only to go on with the handshake, its connection is one of the pending
 * ones, of which there may be few.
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
  messageOf,
  networkOf,
  type Random,
  shuffled,
  silentLogger,
  systemClock,
  systemRandom,
} from '#base'
import {
  beginTcp,
  LimitedLog,
  listeningAddress,
  listenOn,
  MAX_PENDING_CONNECTIONS,
  PendingConnections,
  parseClientHello,
} from '#net'
import { proxyError } from '../errors.ts'
import { drain, Relay } from '../relay.ts'
import { PassedConnection } from './passed-connection.ts'
import { endpointTexts, type GatewayRoute, NO_ROUTES, Routes, type SniRoutes } from './routes.ts'
import { TrafficCounters } from './traffic-counters.ts'

/** How many connections a gateway carries, and how long each step of a new one may take. */
export interface GatewayLimits {
  /** Connections whose client has gone on with the handshake. At the limit the address with the most gives up its oldest. */
  readonly connections: number
  /** Connections whose client has not gone on with the handshake yet. */
  readonly pendingConnections: number
  /** Until a client goes on: time for the hello, for all endpoints, and what a server gives the handshake. */
  readonly handshakeTimeoutMs: number
  /** For the whole ClientHello. */
  readonly peekTimeoutMs: number
  /** For one endpoint. */
  readonly connectTimeoutMs: number
  /** For all endpoints of a connection together. */
  readonly totalConnectTimeoutMs: number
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
  readonly #open = new Set<PassedConnection>()
  readonly #pending: PendingConnections
  readonly #places: FairPlaces<PassedConnection>
  /** The beginnings of the ClientHellos of open connections, by which one that comes back here is known. */
  readonly #hellos = new Set<string>()
  readonly #counters = new Map<string, RouteCounters>()
  #routes = new Routes(NO_ROUTES)
  /** Where it listens: needed at each connection, and the system takes longer to tell it than a route to be found. */
  #address: HostPort

  constructor(options: SniGatewayOptions) {
    this.#options = options
    this.#address = { host: options.host, port: options.port }
    this.#limits = { ...GATEWAY_LIMITS, ...options.limits }
    this.#clock = options.clock ?? systemClock
    this.#log = new LimitedLog(options.log ?? silentLogger, this.#clock)
    this.#places = new FairPlaces(this.#limits.connections)
    this.#pending = new PendingConnections({
      limit: this.#limits.pendingConnections,
      timeoutMs: this.#limits.handshakeTimeoutMs,
      clock: this.#clock,
      onRefused: (client, reason) => this.#refuse(client, reason),
    })
    const socketOptions = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 }
    const create = () => createServer(socketOptions, (socket) => void this.#accept(socket))
    this.#server = create()
    this.#others = new Map((options.alsoAt ?? []).map((at) => [create(), at]))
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
    for (const server of this.#servers) {
      server.on('error', (error) => this.#log.warn('accept', 'cannot accept connection', { error: error.message }))
    }
  }

  get #servers(): readonly Server[] {
    return [this.#server, ...this.#others.keys()]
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
    for (const server of this.#servers) server.close()
    await drain(() => [...this.#open], timeoutMs, this.#clock)
  }

  /** Stops listening and cuts every connection. */
  async close(): Promise<void> {
    const closed = this.#servers.map((server) => new Promise<void>((resolve) => server.close(() => resolve())))
    for (const connection of this.#open) connection.cut()
    await Promise.all(closed)
  }

  async #accept(client: Socket): Promise<void> {
    const connection = new PassedConnection(client)
    this.#open.add(connection)
    this.#pending.add(client)
    try {
      const peeked = await this.#peek(client)
      if (!peeked) return void client.destroy()
      const { bytes, sni } = peeked
      if (sni === undefined) return this.#refuse(client, 'no server name')
      const route = this.#routes.match(sni)
      if (!route) return this.#refuseForNow(client, 'no route', sni)
      await this.#pass(connection, client, { bytes, sni }, route)
    } catch (error) {
      if (!client.destroyed) this.#refuse(client, 'no client hello', messageOf(error))
    } finally {
      this.#open.delete(connection)
      this.#places.leave(connection.network, connection)
      connection.forget()
    }
  }

  /** The client has answered the server's first flight, which strangers do not do without a certificate of their own. */
  #wentOn(connection: PassedConnection, client: Socket): void {
    this.#pending.known(client)
    connection.network = networkOf(client.remoteAddress ?? '')
    const gone = this.#places.take(connection.network, connection)
    if (gone?.client) this.#refuse(gone.client, 'too many connections')
  }

  #refuse(client: Socket, reason: string, detail?: string): void {
    this.#log.warn(`${reason} ${detail ?? ''}`, 'connection refused', this.#refused(client, reason, detail))
  }

  /**
   * Refuses a connection that may succeed later: while a datacenter starts or joins, others call it before its gateways
   * and servers are known.
   */
  #refuseForNow(client: Socket, reason: string, sni: string, detail = sni): void {
    this.#log.warnOfLasting(`${reason} ${sni}`, 'connection refused', this.#refused(client, reason, detail))
  }

  #refused(client: Socket, reason: string, detail: string | undefined): LogFields {
    this.#options.metrics?.count('hanse.gateway.refused', 1, { reason })
    const from = formatHostPort(client.remoteAddress ?? 'unknown', client.remotePort ?? 0)
    client.destroy()
    return { from, reason, detail }
  }

  /**
   * Reads up to the end of the ClientHello; undefined when the client left before a single byte.
   *
   * @throws CLIENT_HELLO_INVALID, also when time runs out
   */
  #peek(client: Socket): Promise<{ bytes: Buffer; sni: string | undefined } | undefined> {
    return new Promise((resolve, reject) => {
      let bytes: Buffer = Buffer.alloc(0)
      const stop = () => {
        timer.cancel()
        client.pause()
        client.removeListener('data', onData)
        client.removeListener('end', onEnd)
        client.removeListener('close', onEnd)
      }
      const onEnd = () => {
        stop()
        if (bytes.length === 0) resolve(undefined)
        else reject(new Error(`the client left after ${bytes.length} bytes`))
      }
      const onData = (chunk: Buffer) => {
        bytes = bytes.length === 0 ? chunk : Buffer.concat([bytes, chunk])
        try {
          const hello = parseClientHello(bytes)
          if (!hello.complete) return
          stop()
          resolve({ bytes, sni: hello.sni })
        } catch (error) {
          stop()
          reject(error)
        }
      }
      const timer = this.#clock.after(this.#limits.peekTimeoutMs, () => {
        stop()
        reject(new Error(`it was not complete in ${this.#limits.peekTimeoutMs} ms`))
      })
      client.on('data', onData)
      client.on('end', onEnd)
      client.on('close', onEnd)
    })
  }

  #countersOf(route: GatewayRoute): RouteCounters {
    const known = this.#counters.get(route.name)
    if (known) return known
    const made = { connections: 0, active: 0, failures: 0, bytesToUpstream: 0, bytesToClient: 0 }
    this.#counters.set(route.name, made)
    return made
  }

  async #pass(
    connection: PassedConnection,
    client: Socket,
    { bytes, sni }: { readonly bytes: Buffer; readonly sni: string },
    route: GatewayRoute,
  ): Promise<void> {
    const counters = this.#countersOf(route)
    const { metrics } = this.#options
    // No two connections begin with the same random bytes: this one has come back here, from gateway to gateway.
    const beginning = bytes.toString('latin1', 0, RANDOM_END)
    if (this.#hellos.has(beginning)) return this.#refuse(client, 'it runs in a circle', sni)
    this.#hellos.add(beginning)
    counters.active++
    try {
      const upstream = await this.#connectAny(connection, sni, route)
      if (client.destroyed) return void upstream.destroy()
      counters.connections++
      if (route.datacenter !== undefined) this.traffic.count(route.datacenter, upstream)
      metrics?.count('hanse.gateway.connections', 1, { route: route.name })
      client.once('data', () => this.#wentOn(connection, client))
      connection.relay = new Relay(client, upstream, this.#clock, bytes)
      await connection.relay.closed
      counters.bytesToUpstream += upstream.bytesWritten
      counters.bytesToClient += upstream.bytesRead
    } catch (error) {
      if (client.destroyed) return
      counters.failures++
      metrics?.count('hanse.gateway.failures', 1, { route: route.name })
      this.#refuseForNow(client, 'no endpoint answers', sni, messageOf(error))
    } finally {
      this.#hellos.delete(beginning)
      counters.active--
    }
  }

  /** Tries the route's endpoints in random order. */
  async #connectAny(connection: PassedConnection, sni: string, route: GatewayRoute): Promise<Socket> {
    const { attempts, connectTimeoutMs, totalConnectTimeoutMs } = this.#limits
    const others = route.endpoints.filter((endpoint) => !this.#isSelf(endpoint))
    const endpoints = shuffled(others, this.#options.random ?? systemRandom).slice(0, attempts)
    const deadlineMs = this.#clock.nowMs() + totalConnectTimeoutMs
    let reason = route.endpoints.length > 0 ? 'that is this gateway itself' : ''
    for (const { host, port } of endpoints) {
      const leftMs = deadlineMs - this.#clock.nowMs()
      if (connection.client?.destroyed || leftMs <= 0) break
      const timeoutMs = Math.min(connectTimeoutMs, leftMs)
      try {
        const { socket, connected } = beginTcp({ host, port, timeoutMs, clock: this.#clock, allowHalfOpen: true })
        connection.upstream = socket
        return await connected
      } catch (error) {
        reason = messageOf(error)
      } finally {
        connection.upstream = undefined
      }
    }
    const tried = endpointTexts(endpoints.length > 0 ? endpoints : route.endpoints)
    throw proxyError('GATEWAY_NO_ENDPOINT', { sni, tried, reason })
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
