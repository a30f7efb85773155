/**
 * Dials servers in other datacenters: with end-to-end mTLS through the first mesh gateway that works, or at their own
 * address in a federation without gateways (wan/direct-servers.ts).
 *
 * The gateway only reads the SNI in the ClientHello. The certificate and name that are verified are those of the server
 * behind the gateway, so a wrong or hostile gateway can refuse the connection but cannot read the traffic.
 *
 * Source: docs/protocol/federation.md §4, docs/protocol/rpc.md §2.
 */
import type { Duplex } from 'node:stream'
import { TLSSocket } from 'node:tls'
import { environment, formatHostPort, type HostPort, type Random, shuffled, systemClock } from '#base'
import { dialTls, isLocalLimitError, netError, proxyFor, type TlsIdentity } from '#net'
import type { RemovedDatacenterBlocker } from '../wan/datacenter-gate.ts'
import type { DirectServers } from '../wan/direct-servers.ts'
import type { GatewayLocator, MeshGatewayAddress } from './gateway-locator.ts'
import { isConnectFailure, type ReachabilityTracker } from './reachability.ts'

/** Maximum number of gateways that one dial tries. */
export const MAX_GATEWAYS_PER_DIAL = 4
/** Timeout per gateway for the TCP and TLS handshakes. */
export const DIAL_TIMEOUT_MS = 5_000
/** ALPN protocol of the connection that probes a gateway. */
const PING_ALPN = 'consul/rpc-multi'

export interface RemoteServer {
  readonly datacenter: string
  /** The server's node name, or "*" for any server in the datacenter, as on first contact. */
  readonly node: string
  /** Without gateways: the server port of a server that is not in the WAN pool yet. */
  readonly at?: HostPort | undefined
}

export interface DialerDependencies {
  readonly locator: GatewayLocator
  readonly reachability: ReachabilityTracker
  readonly gate: RemovedDatacenterBlocker
  readonly direct?: DirectServers | undefined
  readonly random: Random
  /** Returns this server's WAN identity; undefined while it has no certificate for other datacenters. */
  readonly identity: () => TlsIdentity | undefined
  /** Runs extra checks on the remote server after TLS verification. @returns the reason to reject it, or undefined */
  readonly admit: (socket: TLSSocket, own: TlsIdentity, datacenter: string) => string | undefined
}

/** A mesh gateway, or without `source` a server port. */
type NextHop = HostPort & Partial<Pick<MeshGatewayAddress, 'source'>>

interface ConnectOptions {
  readonly alpn: string
  /** Undefined for a connection without TLS. */
  readonly identity: TlsIdentity | undefined
  readonly signal?: AbortSignal | undefined
  readonly halfOpen?: boolean
}

/** The router's view of other datacenters. */
export interface RemoteDatacenterView {
  /**
   * Whether the given server is the only live server in its datacenter. If so, a failure to reach the server means that
   * the datacenter is unreachable.
   */
  isOnly(server: RemoteServer): boolean
  /**
   * Whether an RPC connection to the datacenter is open. If so, RPC calls determine reachability, and a failed gossip
   * dial does not.
   */
  isConnected(datacenter: string): boolean
}

interface DialerOptions {
  readonly datacenter: string
  readonly primaryDatacenter: string
  readonly domain: string
  readonly outboundOnly?: boolean
}

/** Lets the server finish its side of the handshake, which it would otherwise log as failed. */
function closeUnused(stream: Duplex): void {
  const timer = systemClock.after(DIAL_TIMEOUT_MS, () => stream.destroy())
  stream.once('close', () => timer.cancel())
  stream.resume().end()
}

export class RemoteDialer {
  readonly #options: DialerOptions
  readonly #dependencies: DialerDependencies
  #remote: RemoteDatacenterView = { isOnly: () => true, isConnected: () => false }

  constructor(options: DialerOptions, dependencies: DialerDependencies) {
    this.#options = options
    this.#dependencies = dependencies
  }

