/**
 * Pools the upstream HTTP/2 sessions of one downstream connection. There is one session per destination, kept for as
 * long as its endpoint is responsive and would still be chosen for a new connection.
 *
 * Clients such as gRPC clients keep one connection for days. A session to a removed instance therefore takes no new
 * streams. If a request gets no response, its session is pinged, because a dead host sends no TCP reset.
 */
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2'
import type { Socket } from 'node:net'
import type { RequestDestination } from './destination.ts'
import type { L7ProxyContext } from './requests.ts'

/** A session that receives nothing for this long after a ping takes no new streams. */
export const PING_TIMEOUT_MS = 10_000
/** A ping waits behind uploads. A silent session keeps its streams for as long as those could take at this rate. */
const SLOWEST_BYTES_PER_MS = 10
/** Limits that time, because most of an old session's bytes have long arrived. */
const MAX_QUEUE_MS = 300_000
/** Minimum time between pings, because HTTP/2 servers close connections that ping too often. */
const PING_INTERVAL_MS = 60_000

interface PooledSession {
  readonly destination: RequestDestination
  readonly opened: Promise<ClientHttp2Session>
  socket: Socket | undefined
}

/** The upstream HTTP/2 sessions of one downstream connection, by destination. */
export class Http2Sessions {
  readonly #context: L7ProxyContext
  readonly #pool = new Map<string, PooledSession>()
  readonly #pingedMs = new WeakMap<ClientHttp2Session, number>()
  readonly #sockets = new WeakMap<ClientHttp2Session, Socket>()
  readonly #closed = new AbortController()

  constructor(context: L7ProxyContext) {
    this.#context = context
  }

  /**
   * Returns the pooled session for a destination, or opens a new session.
   * @throws the error from dialing the destination
   */
  to(destination: RequestDestination): Promise<ClientHttp2Session> {
    const known = this.#pool.get(destination.name)
    if (known && !this.#closeIfStale(known)) return known.opened
    const dialled = destination.dial(this.#closed.signal)
    const pooled: PooledSession = {
      destination,
      socket: undefined,
      opened: dialled.then((socket) => this.#open(pooled, socket)),
    }
    this.#pool.set(destination.name, pooled)
    pooled.opened.catch(() => this.#forget(pooled))
    return pooled.opened
  }

  /** Returns the dialed socket. `session.socket` is only a proxy for it. */
  socketOf(session: ClientHttp2Session): Socket | undefined {
    return this.#sockets.get(session)
  }

  /** Stops using sessions to stale endpoints. Requests in progress continue. */
  closeStale(): void {
    for (const pooled of [...this.#pool.values()]) this.#closeIfStale(pooled)
  }

  #closeIfStale(pooled: PooledSession): boolean {
    if (pooled.socket === undefined || pooled.destination.isCurrent(pooled.socket)) return false
    this.#forget(pooled)
    void pooled.opened.then((session) => {
      // The session has left the pool and will not be pinged again, so ping it now. Otherwise the session's open
      // streams would wait forever on a dead endpoint.
      this.#destroyUnlessAlive(session)
      session.close()
    })
    return true
  }

  /**
   * Pings a session, and destroys the session and its streams if it stays silent. Does nothing if the session was
   * pinged recently.
   */
  ping(session: ClientHttp2Session): void {
    const nowMs = this.#context.clock.nowMs()
    if (nowMs - (this.#pingedMs.get(session) ?? Number.NEGATIVE_INFINITY) < PING_INTERVAL_MS) return
    this.#pingedMs.set(session, nowMs)
    this.#destroyUnlessAlive(session)
  }

  #destroyUnlessAlive(session: ClientHttp2Session): void {
    const socket = this.#sockets.get(session)
    if (session.destroyed || !socket) return
    const queueMs = Math.min(socket.bytesWritten / SLOWEST_BYTES_PER_MS, MAX_QUEUE_MS)
    let { bytesRead } = socket
    let silentMs = 0
    const timer = this.#context.clock.every(PING_TIMEOUT_MS, () => {
      silentMs = socket.bytesRead > bytesRead ? 0 : silentMs + PING_TIMEOUT_MS
      bytesRead = socket.bytesRead
      if (silentMs === 0) return
      for (const pooled of this.#pool.values()) if (pooled.socket === socket) this.#forget(pooled)
      // Destroy with an error, so that a partial response does not look complete.
      if (silentMs >= queueMs) session.destroy(new Error(`no reply to an HTTP/2 ping within ${silentMs} ms`))
      else session.close()
    })
    session.once('close', () => timer.cancel())
    if (!session.ping(() => timer.cancel())) timer.cancel()
  }

  destroy(): void {
    this.#closed.abort(new Error('the caller disconnected'))
  }

  #open(pooled: PooledSession, socket: Socket): ClientHttp2Session {
    const { signal } = this.#closed
    pooled.socket = socket
    const session = connectHttp2('http://localhost', { createConnection: () => socket })
    this.#sockets.set(session, socket)
    session.on('error', this.#context.onError)
    session.on('goaway', () => this.#forget(pooled))
    session.on('close', () => this.#forget(pooled))
    const end = () => session.destroy()
    if (signal.aborted) end()
    else signal.addEventListener('abort', end, { once: true })
    session.once('close', () => signal.removeEventListener('abort', end))
    if (!pooled.destination.isCurrent(socket)) {
      // The endpoint became stale while it was being dialed. Only the requests that are already waiting use this
      // session.
      this.#forget(pooled)
      setImmediate(() => session.close())
    }
    return session
  }

  #forget(pooled: PooledSession): void {
    if (this.#pool.get(pooled.destination.name) === pooled) this.#pool.delete(pooled.destination.name)
  }
}
