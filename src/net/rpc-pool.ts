/**
 * The RPC connection pool: yamux sessions to other servers, with reuse of idle streams.
 *
 * The pool starts with one connection per target server, and opens another when the existing connections reach their
 * call limit. One additional connection to each target is reserved for this server's internal calls, so that pings,
 * refreshes of cached ACL tokens and replication succeed regardless of client load.
 *
 * Everything is bounded: connections, calls and idle streams per connection, dial time and call time. At the connection
 * limit, the least recently used idle connection is evicted. A cancelled call resets its stream. A session that is dead
 * or has received GoAway is abandoned, and the next call dials again. The pool's owner supplies the dial function
 * (gateway or direct, TLS or not); forwarding and retries happen above this layer.
 *
 * Source: docs/protocol/rpc.md §5 (pool), §13 (timeouts).
 */
import type { Duplex } from 'node:stream'
import { type Clock, type Metrics, raceWithAbort, systemClock, type Timer } from '#base'
import { onConnectionDraining } from './connection-drain.ts'
import { netError } from './errors.ts'
import { RpcStreamClient } from './rpc-caller.ts'
import { RpcConnection as Connection } from './rpc-connection.ts'
import { YamuxSession } from './yamux-session.ts'
import { MAX_STREAMS_PER_SESSION } from './yamux-state.ts'

/**
 * The ALPN protocol of pooled connections. Without ALPN, the dialer selects the protocol by writing the protocol byte
 * 4.
 */
export const RPC_MULTI_ALPN = 'consul/rpc-multi'

/** A server to call. */
export interface RpcTarget {
  readonly datacenter: string
  readonly node: string
  /** "host:port", for servers in the local datacenter, which are dialed directly. */
  readonly address?: string
}

/**
 * Opens a connection to a target with the given ALPN protocol. The pool destroys a connection that arrives after the
 * timeout.
 */
export type RpcDialer = (target: RpcTarget, alpn: string, signal: AbortSignal) => Promise<Duplex>

/** The pool's size limits, and its dial, call and idle timeouts. */
export interface RpcPoolLimits {
  /** Maximum total connections across all target servers. Chosen to exceed the number of servers in a federation. */
  readonly connections: number
  /** Maximum connections to one target for calls made on behalf of clients. */
  readonly connectionsPerTarget: number
  /**
   * Maximum concurrent calls per connection. Half of yamux's stream limit, because a stream that we close still counts
   * until the remote server closes it too.
   */
  readonly callsPerConnection: number
  readonly idleStreamsPerConnection: number
  readonly dialTimeoutMs: number
  readonly callTimeoutMs: number
  readonly idleMs: number
}

export const RPC_POOL_LIMITS: RpcPoolLimits = {
  connections: 8192,
  connectionsPerTarget: 8,
  callsPerConnection: MAX_STREAMS_PER_SESSION / 2,
  idleStreamsPerConnection: 64,
  dialTimeoutMs: 10_000,
  callTimeoutMs: 60_000,
  idleMs: 120_000,
}
/** A connection counts as busy for this long after it has received anything. Packet loss stalls a transfer for seconds. */
const BUSY_MS = 8_000
const SWEEP_INTERVAL_MS = 15_000

/** The pool's dial function, and overrides for RPC_POOL_LIMITS. */
export interface RpcPoolOptions {
  readonly dial: RpcDialer
  readonly clock?: Clock
  readonly limits?: Partial<RpcPoolLimits>
  readonly metrics?: Metrics
}

/** One RPC call: its target server, method and argument. */
export interface PooledRpcCall {
  readonly target: RpcTarget
  readonly method: string
  /** The argument as raw msgpack. */
  readonly body: Buffer
  readonly signal?: AbortSignal
  /** Defaults to 60 s. Blocking queries pass their own timeout. */
  readonly timeoutMs?: number
  /**
   * Whether the call outlasts `timeoutMs` while its connection keeps receiving, by at most the default timeout. On a slow
   * link, the reply to a ping or a blocking query waits behind the data of other calls.
   */
  readonly waitsWhileBusy?: boolean
  /** Whether this server makes the call for itself rather than for a client. */
  readonly own?: boolean
}

/** Makes RPC calls to servers, dialing on demand and reusing connections. */
export class RpcConnectionPool {
  readonly #options: RpcPoolOptions
  readonly #clock: Clock
  readonly #limits: RpcPoolLimits
  readonly #connections = new Map<string, Connection>()
  readonly #sweeper: Timer
  #seq = 0
  #closed = false

