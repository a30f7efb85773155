/**
 * Sends a client agent's RPCs to its servers, with failover and retries.
 *
 * A call that reached no server goes to the next one. A call that may have reached a server is repeated only if it is
 * a read, or if the server's error shows that nothing was written. A slow call makes the agent ping the server; if the
 * ping fails, the reads move to another server. Writes keep waiting, because their outcome is unknown.
 *
 * A server that has lost its store rejects calls without running them. It gets a second call only if no other server
 * responds, and accepts that one unless it knows of a better server.
 *
 * Source: docs/protocol/rpc.md §9.
 */
import type { Duplex } from 'node:stream'
import { Backoff, type Clock, errorMessageOf, HanseError, type Logger, type Metrics, type Random, sleep } from '#base'
import { EmptyReadRequest, encode } from '#codec'
import { isOutdatedServerError, isTokenNotFreshError, type ServerCall, type ServerTransport } from '#endpoints'
import { isLocalLimitError, netError, PROTOCOL_BYTE, RpcConnectionPool } from '#net'
import { agentError } from '../agent-errors.ts'
import { SERVER_DIAL_TIMEOUT_MS, type ServerDialer } from './server-dialer.ts'
import type { KnownServer, ServerList } from './server-list.ts'

/** A call that takes this long starts a ping. Blocking queries do so once, shortly after they begin. */
const SLOW_CALL_MS = 1_000
const PING_TIMEOUT_MS = 2_000
/** Shorter than `SLOW_CALL_MS`, so that a call which begins after a ping can start the next one. */
const MIN_PING_INTERVAL_MS = 500
/** How long after its start the agent waits for gossip to find a server, before calls fail for lack of one. */
const FIRST_SERVER_WAIT_MS = 2_000
const FIRST_SERVER_POLL_MS = 10
const RETRY_BACKOFF = { minMs: 100, maxMs: 1_000 }
/** An idle stream holds buffers on both sides, and a datacenter may have thousands of agents. */
const MAX_IDLE_STREAMS = 8

/**
 * Errors with which a server rejects a call before running it. With a colon, "No cluster leader" comes from a store
 * that may still commit the write.
 */
const NOT_RUN = /No cluster leader(?!:)|Raft leader not found|resubmit call for rechunking|against a different server/
/** Further errors after which a read may succeed elsewhere or later. */
const TEMPORARY = /No cluster leader|Not ready to serve consistent reads|\bEOF\b|stream closed|session shutdown/

export interface ServerCallsOptions {
  readonly datacenter: string
  /** `performance.rpc_hold_timeout`: how long a call is retried. */
  readonly holdMs: number
}

export interface ServerCallsDependencies {
  readonly servers: Pick<ServerList, 'all' | 'at' | 'demote' | 'hasLeft' | 'markOutdated' | 'onChange'>
  readonly dialer: Pick<ServerDialer, 'dial' | 'dialMultiplexed'>
  readonly clock: Clock
  readonly random: Random
  readonly metrics: Metrics
  readonly log: Logger
}

export class ServerCalls implements ServerTransport {
  readonly #options: ServerCallsOptions
  readonly #dependencies: ServerCallsDependencies
  readonly #pool: RpcConnectionPool
  readonly #unsubscribe: () => void
  /** The reads in flight, with the address of each one's server. */
  readonly #reads = new Map<AbortController, string>()
  /** The addresses with a ping in flight, or just answered. */
  readonly #pinging = new Set<string>()
  #waitsForFirstUntilMs: number