  /**
   * Supplies the WAN router's view of other datacenters. The view cannot be passed to the constructor, because gossip
   * starts dialing before the router exists.
   */
  connect(remote: RemoteDatacenterView): void {
    this.#remote = remote
  }

  get isDirect(): boolean {
    return this.#dependencies.direct !== undefined
  }

  get isOutboundOnly(): boolean {
    return this.#options.outboundOnly ?? false
  }

  /** Returns the addresses to dial for a server, in order of preference: mesh gateways, or else server ports. */
  nextHops({ datacenter, node, at }: RemoteServer, random = this.#dependencies.random): readonly NextHop[] {
    const { locator, reachability, direct } = this.#dependencies
    const outcomeOf = (address: string) => reachability.route(datacenter, address)
    if (!direct) return locator.candidates(datacenter, random, outcomeOf)
    if (at) return [at]
    const invited = node === '*' && direct.requiresTls ? locator.configured(datacenter) : []
    const all = [...direct.addresses(datacenter, node), ...invited]
    const distinct = new Map(all.map((each) => [formatHostPort(each.host, each.port), each]))
    return shuffled([...distinct.values()], random)
  }

  /** Returns the HTTP proxy for a next hop. Only outbound-only datacenters use one, and never for their own gateways. */
  proxyFor(hop: NextHop): URL | undefined {
    return this.#options.outboundOnly && hop.source !== 'local' ? proxyFor(hop, 'https', environment()) : undefined
  }

  /** Returns the SNI. Only gateways need the node name, and certificates that never passed one often lack it. */
  serverName({ datacenter, node }: RemoteServer): string {
    const name = `server.${datacenter}.${this.#options.domain}`
    return node === '*' || node === '' || this.isDirect ? name : `${node}.${name}`
  }

