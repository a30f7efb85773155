/**
 * The tunnel agent: takes the connections that its Envoy mesh gateway cannot deliver by itself, and routes them by SNI.
 * It never holds the keys of those connections. Reasons: docs/decisions/0042-tunnels.md.
 */
import { hash } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import { errorMessageOf, MINUTE_MS, SECOND_MS, sleep, type Timer } from '#base'
import { asTrustAnchor } from '#codec'
import { type TunnelConfig, tunnelSni } from '#mesh'
import {
  dialTcp,
  isSameTlsIdentity,
  listeningAddress,
  listenOn,
  PendingConnections,
  rateLimitedLogger,
  resetConnection,
  type TlsIdentity,
} from '#net'
import { ConnectionRelay, EXPIRY_INTERVAL_MS, PassthroughClient, PassthroughClients, startDeadPeerChecks } from '#proxy'
import {
  countRefusal,
  lanDial,
  type TunnelAgentStatus,
  type TunnelContext,
  type TunnelDependencies,
} from './context.ts'
import { type Caller, datacenterOfSni, type FirstFlight, isServerSni, readFirstFlight } from './destination.ts'
import { Forwarder } from './forwarder.ts'
import { Hub } from './hub.ts'
import { HubDialer } from './hub-dialer.ts'
import { withLastKnownGateways } from './last-known.ts'
import { NameCache, REFRESH_MS } from './name-cache.ts'
import type { Tunnel } from './tunnel.ts'

const HANDSHAKE_TIMEOUT_MS = 10 * SECOND_MS
const MAX_CONNECTIONS = 20_000
/** The part of that limit that only the members' own dials may use, so that calls cannot crowd out tunnels. */
const TUNNEL_RESERVE = 4_000
/** What connections to servers may take from that reserve. */
const SERVER_RESERVE = 1_000
const DRAIN_POLL_MS = 500
/** A wait can last for hours, and each probe may add a line to Envoy's access log. */
const WAIT_PROBE_MS = 2 * SECOND_MS

interface Configured {
  readonly context: TunnelContext
  readonly forwarder: Forwarder
  readonly hub: Hub
}

/** The agent of one mesh gateway. It keeps working with its last config while the servers are unreachable. */
export class TunnelAgent {
  /** Why the config cannot be refreshed; empty while it can. */
  configError = ''
  readonly #dependencies: TunnelDependencies
  readonly #server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#accept(socket))
  readonly #closed = new AbortController()
  readonly #pending: PendingConnections
  readonly #sockets = new Set<Socket>()
  readonly #clients = new PassthroughClients()
  /** The forwarded connections, each with its destination datacenter. */
  readonly #relays = new Map<ConnectionRelay, string>()
  /** The hashes of the ClientHellos that are being forwarded. One that arrives again has gone in a circle. */
  readonly #forwarding = new Set<string>()
  readonly #dialers = new Map<string, HubDialer>()
  readonly #timers: readonly Timer[]
  #configured: Configured | undefined
  #isDraining = false