  constructor(options: ServerCallsOptions, dependencies: ServerCallsDependencies) {
    this.#options = options
    this.#dependencies = dependencies
    const { servers, dialer, clock, metrics } = dependencies
    this.#waitsForFirstUntilMs = clock.nowMs() + FIRST_SERVER_WAIT_MS
    this.#pool = new RpcConnectionPool({
      dial: async ({ address = '' }, _alpn, signal) => dialer.dialMultiplexed(servers.at(address), signal),
      limits: { dialTimeoutMs: SERVER_DIAL_TIMEOUT_MS, idleStreamsPerConnection: MAX_IDLE_STREAMS },
      clock,
      metrics,
    })
    this.#unsubscribe = servers.onChange(({ removed }) => {
      // A server that left still completes its calls, and then closes the connection itself.
      for (const server of removed) if (!servers.hasLeft(server)) this.#pool.drop(this.#targetOf(server))
    })
  }

  close(): void {
    this.#unsubscribe()
    this.#waitsForFirstUntilMs = 0
    this.#pool.close()
  }

  /** @throws RPC_REMOTE, NO_KNOWN_SERVERS, or the error of the last server that was tried */
  async call(request: ServerCall): Promise<Buffer> {
    const { servers, clock, random, metrics } = this.#dependencies
    metrics.count('consul.client.rpc')
    metrics.count('hanse.client.rpc')
    let backoff: Backoff | undefined
    let retryUntilMs: number | undefined
    for (;;) {
      try {
        return await this.onAnyServer(
          (server) => this.#callOn(server, request),
          request.signal,
          request.repeatable === true,
        )
      } catch (error) {
        retryUntilMs ??= clock.nowMs() + this.#options.holdMs
        if (!isWorthWaiting(error, request) || clock.nowMs() >= retryUntilMs) {
          metrics.count('consul.client.rpc.failed')
          metrics.count('hanse.client.rpc.failed')
          throw error
        }
        // The server may be the only one that is cut off from the leader.
        const [first] = servers.all()
        if (first) servers.demote(first)
        backoff ??= new Backoff(RETRY_BACKOFF, random)
        await sleep(clock, backoff.nextMs(), request.signal)
      }
    }
  }

  openSnapshot(signal: AbortSignal | undefined): Promise<Duplex> {
    const until = signal ?? new AbortController().signal
    return this.onAnyServer((server) => this.#dependencies.dialer.dial(server, PROTOCOL_BYTE.snapshot, until), signal)
  }

  /**
   * Runs `attempt` on one server after another, until one responds.
   *
   * @param isRepeatable - whether to continue after an attempt that may have reached its server
   */
  async onAnyServer<T>(
    attempt: (server: KnownServer) => Promise<T>,
    signal: AbortSignal | undefined,
    isRepeatable = false,
  ): Promise<T> {
    const { servers, clock, log } = this.#dependencies
    while (servers.all().length === 0 && clock.nowMs() < this.#waitsForFirstUntilMs) {
      await sleep(clock, FIRST_SERVER_POLL_MS, signal)
    }
    const tried = new Set<string>()
    const outdated = new Set<string>()
    let failure: unknown
    for (;;) {
      const server =
        servers.all().find(({ address }) => !tried.has(address)) ??
        servers.all().find(({ address }) => outdated.delete(address))
      if (!server) throw failure ?? agentError('NO_KNOWN_SERVERS', {})
      const isFirstAttempt = !tried.has(server.address)
      tried.add(server.address)
      try {
        return await attempt(server)
      } catch (error) {
        if (!signal?.aborted && (isOutdatedServerError(error) || isTokenNotFreshError(error))) {
          failure = error
          if (!isOutdatedServerError(error)) continue
          if (isFirstAttempt) outdated.add(server.address)
          this.#leave(server, error)
          continue
        }
        if (signal?.aborted || isLocalLimitError(error) || netError.is(error, 'RPC_REMOTE', 'RPC_TOO_LARGE'))
          throw error
        log.debug('a server did not respond', { node: server.node, error: errorMessageOf(error) })
        servers.demote(server)
        // After a timeout, the caller's time is used up.
        if (netError.is(error, 'RPC_TIMEOUT') || !(isRepeatable || wasNotSent(error))) throw error
        failure = error
      }
    }
  }

  async #callOn(
    server: KnownServer,
    { method, body, timeoutMs, signal, repeatable, own }: ServerCall,
  ): Promise<Buffer> {
    const stop = new AbortController()
    const onAbort = () => stop.abort(signal?.reason)
    if (signal?.aborted) onAbort()
    signal?.addEventListener('abort', onAbort, { once: true })
    if (repeatable) this.#reads.set(stop, server.address)
    const slow = this.#dependencies.clock.after(SLOW_CALL_MS, () => void this.#ping(server))
    const target = this.#targetOf(server)
    try {
      return await this.#pool.call({ target, method, body, timeoutMs, signal: stop.signal, own: own === true })
    } finally {
      slow.cancel()
      this.#reads.delete(stop)
      signal?.removeEventListener('abort', onAbort)
    }
  }

  /** Moves the reads away from a server that has lost its store. */
  #leave(server: KnownServer, error: unknown): void {
    const { servers, log } = this.#dependencies
    const { address, node } = server
    if (!servers.markOutdated(server) || servers.all().length < 2) return
    log.warn('a server has lost its store, switching to another', { node, address })
    for (const [read, at] of this.#reads) if (at === address) read.abort(error)
  }

  /** Moves the reads away from a server that does not respond, if there is another server. */
  async #ping(server: KnownServer): Promise<void> {
    const { servers, clock, log } = this.#dependencies
    const { address, node } = server
    if (this.#pinging.has(address) || servers.all().length < 2) return
    this.#pinging.add(address)
    const body = encode(EmptyReadRequest, EmptyReadRequest.of())
    const ping = { target: this.#targetOf(server), method: 'Status.Ping', body, timeoutMs: PING_TIMEOUT_MS, own: true }
    try {
      await this.#pool.call(ping)
      await sleep(clock, MIN_PING_INTERVAL_MS)
    } catch (error) {
      if (!netError.is(error, 'RPC_TIMEOUT')) return
      log.warn('a server does not respond, switching to another', { node, address })
      servers.demote(server)
      for (const [read, at] of this.#reads) if (at === address) read.abort(error)
    } finally {
      this.#pinging.delete(address)
    }
  }

  #targetOf({ node, address }: KnownServer) {
    return { datacenter: this.#options.datacenter, node, address }
  }
}

const wasNotSent = (error: unknown): boolean => error instanceof HanseError && error.mayRepeat

/** Whether a call may succeed after a pause. A call to servers that are down fails at once, so that caches take over. */
function isWorthWaiting(error: unknown, { repeatable }: ServerCall): boolean {
  if (!netError.is(error, 'RPC_REMOTE') || isOutdatedServerError(error)) return false
  const text = errorMessageOf(error)
  return NOT_RUN.test(text) || (repeatable === true && TEMPORARY.test(text))
}