  constructor(options: RpcPoolOptions) {
    this.#options = options
    this.#clock = options.clock ?? systemClock
    this.#limits = { ...RPC_POOL_LIMITS, ...options.limits }
    this.#sweeper = this.#clock.every(SWEEP_INTERVAL_MS, () => this.#sweep())
  }

  get connectionCount(): number {
    return this.#connections.size
  }

  /**
   * Calls a method on a server.
   *
   * @returns the reply as raw msgpack
   * @throws RPC_REMOTE with the peer's message; RPC_TIMEOUT, RPC_ABORTED, RPC_CLOSED, RPC_POOL_FULL, RPC_CALLS_FULL,
   *   RPC_POOL_CLOSED, RPC_MALFORMED, RPC_TOO_LARGE, YAMUX_…; errors from `dial`. RPC_TIMEOUT has the fact `isBusy` if
   *   the call did not wait for a connection that was still receiving.
   */
  async call(call: PooledRpcCall): Promise<Buffer> {
    const target = `${call.target.node}.${call.target.datacenter}`
    const timeoutMs = call.timeoutMs ?? this.#limits.callTimeoutMs
    const controller = new AbortController()
    const { method } = call
    const onAbort = () => controller.abort(netError('RPC_ABORTED', { method, target }, call.signal?.reason))
    if (call.signal?.aborted) throw netError('RPC_ABORTED', { method, target }, call.signal.reason)
    const connection = this.#connectionFor(call, target)
    call.signal?.addEventListener('abort', onAbort, { once: true })
    const latestMs = this.#clock.nowMs() + timeoutMs + this.#limits.callTimeoutMs
    const timeOut = (isBusy: boolean) =>
      controller.abort(netError('RPC_TIMEOUT', { method, target, timeoutMs, isBusy }))
    const keepWaiting = () => {
      const leftMs = Math.min(BUSY_MS - connection.silentMs, latestMs - this.#clock.nowMs())
      if (leftMs > 0) timer = this.#clock.after(leftMs, keepWaiting)
      else timeOut(false)
    }
    let timer = this.#clock.after(timeoutMs, () => {
      // Only data that has arrived during the call counts.
      const isBusy = connection.silentMs < Math.min(BUSY_MS, timeoutMs)
      if (isBusy && call.waitsWhileBusy) keepWaiting()
      else timeOut(isBusy)
    })
    try {
      return await this.#callOn(connection, call, target, controller.signal)
    } finally {
      timer.cancel()
      call.signal?.removeEventListener('abort', onAbort)
    }
  }

  /** Returns whether a connection to any server of a datacenter is open. */
  isConnected(datacenter: string): boolean {
    return [...this.#connections.values()].some((each) => each.datacenter === datacenter && each.session?.usable)
  }

  /** Closes the connections to a target, for example when its server has failed. Their calls fail with RPC_CLOSED. */
  drop(target: RpcTarget): void {
    for (let number = 0; number <= this.#limits.connectionsPerTarget; number++) {
      const connection = this.#connections.get(keyOf(target, number))
      if (connection) this.#remove(connection)
    }
  }

  /** Closes every connection. In-flight calls fail with RPC_CLOSED. */
  close(): void {
    this.#closed = true
    this.#sweeper.cancel()
    for (const connection of [...this.#connections.values()]) this.#remove(connection)
  }

  async #callOn(connection: Connection, call: PooledRpcCall, target: string, signal: AbortSignal): Promise<Buffer> {
    connection.calls++
    try {
      const session = await raceWithAbort(connection.ready, signal)
      const caller = idleCaller(connection) ?? this.#newCaller(connection, await session.openStream(signal), target)
      const reply = await caller.call(++this.#seq, call.method, call.body, signal)
      this.#release(connection, caller)
      return reply
    } finally {
      connection.calls--
      connection.lastUsedMs = this.#clock.nowMs()
      // Clean up a dial that no call is waiting for, or a session that has been replaced. Otherwise the connection
      // would leak.
      if (connection.calls === 0 && connection.session === undefined) this.#forget(connection)
      if (connection.calls === 0 && this.#connections.get(connection.key) !== connection) connection.close()
    }
  }

  /** Returns the target's first connection that is below its call limit, or opens a new connection. */
  #connectionFor({ target, own = false }: PooledRpcCall, label: string): Connection {
    if (this.#closed) throw netError('RPC_POOL_CLOSED', { target: label })
    const { connectionsPerTarget, callsPerConnection } = this.#limits
    for (let number = 0; number < connectionsPerTarget + (own ? 1 : 0); number++) {
      const key = keyOf(target, number)
      const known = this.#connections.get(key)
      if (!known?.alive) return this.#connect(key, target, label)
      if (known.calls < callsPerConnection) return known
    }
    this.#options.metrics?.count('hanse.rpc.pool.calls_refused')
    throw netError('RPC_CALLS_FULL', { target: label, limit: connectionsPerTarget * callsPerConnection })
  }

  #connect(key: string, target: RpcTarget, label: string): Connection {
    const dead = this.#connections.get(key)
    if (dead) this.#connections.delete(key)
    if (dead?.calls === 0) dead.close()
    this.#evictIfFull(label)
    const made: Connection = new Connection(
      { key, label, datacenter: target.datacenter },
      this.#clock.nowMs(),
      (signal) => this.#dial(target, signal, () => made),
    )
    this.#connections.set(key, made)
    return made
  }

  /** At the connection limit, evicts the least recently used idle connection. @throws RPC_POOL_FULL */
  #evictIfFull(label: string): void {
    const limit = this.#limits.connections
    if (this.#connections.size < limit) return
    let oldest: Connection | undefined
    for (const each of this.#connections.values()) {
      if (each.calls === 0 && (oldest === undefined || each.lastUsedMs < oldest.lastUsedMs)) oldest = each
    }
    if (oldest === undefined) throw netError('RPC_POOL_FULL', { target: label, limit })
    this.#remove(oldest)
  }

  async #dial(target: RpcTarget, signal: AbortSignal, connection: () => Connection): Promise<YamuxSession> {
    const { dialTimeoutMs } = this.#limits
    const giveUp = new AbortController()
    const timedOut = netError('DIAL_TIMEOUT', {
      address: target.address ?? '',
      servername: `${target.node}.${target.datacenter}`,
      step: 'connection request',
      timeoutMs: dialTimeoutMs,
    })
    const timer = this.#clock.after(dialTimeoutMs, () => giveUp.abort(timedOut))
    const either = AbortSignal.any([signal, giveUp.signal])
    try {
      const dialled = this.#options.dial(target, RPC_MULTI_ALPN, either)
      dialled.then(
        (stream) => either.aborted && stream.destroy(),
        () => {},
      )
      const stream = await raceWithAbort(dialled, either)
      this.#options.metrics?.count('hanse.rpc.pool.dialled')
      onConnectionDraining(stream, () =>
        connection().calls === 0 ? this.#remove(connection()) : this.#forget(connection()),
      )
      return new YamuxSession(stream, {
        role: 'client',
        clock: this.#clock,
        onClose: () => this.#forget(connection()),
      })
    } catch (error) {
      this.#options.metrics?.count('hanse.rpc.pool.dial_failed')
      this.#forget(connection())
      throw error
    } finally {
      timer.cancel()
    }
  }

  #newCaller(connection: Connection, stream: Duplex, target: string): RpcStreamClient {
    const caller: RpcStreamClient = new RpcStreamClient(stream, {
      target,
      onClosed: () => {
        const at = connection.idle.indexOf(caller)
        if (at >= 0) connection.idle.splice(at, 1)
      },
    })
    return caller
  }

  #release(connection: Connection, caller: RpcStreamClient): void {
    const keep = caller.usable && connection.idle.length < this.#limits.idleStreamsPerConnection
    if (keep && this.#connections.get(connection.key) === connection) connection.idle.push(caller)
    else caller.close()
  }

  #forget(connection: Connection): void {
    if (this.#connections.get(connection.key) === connection) this.#connections.delete(connection.key)
  }

  #remove(connection: Connection): void {
    this.#forget(connection)
    connection.close()
  }

  #sweep(): void {
    const nowMs = this.#clock.nowMs()
    for (const connection of [...this.#connections.values()]) {
      if (connection.calls === 0 && nowMs - connection.lastUsedMs >= this.#limits.idleMs) this.#remove(connection)
    }
  }
}

/**
 * Returns a connection's key in the pool.
 * @param number - the index of the connection among the target's connections
 */
function keyOf({ datacenter, node, address }: RpcTarget, number: number): string {
  return JSON.stringify([datacenter, node, address ?? '', number])
}

function idleCaller(connection: Connection): RpcStreamClient | undefined {
  for (let caller = connection.idle.pop(); caller; caller = connection.idle.pop()) if (caller.usable) return caller
  return undefined
}
