/**
 * Connections to other servers for RPC calls: yamux sessions, their idle streams used again.
 *
 * A target has one connection, and a further one when that carries as many calls as it should. The last one that it may have
 * is for this server's own calls: whatever clients ask for, pings, known tokens and replication get through.
 *
 * Bounded everywhere: connections, calls and idle streams per connection, the time to dial, the time for a call. At the limit
 * of connections the idle one that was used longest ago gives way. A call that is given up resets its stream. A dead or departing
 * session is left; the next call dials anew. How to dial (gateway or direct, TLS or not) is the caller's function; RPC
 * semantics (forwarding, retries) are above this.
 *
 * Source: docs/protocol/rpc.md §5 (pool), §13 (timeouts).
 */
import type { Duplex } from 'node:stream'
import { type Clock, type Metrics, systemClock, type Timer, untilAborted } from '#base'
import { netError } from './errors.ts'
import { RpcCaller } from './rpc-caller.ts'
import { RpcConnection as Connection } from './rpc-connection.ts'
import { YamuxSession } from './yamux-session.ts'
import { MAX_STREAMS } from './yamux-state.ts'

/** The protocol a dialled connection must speak; the dialler writes byte 4 instead where no ALPN is used. */
export const RPC_MULTI_ALPN = 'consul/rpc-multi'

/** A server to call. */
export interface RpcTarget {
  readonly datacenter: string
  readonly node: string
  /** "host:port", where the own datacenter's servers are dialled directly. */
  readonly address?: string
}

/** Opens a connection to a target that speaks the protocol named by `alpn`; the pool destroys one that comes too late. */
export type RpcDial = (target: RpcTarget, alpn: string, signal: AbortSignal) => Promise<Duplex>

/** How much a pool may keep open, and how long dialling, a call, and an unused connection may last. */
export interface RpcPoolLimits {
  /** To all targets; more than a federation has servers. */
  readonly connections: number
  /** To one target, for the calls of clients. */
  readonly connectionsPerTarget: number
  /** At a time. Half of the streams that a connection may have: one that we end still counts until the other side ends it too. */
  readonly callsPerConnection: number
  readonly idleStreamsPerConnection: number
  readonly dialTimeoutMs: number
  readonly callTimeoutMs: number
  readonly idleMs: number
}

export const RPC_POOL_LIMITS: RpcPoolLimits = {
  connections: 8192,
  connectionsPerTarget: 8,
  callsPerConnection: MAX_STREAMS / 2,
  idleStreamsPerConnection: 64,
  dialTimeoutMs: 10_000,
  callTimeoutMs: 60_000,
  idleMs: 120_000,
}
const SWEEP_INTERVAL_MS = 15_000

/** How the pool reaches servers, and the limits that differ from RPC_POOL_LIMITS. */
export interface RpcPoolOptions {
  readonly dial: RpcDial
  readonly clock?: Clock
  readonly limits?: Partial<RpcPoolLimits>
  readonly metrics?: Metrics
}

/** One call: which method of which server, with which argument. */
export interface PoolCall {
  readonly target: RpcTarget
  readonly method: string
  /** The argument, raw msgpack. */
  readonly body: Buffer
  readonly signal?: AbortSignal
  /** 60 s unless given; blocking queries give theirs. */
  readonly timeoutMs?: number
  /** Whether the call is this server's own, and not made for a client. */
  readonly own?: boolean
}