  /**
   * Opens a connection to a remote server, trying several next hops.
   * @param alpn - the application protocol, e.g. "consul/rpc-multi"
   * @param halfOpen - whether the connection supports half-close
   * @throws REMOTE_DC_UNREACHABLE with the gateways tried and the last error; DIAL_EXHAUSTED
   */
  async dial(server: RemoteServer, alpn: string, signal?: AbortSignal, halfOpen = false): Promise<Duplex> {
    const { reachability, identity, gate, direct } = this.#dependencies
    if (gate.refuses(server.datacenter)) throw netError('NO_PATH_TO_DATACENTER', server)
    const usesTls = direct?.formFor(server.datacenter, server.node, alpn) !== 'plaintext'
    const own = usesTls ? identity() : undefined
    if (usesTls && !own)
      throw this.unreachable(
        server.datacenter,
        [],
        'this server has no certificate for cross-datacenter connections yet',
      )
    const gateways = this.nextHops(server).slice(0, MAX_GATEWAYS_PER_DIAL)
    const tried: string[] = []
    let last: unknown
    for (const { host, port, source } of gateways) {
      const address = formatHostPort(host, port)
      tried.push(address)
      try {
        const stream = await this.#connect(server, { host, port, source }, { alpn, identity: own, halfOpen, signal })
        reachability.gatewaySucceeded(server.datacenter, address)
        // The datacenter may have been evicted during the handshake.
        if (!gate.admit(stream, server.datacenter)) stream.destroy()
        return stream
      } catch (error) {
        // An abort or a local resource limit is not a failure of the gateway or the datacenter.
        if (signal?.aborted || isLocalLimitError(error)) throw error
        // If only one of several servers is down, the gateway itself may be healthy.
        if (isConnectFailure(error) || this.#remote.isOnly(server))
          reachability.gatewayFailed(server.datacenter, address, error)
        last = error
      }
    }
    const failure = this.unreachable(server.datacenter, tried, last instanceof Error ? last.message : '', last)
    const isRemote = server.datacenter !== this.#options.datacenter
    if (isRemote && this.#remote.isOnly(server) && !this.#remote.isConnected(server.datacenter)) {
      reachability.failed(server.datacenter, last ?? failure)
    }
    throw failure
  }

  /**
   * Probes the failed gateways of a datacenter. Otherwise a gateway that has recovered would stay unused, and be
   * reported as unhealthy, for as long as calls succeed through another gateway.
   */
  async retryFailed(datacenter: string, signal: AbortSignal): Promise<void> {
    const { locator, reachability, random, identity } = this.#dependencies
    const own = identity()
    if (!own || this.isDirect) return
    for (const { host, port, source } of locator.candidates(datacenter, random)) {
      const address = formatHostPort(host, port)
      // A local gateway only has to accept the connection, because its route also depends on the remote gateways.
      const lacksRoute = source !== 'local' && reachability.route(datacenter, address)?.answered === false
      if (!(reachability.gateway(address) || lacksRoute) || signal.aborted) continue
      try {
        const server = { datacenter, node: '*' }
        const stream = await this.#connect(server, { host, port, source }, { alpn: PING_ALPN, identity: own, signal })
        closeUnused(stream)
        reachability.gatewaySucceeded(datacenter, address)
      } catch (error) {
        if (!signal.aborted && !isLocalLimitError(error)) reachability.gatewayFailed(datacenter, address, error)
      }
    }
  }

  /**
   * Opens and closes a connection to a server, through a local gateway or without gateways. The result has no effect on
   * the routing of calls.
   * @param attempt - selects the local gateway
   * @returns false if there is no such gateway, or no certificate yet
   * @throws the errors of dialTls()
   */
  async handshake({ datacenter, node }: RemoteServer, attempt: number, signal: AbortSignal): Promise<boolean> {
    const { locator, direct, identity } = this.#dependencies
    const hops = direct ? direct.addresses(datacenter, node) : locator.local()
    const hop = hops[attempt % hops.length]
    const usesTls = direct?.formFor(datacenter, node, PING_ALPN) !== 'plaintext'
    const own = usesTls ? identity() : undefined
    if (!hop || (usesTls && !own)) return false
    closeUnused(await this.#connect({ datacenter, node }, hop, { alpn: PING_ALPN, identity: own, signal }))
    return true
  }

  async #connect(
    server: RemoteServer,
    gateway: NextHop,
    { alpn, identity, signal, halfOpen = false }: ConnectOptions,
  ): Promise<Duplex> {
    const name = this.serverName(server)
    const { direct } = this.#dependencies
    const target = { ...gateway, timeoutMs: DIAL_TIMEOUT_MS, allowHalfOpen: halfOpen, ...(signal && { signal }) }
    const tls = identity && { identity, servername: name }
    const hasProtocolByte = direct !== undefined && direct.formFor(server.datacenter, server.node, alpn) !== 'alpn'
    const socket = hasProtocolByte
      ? await direct.dialWithProtocolByte(target, alpn, tls)
      : tls && (await dialTls({ ...target, ...tls, alpn, verifyName: name, proxy: this.proxyFor(gateway) }))
    if (!socket) throw netError('DIAL_IDENTITY', { reason: 'the connection requires TLS' })
    if (!identity || !(socket instanceof TLSSocket)) return socket
    const reason = this.#dependencies.admit(socket, identity, server.datacenter)
    if (reason === undefined) return socket
    socket.destroy()
    throw netError('DIAL_TLS', { address: formatHostPort(gateway.host, gateway.port), servername: name, reason })
  }

  unreachable(datacenter: string, gateways: readonly string[], reason: string, cause?: unknown): Error {
    return netError(
      'REMOTE_DC_UNREACHABLE',
      {
        datacenter,
        primary: datacenter === this.#options.primaryDatacenter,
        gateways,
        isDirect: this.isDirect,
        silentMs: this.#dependencies.reachability.silentMs(datacenter),
        reason,
      },
      cause,
    )
  }
}
