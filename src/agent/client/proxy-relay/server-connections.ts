/**
 * Chooses the server for a relayed call, and keeps one gRPC connection to each server that has calls.
 *
 * New calls go to the first server of a random order, so that an agent usually needs one connection. A server that
 * fails, is full or sheds a stream moves to the end. Its other calls stay where they are.
 */
import type { Duplex } from 'node:stream'
import { type Clock, errorMessageOf, type Metrics, type Random, type Timer } from '#base'
import { GRPC_STATUS, type GrpcClientCall, GrpcClientConnection, GrpcError, PROTOCOL_BYTE } from '#net'

/** The time for TCP, TLS and the server's first HTTP/2 frame. The kernel accepts connections for a hung server. */
const CONNECT_TIMEOUT_MS = 5_000
const IDLE_TIMEOUT_MS = 30_000
/** The statuses that another server might not return. Consul's servers lack the relayed methods. */
const SERVER_FAULTS: readonly number[] = [
  GRPC_STATUS.unavailable,
  GRPC_STATUS.resourceExhausted,
  GRPC_STATUS.unimplemented,
]

/** The servers of the agent's datacenter. */
export interface RelayServers {
  /** Returns the RPC addresses of the live servers, as "ip:port". */
  addresses(): readonly string[]
  /** Connects with the agent's TLS identity, and sends the protocol byte. */
  dial(address: string, protocolByte: number, signal: AbortSignal): Promise<Duplex>
}

interface Dependencies {
  readonly servers: RelayServers
  /** Names the process in errors, if it is not a client agent. */
  readonly caller?: string
  readonly clock: Clock
  readonly random: Random
  readonly metrics: Metrics
}

interface Link {
  readonly connection: GrpcClientConnection
  calls: number
  idle: Timer | undefined
}

export class ServerConnections {
  readonly #dependencies: Dependencies
  readonly #links = new Map<string, Link>()
  readonly #dialing = new Map<string, Promise<Link>>()
  readonly #closed = new AbortController()
  #order: readonly string[] = []

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Starts a call on the first server that can be reached. The signal cancels the call.
   *
   * @throws GrpcError if no server can be reached; the signal's reason
   */
  async call(path: string, metadata: Readonly<Record<string, string>>, signal: AbortSignal): Promise<GrpcClientCall> {
    let reason = 'no server is known'
    for (const address of this.#ordered()) {
      let link: Link
      try {
        link = await this.#linkTo(address)
      } catch (error) {
        reason = `${address}: ${errorMessageOf(error)}`
        this.#demote(address)
        continue
      } finally {
        signal.throwIfAborted()
      }
      if (link.connection.isOpen) return this.#start(address, link, link.connection.call(path, metadata), signal)
    }
    throw new GrpcError(
      GRPC_STATUS.unavailable,
      `${this.#dependencies.caller ?? 'the client agent'} cannot reach a server: ${reason}`,
    )
  }

  close(): void {
    this.#closed.abort()
    for (const { connection, idle } of this.#links.values()) {
      idle?.cancel()
      connection.close()
    }
    this.#links.clear()
  }

  #ordered(): readonly string[] {
    const { servers, random } = this.#dependencies
    const live = servers.addresses()
    const order = this.#order.filter((address) => live.includes(address))
    for (const address of live) {
      if (!order.includes(address)) order.splice(random.int(order.length + 1), 0, address)
    }
    this.#order = order
    return order
  }

  #demote(address: string): void {
    if (this.#order[0] === address) this.#dependencies.metrics.count('hanse.relay.failovers')
    this.#order = [...this.#order.filter((each) => each !== address), address]
  }

  #linkTo(address: string): Link | Promise<Link> {
    const link = this.#links.get(address)
    if (link?.connection.isOpen) return link
    const dialing = this.#dialing.get(address) ?? this.#dial(address).finally(() => this.#dialing.delete(address))
    this.#dialing.set(address, dialing)
    return dialing
  }

  async #dial(address: string): Promise<Link> {
    const { servers, clock } = this.#dependencies
    const late = new AbortController()
    const timer = clock.after(CONNECT_TIMEOUT_MS, () => late.abort())
    const signal = AbortSignal.any([late.signal, this.#closed.signal])
    try {
      const socket = await servers.dial(address, PROTOCOL_BYTE.grpc, signal)
      const link: Link = {
        connection: await GrpcClientConnection.over(socket, clock, signal),
        calls: 0,
        idle: undefined,
      }
      this.#links.set(address, link)
      this.#closeWhenIdle(address, link)
      return link
    } finally {
      timer.cancel()
    }
  }

  #start(address: string, link: Link, call: GrpcClientCall, signal: AbortSignal): GrpcClientCall {
    link.calls++
    link.idle?.cancel()
    signal.addEventListener('abort', call.cancel, { once: true })
    const ended = call.ended.then((error) => {
      signal.removeEventListener('abort', call.cancel)
      call.cancel()
      if (!signal.aborted && error && SERVER_FAULTS.includes(error.status)) this.#demote(address)
      if (--link.calls === 0) this.#closeWhenIdle(address, link)
      return error && new GrpcError(error.status, `server ${address}: ${error.message}`, error)
    })
    return { ...call, ended }
  }

  #closeWhenIdle(address: string, link: Link): void {
    if (this.#closed.signal.aborted) link.connection.close()
    else
      link.idle = this.#dependencies.clock.after(IDLE_TIMEOUT_MS, () => {
        link.connection.close()
        if (this.#links.get(address) === link) this.#links.delete(address)
      })
  }
}