/** Makes RPC calls to servers, dials them when needed and keeps the connections for the next calls. */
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
   * Calls a method of a server.
   *
   * @returns the reply, raw msgpack
   * @throws RPC_REMOTE with the other side's text; RPC_TIMEOUT, RPC_ABORTED, RPC_CLOSED, RPC_POOL_FULL, RPC_CALLS_FULL,
   *   RPC_POOL_CLOSED, RPC_MALFORMED, RPC_TOO_LARGE, YAMUX_…; what `dial` throws
   */
  async call(call: PoolCall): Promise<Buffer> {
    const target = `${call.target.node}.${call.target.datacenter}`
    const timeoutMs = call.timeoutMs ?? this.#limits.callTimeoutMs
    const controller = new AbortController()
    const { method } = call
    const onAbort = () => controller.abort(netError('RPC_ABORTED', { method, target }, call.signal?.reason))
    if (call.signal?.aborted) throw netError('RPC_ABORTED', { method, target }, call.signal.reason)
    call.signal?.addEventListener('abort', onAbort, { once: true })
    const timer = this.#clock.after(timeoutMs, () => {
      controller.abort(netError('RPC_TIMEOUT', { method, target, timeoutMs }))
    })
    try {
      return await this.#callOn(this.#connectionFor(call, target), call, target, controller.signal)
    } finally {
      timer.cancel()
      call.signal?.removeEventListener('abort', onAbort)
    }
  }

  /** Returns whether a connection to any server of a datacenter is open. */
  isConnected(datacenter: string): boolean {
    return [...this.#connections.values()].some((each) => each.datacenter === datacenter && each.session?.usable)
  }

  /** Drops the connections to a target, e.g. when its server was found failed; calls on them end with RPC_CLOSED. */
  drop(target: RpcTarget): void {
    for (let number = 0; number <= this.#limits.connectionsPerTarget; number++) {
      const connection = this.#connections.get(keyOf(target, number))
      if (connection) this.#remove(connection)
    }
  }

  /** Closes every connection; calls under way end with RPC_CLOSED. */
  close(): void {
    this.#closed = true
    this.#sweeper.cancel()
    for (const connection of [...this.#connections.values()]) this.#remove(connection)
  }

  async #callOn(connection: Connection, call: PoolCall, target: string, signal: AbortSignal): Promise<Buffer> {
    connection.calls++
    try {
      const session = await untilAborted(connection.ready, signal)
      const caller = idleCaller(connection) ?? this.#newCaller(connection, await session.openStream(signal), target)
      const reply = await caller.call(++this.#seq, call.method, call.body, signal)
      this.#release(connection, caller)
      return reply
    } finally {
      connection.calls--
      connection.lastUsedMs = this.#clock.nowMs()
      // Nobody waits for this dial any more, or the session was replaced: neither must live on alone.
      if (connection.calls === 0 && connection.session === undefined) this.#forget(connection)
      if (connection.calls === 0 && this.#connections.get(connection.key) !== connection) connection.close()
    }
  }

  /** The first connection to a target that has room, or a new one. */
  #connectionFor({ target, own = false }: PoolCall, label: string): Connection {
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
    this.#makeRoom(label)
    const made: Connection = new Connection(
      { key, label, datacenter: target.datacenter },
      this.#clock.nowMs(),
      (signal) => this.#dial(target, signal, () => made),
    )
    this.#connections.set(key, made)
    return made
  }

  /** Closes the idle connection that was used longest ago, where there are as many as there may be. @throws RPC_POOL_FULL */
  #makeRoom(label: string): void {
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
      const stream = await untilAborted(dialled, either)
      this.#options.metrics?.count('hanse.rpc.pool.dialled')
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

  #newCaller(connection: Connection, stream: Duplex, target: string): RpcCaller {
    const caller: RpcCaller = new RpcCaller(stream, {
      target,
      onClosed: () => {
        const at = connection.idle.indexOf(caller)
        if (at >= 0) connection.idle.splice(at, 1)
      },
    })
    return caller
  }

  #release(connection: Connection, caller: RpcCaller): void {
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

/** @param number - which of a target's connections */
function keyOf({ datacenter, node, address }: RpcTarget, number: number): string {
  return JSON.stringify([datacenter, node, address ?? '', number])
}

function idleCaller(connection: Connection): RpcCaller | undefined {
  for (let caller = connection.idle.pop(); caller; caller = connection.idle.pop()) if (caller.usable) return caller
  return undefined
}