  constructor(dependencies: TunnelDependencies) {
    const { clock, log } = dependencies
    this.#dependencies = { ...dependencies, log: rateLimitedLogger(log, clock) }
    const onRefused = (socket: Socket) => {
      countRefusal(dependencies, 'handshake')
      resetConnection(socket)
    }
    this.#pending = new PendingConnections({ clock, timeoutMs: HANDSHAKE_TIMEOUT_MS, onRefused })
    this.#server.maxConnections = MAX_CONNECTIONS
    this.#server.on('drop', () => countRefusal(dependencies, 'connection_limit'))
    this.#timers = [
      clock.every(MINUTE_MS, () => this.#checkPeers()),
      clock.every(REFRESH_MS, () => this.#configured?.context.names.retry()),
      clock.every(EXPIRY_INTERVAL_MS, () => {
        for (const clients of [this.#clients, ...(this.#configured?.hub.budgets ?? [])])
          clients.expire(() => countRefusal(dependencies, 'expired'))
      }),
      startDeadPeerChecks(clock, () =>
        [...this.#relays.keys(), ...this.#tunnels.flatMap(({ streams }) => [...streams.values()])].flatMap(
          ({ sockets }) => sockets,
        ),
      ),
    ]
    setMaxListeners(0, this.#closed.signal)
  }

  /** Undefined until the first update. */
  get config(): TunnelConfig | undefined {
    return this.#configured?.context.config
  }

  get status(): TunnelAgentStatus {
    const { hub, forwarder, context } = this.#configured ?? {}
    return {
      Tunnels: this.#tunnels.map(({ status }) => status),
      Failures: [...(hub?.failures ?? []), ...[...this.#dialers.values()].flatMap(({ failures }) => failures)],
      Relayed: [...(forwarder?.relayed ?? [])],
      Error: this.configError || (context?.names.error ?? ''),
    }
  }

  get #tunnels(): readonly Tunnel[] {
    return [...(this.#configured?.hub.tunnels ?? []), ...[...this.#dialers.values()].flatMap(({ tunnels }) => tunnels)]
  }

  /** Listens on loopback. @param port - 0 for a free one @returns the port @throws LISTEN_IN_USE, LISTEN_FAILED */
  async listen(port: number): Promise<number> {
    await listenOn(this.#server, { host: '127.0.0.1', port, setting: '-port', backlog: 4_096 })
    this.#server.on('error', (error) =>
      this.#dependencies.log.warn('failed to accept a connection', { error: errorMessageOf(error) }),
    )
    return listeningAddress(this.#server)?.port ?? port
  }

  update(latest: TunnelConfig): void {
    const config = withLastKnownGateways(latest, this.config)
    this.#configured ??= this.#configure(config)
    const { context, hub, forwarder } = this.#configured
    const [before, identity] = [{ ...context }, identityOf(config)]
    context.config = config
    context.isServing = config.Gateway.Healthy && !this.#isDraining
    if (identity && !(before.identity && isSameTlsIdentity(identity, before.identity))) context.identity = identity
    if (!isDeepStrictEqual(before.config.IssuerPolicy, config.IssuerPolicy)) this.#checkPeers()
    for (const name of forwarder.relayed)
      if (!config.Datacenters.some(({ Name }) => Name === name)) forwarder.relayed.delete(name)
    if (config.Role === 'accept') hub.update()
    const hubs = config.Role === 'outbound' ? config.Hubs : []
    for (const name of hubs) if (!this.#dialers.has(name)) this.#dialers.set(name, new HubDialer(name, context))
    for (const [name, dialer] of this.#dialers) {
      dialer.update((hubs.includes(name) && config.Datacenters.find(({ Name }) => Name === name)?.Addresses) || [])
      if (before.isServing !== context.isServing) for (const tunnel of dialer.tunnels) tunnel.ping()
    }
  }

  /**
   * Asks the other ends to prefer other gateways. Resolves once Envoy has exited, or after the timeout.
   * @param waitMs - how long the timeout may be put off while Envoy listens
   */
  async drain(timeoutMs: number, waitMs = 0): Promise<void> {
    this.#isDraining = true
    const context = this.#configured?.context
    if (!context) return
    this.update(context.config)
    const { clock, signal } = context
    let listenedMs = clock.nowMs()
    const waitEndsMs = listenedMs + waitMs
    while (clock.nowMs() < Math.min(listenedMs, waitEndsMs) + timeoutMs && !signal.aborted) {
      const isIdle = this.#sockets.size === 0 && this.#tunnels.every(({ streams }) => streams.size === 0)
      if (isIdle || (listenedMs < waitEndsMs && clock.nowMs() - listenedMs >= WAIT_PROBE_MS)) {
        const probe = await dialTcp(lanDial(context, context.config.Gateway.Lan)).catch(() => undefined)
        if (!probe && isIdle) return
        if (probe) listenedMs = clock.nowMs()
        probe?.destroy()
      }
      await sleep(clock, DRAIN_POLL_MS)
    }
  }

  close(): void {
    this.#closed.abort()
    for (const timer of this.#timers) timer.cancel()
    this.#server.close()
    for (const tunnel of this.#tunnels) tunnel.close('the gateway is stopping')
    for (const socket of this.#sockets) socket.destroy()
  }

  #configure(config: TunnelConfig): Configured {
    const context = {
      ...this.#dependencies,
      signal: this.#closed.signal,
      names: new NameCache(this.#dependencies.clock),
      config,
      identity: undefined,
      isServing: false,
    }
    return { context, forwarder: new Forwarder(context), hub: new Hub(context, this.#pending) }
  }

  #checkPeers(): void {
    for (const tunnel of this.#tunnels) tunnel.checkPeer()
    const revoked = this.config?.IssuerPolicy?.RevokedDatacenters ?? []
    for (const [relay, datacenter] of this.#relays) if (revoked.includes(datacenter)) relay.cut()
  }

  #accept(socket: Socket): void {
    this.#sockets.add(socket)
    socket.on('error', () => socket.destroy()).on('close', () => this.#sockets.delete(socket))
    this.#pending.add(socket)
    const refuse = (reason: string, error?: unknown) => {
      countRefusal(this.#dependencies, reason, error ? errorMessageOf(error) : '')
      resetConnection(socket)
    }
    readFirstFlight(socket)
      .then(
        (hello) => this.#route(socket, hello),
        () => 'handshake',
      )
      .then(
        (reason) => reason && refuse(reason),
        (error) => refuse('unreachable', error),
      )
  }

  /** @returns the reason to refuse the connection */
  async #route(socket: Socket, { sni, bytes }: FirstFlight): Promise<string | undefined> {
    if (!this.#configured) return 'not_ready'
    const { context, hub, forwarder } = this.#configured
    const { Role, Datacenter, Domain, Hubs } = context.config
    const [gateway = ''] = sni.split('.', 1)
    if (Role === 'accept' && sni === tunnelSni(Domain, Datacenter, gateway)) {
      const to = hub.destinationOf(gateway)
      if (to === 'here') return void hub.terminate(socket, bytes)
      if (!to) return 'unknown_gateway'
      // The sibling checks the certificate, so this may be a member's dial, which is never refused.
      this.#makeRoom()
      return this.#forward(this.#admit(socket, bytes, false), Datacenter, async () => {
        const sibling = await dialTcp({ ...lanDial(context, to), timeoutMs: 2 * SECOND_MS })
        sibling.write(bytes)
        return sibling
      })
    }
    const datacenter = datacenterOfSni(sni, Domain)
    if (datacenter === undefined || datacenter === Datacenter) return 'unknown_name'
    const isForServers = isServerSni(sni, datacenter, Domain)
    if (!this.#makeRoom(isForServers ? SERVER_RESERVE : 0)) {
      hub.member(datacenter)?.noteLimit(`${MAX_CONNECTIONS - TUNNEL_RESERVE} connections`)
      return 'connection_limit'
    }
    const caller = this.#admit(socket, bytes, isForServers)
    if (await hub.member(datacenter)?.carry(caller)) return undefined
    const hubs = Hubs.includes(Datacenter) ? Hubs.slice(0, Hubs.indexOf(Datacenter)) : Hubs
    return this.#forward(caller, datacenter, () => forwarder.connect(datacenter, hubs, bytes))
  }

  /** @returns whether another connection fits */
  #makeRoom(reserve = 0): boolean {
    const excess = this.#sockets.size - (MAX_CONNECTIONS - TUNNEL_RESERVE)
    const evict = () => this.#clients.evict() || (excess > reserve && this.#clients.evictAnswered())
    let evicted = 0
    // Two, because the new connection's stream may take a second socket.
    for (; evicted < Math.min(excess, 2) && evict(); evicted++) countRefusal(this.#dependencies, 'evicted')
    return evicted > 0 || excess <= reserve
  }

  #admit(socket: Socket, clientHello: Buffer, isForServers: boolean): Caller {
    const client = new PassthroughClient(socket, this.#dependencies.clock)
    this.#pending.markEstablished(socket)
    this.#clients.add(client)
    socket.setMaxListeners(0).on('close', () => this.#clients.delete(client))
    return { socket, clientHello, client, isForServers }
  }

  async #forward(
    { socket, clientHello, client }: Caller,
    datacenter: string,
    connect: () => Promise<Socket>,
  ): Promise<string | undefined> {
    const key = hash('sha256', clientHello)
    if (this.#forwarding.has(key)) return 'loop'
    if (socket.destroyed) return undefined
    this.#forwarding.add(key)
    socket.on('close', () => this.#forwarding.delete(key))
    const upstream = await connect()
    if (socket.destroyed || upstream.destroyed) {
      upstream.destroy()
      return 'unreachable'
    }
    upstream.on('end', client.onDestinationEnd).on('close', client.onDestinationEnd)
    const relay = new ConnectionRelay(socket, upstream, this.#dependencies.clock)
    this.#relays.set(relay, datacenter)
    void relay.closed.then(() => this.#relays.delete(relay))
    return undefined
  }
}

function identityOf({ Leaf, Roots }: TunnelConfig): TlsIdentity | undefined {
  if (!Leaf || Roots.length === 0) return undefined
  const caPem = Roots.map(asTrustAnchor).join('\n')
  return { caPem, certPem: Leaf.CertPEM, keyPem: Leaf.PrivateKeyPEM, minVersion: 'TLSv1.3' }
}
