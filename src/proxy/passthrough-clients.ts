/**
 * Expires and evicts the clients of a TLS passthrough. The proxy cannot see their certificates, so it goes by what the
 * destination does: a client is proven once its connection has been in use for longer than any handshake may take. Until
 * then, a response to its certificate only gives it a higher rank, because a client without one can provoke such bytes.
 */
import type { Socket } from 'node:net'
import { type Clock, HOUR_MS, SECOND_MS } from '#base'
import { resetConnection } from '#net'

/** For a client that has sent only its ClientHello, or is unanswered and silent after the destination has closed. */
export const UNPROVEN_TIMEOUT_MS = 30 * SECOND_MS
/** For any other client that is silent after the destination has closed. Applications may use a half-close. */
export const HALF_CLOSED_TIMEOUT_MS = HOUR_MS
/** How often the owner of a set must call expire(). */
export const EXPIRY_INTERVAL_MS = 5 * SECOND_MS
/** Longer than the handshake timeouts of sidecars and servers. */
const PROVEN_AFTER_MS = 70 * SECOND_MS
const STALLED_AFTER_MS = 3 * SECOND_MS
/** Less may be a HelloRetryRequest, whose reply the destination responds to without having seen a certificate. */
const MIN_CERTIFICATE_FLIGHT_BYTES = 400
const MAX_ALERT_BYTES = 32
/** An eviction looks at this many clients. Fewer handshakes than that are normal traffic, and may finish. */
export const EVICTION_CANDIDATES = 64

/** A client whose ClientHello has been read. */
export class PassthroughClient {
  /** Lets the proxy free the connection's other side at once, before the socket's `close` event. */
  onCut: (() => void) | undefined
  /** Cleared when it closes, because the garbage collector is slow to free what was in a collection. */
  #socket: Socket | undefined
  readonly #clock: Clock
  readonly #sinceMs: number
  #hasContinued = false
  #isProven = false
  /** What the destination had sent when the client replied to its certificate. */
  #handshakeBytes = Infinity
  #halfClosed: { readonly bytesRead: number; readonly sinceMs: number } | undefined

  /** @param socket - must be paused, or be read by the proxy already */
  constructor(socket: Socket, clock: Clock) {
    this.#socket = socket
    this.#clock = clock
    this.#sinceMs = clock.nowMs()
    const onData = () => {
      this.#hasContinued = true
      if (socket.bytesWritten < MIN_CERTIFICATE_FLIGHT_BYTES) return
      this.#handshakeBytes = socket.bytesWritten
      socket.off('data', onData)
    }
    socket.on('data', onData).on('close', () => {
      this.#socket = undefined
      this.onCut = undefined
    })
  }

  /** Whether the destination has closed its direction, and the kernel has all that it sent. */
  get isHalfClosed(): boolean {
    return this.#socket?.writableFinished ?? false
  }

  /** Whether the destination seems to have responded to the client's certificate. */
  get isAnswered(): boolean {
    return (this.#socket?.bytesWritten ?? 0) > this.#handshakeBytes + MAX_ALERT_BYTES
  }

  get isProven(): boolean {
    const mayBeInUse = this.isHalfClosed ? this.isAnswered : this.#hasContinued
    this.#isProven ||= mayBeInUse && this.#ageMs - this.#measureSilenceMs() >= PROVEN_AFTER_MS
    return this.#isProven
  }

  get isStalled(): boolean {
    if (!this.isHalfClosed) return !this.#hasContinued && this.#ageMs >= STALLED_AFTER_MS
    if (this.isProven) return this.#measureSilenceMs() >= UNPROVEN_TIMEOUT_MS
    return !this.isAnswered || this.#measureSilenceMs() >= STALLED_AFTER_MS
  }

  get #ageMs(): number {
    return this.#clock.nowMs() - this.#sinceMs
  }

  /** Call it periodically, because it measures the client's silence. */
  checkExpiry(): boolean {
    if (!this.#hasContinued) return this.#ageMs >= UNPROVEN_TIMEOUT_MS
    const timeoutMs = this.isProven || this.isAnswered ? HALF_CLOSED_TIMEOUT_MS : UNPROVEN_TIMEOUT_MS
    return this.#measureSilenceMs() >= timeoutMs
  }

  /** How long the client has been seen to send nothing since the destination closed. */
  #measureSilenceMs(): number {
    if (!this.#socket || !this.isHalfClosed) return 0
    const [{ bytesRead }, nowMs] = [this.#socket, this.#clock.nowMs()]
    if (this.#halfClosed?.bytesRead !== bytesRead) this.#halfClosed = { bytesRead, sinceMs: nowMs }
    return nowMs - this.#halfClosed.sinceMs
  }

  /** Call it before the destination's close is passed on. A handshake that has not continued by then has failed. */
  readonly onDestinationEnd = (): void => {
    if (!this.#hasContinued) this.cut()
  }

  cut(): void {
    const { onCut } = this
    this.onCut = undefined
    if (this.#socket) resetConnection(this.#socket)
    onCut?.()
  }
}

/** The clients that share a limit. */
export class PassthroughClients {
  readonly #all = new Set<PassthroughClient>()
  /** Those that were in their handshake or half-closed when they were last looked at, oldest first. */
  readonly #candidates = new Set<PassthroughClient>()
  /** Those that evict() has passed over. */
  readonly #answered = new Set<PassthroughClient>()

  get size(): number {
    return this.#all.size
  }

  add(client: PassthroughClient): void {
    this.#all.add(client)
    this.#candidates.add(client)
  }

  delete(client: PassthroughClient): void {
    this.#all.delete(client)
    this.#answered.delete(client)
    this.#candidates.delete(client)
  }

  /** Closes the least proven client: a stalled one, or else the oldest of many handshakes. @returns whether there was one */
  evict(): boolean {
    const unproven: PassthroughClient[] = []
    for (const client of this.#candidates) {
      if (client.isStalled) return this.#cut(client)
      if (client.isProven || client.isAnswered) {
        this.#candidates.delete(client)
        this.#answered.add(client)
      } else if (unproven.push(client) === EVICTION_CANDIDATES) return this.#cut(unproven[0]!)
    }
    return false
  }

  /**
   * Closes the oldest of many answered but unproven clients, after evict() has found none. That may be a real call, so
   * it is only for a proxy that cannot evict by source address.
   */
  evictAnswered(): boolean {
    const unproven: PassthroughClient[] = []
    for (const client of this.#answered) {
      if (client.isProven) this.#answered.delete(client)
      else if (unproven.push(client) === EVICTION_CANDIDATES) return this.#cut(unproven[0]!)
    }
    return false
  }

  /** Closes the clients whose time is up. */
  expire(onExpired: () => void): void {
    for (const client of this.#all) {
      if (client.checkExpiry()) {
        this.#cut(client)
        onExpired()
      } else if (client.isHalfClosed) this.#candidates.add(client)
    }
  }

  #cut(client: PassthroughClient): true {
    this.delete(client)
    client.cut()
    return true
  }
}
