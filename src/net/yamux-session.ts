/**
 * A yamux session over a connection: feeds the connection's bytes and the clock into the state machine, and exposes
 * each stream as a Duplex.
 *
 * The send buffer is bounded. When the connection does not drain, writers wait (backpressure) and only control frames
 * (window updates, pongs) are still sent. If the queued control frames exceed a limit, the session is closed.
 *
 * Source: docs/protocol/rpc.md §3.
 */
import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { type Clock, type HanseError, systemClock, type Timer } from '#base'
import { netError } from './errors.ts'
import type { RequestMemoryBudget, RequestMemoryOwner } from './request-memory.ts'
import { applyYamuxInput } from './yamux-core.ts'
import {
  encodeFrameHeader,
  FRAME_FLAG,
  FRAME_TYPE,
  type FrameHeader,
  FrameParser,
  GO_AWAY_CODE,
} from './yamux-frame.ts'
import {
  ACCEPT_BACKLOG,
  KEEPALIVE_TIMEOUT_MS,
  MAX_STREAMS_PER_SESSION,
  newYamuxState,
  type YamuxEffect,
  type YamuxInput,
  type YamuxState,
} from './yamux-state.ts'
import { YamuxStream } from './yamux-stream.ts'

export const KEEPALIVE_INTERVAL_MS = 30_000
const FRAMES_PER_BATCH = 16
/** Maximum bytes of control frames queued on a connection that does not drain. */
export const MAX_QUEUED_CONTROL_BYTES = 1024 * 1024
/** Payloads up to this size are concatenated with their header, to make one write instead of two. */
const MAX_COPIED_PAYLOAD_BYTES = 1024
/**
 * Extra time allowed before a keepalive times out. After this process stalls, the pong may already be waiting unread in
 * the socket.
 */
const STALL_GRACE_MS = 200
/** How long a closed session may take to flush its last bytes. */
const CLOSE_GRACE_MS = 2000

/** The session's role, and how it handles streams that the peer opens. */
export interface YamuxSessionOptions {
  readonly role: 'client' | 'server'
  readonly clock?: Clock
  /** Called for each stream that the peer opens. If absent, such streams are reset. */
  readonly onStream?: (stream: YamuxStream) => void
  /**
   * Whether new streams are currently accepted. If not, they are reset unread, which tells the peer that nothing was
   * processed.
   */
  readonly accepting?: () => boolean
  /**
   * Waits for this session's turn to process some frames, so that connections share the event loop fairly even if
   * hundreds of streams open at once. Returns undefined if there is no need to wait.
   */
  readonly turn?: () => Promise<void> | undefined
  /** The memory budget for received but unread data, shared by all sessions of a server. */
  readonly memory?: RequestMemoryBudget
  /** Called once when the session closes. The error is undefined after a graceful close. */
  readonly onClose?: (error: Error | undefined) => void
}

interface WaitingWrite {
  readonly id: number
  readonly bytes: Buffer
}

/**
 * One end of a yamux session, which multiplexes streams over one connection. The session closes when the connection
 * closes.
 */
export class YamuxSession implements RequestMemoryOwner {
  readonly clock: Clock
  readonly #connection: Duplex
  readonly #options: YamuxSessionOptions
  readonly #state: YamuxState
  readonly #parser: FrameParser
  readonly #streams = new Map<number, YamuxStream>()
  readonly #writeDone = new Map<number, (error?: Error | null) => void>()
  #waitingWrites: WaitingWrite[] = []
  readonly #openWaiters: (() => void)[] = []
  readonly #keepAlive: Timer
  #queuedControlBytes = 0
  #unreadBytes = 0
  #corked = false
  #lastOpened: YamuxStream | HanseError | undefined
  #closed = false
  #onGoAwayAcked: (() => void) | undefined
  /** The round-trip time of the last keepalive ping. */
  roundTripMs: number | undefined

  constructor(connection: Duplex, options: YamuxSessionOptions) {
    this.clock = options.clock ?? systemClock
    this.#connection = connection
    this.#options = options
    this.#state = newYamuxState(options.role)
    this.#parser = new FrameParser({
      onHeader: (header) => {
        if ((header.flags & FRAME_FLAG.syn) !== 0) this.#state.accepting = options.accepting?.() ?? true
        this.#step({ type: 'header', header })
      },
      onPayload: (header, piece, last) => this.#step({ type: 'payload', header, piece, last }),
    })
    this.#keepAlive = this.clock.every(KEEPALIVE_INTERVAL_MS, () => this.#ping())
    if (connection instanceof Socket) connection.setNoDelay(true)
    connection.on('data', (chunk: Buffer) => this.#receive(chunk))
    connection.on('drain', () => this.#onDrain())
    connection.on('end', () => this.destroy())
    connection.on('close', () => this.destroy())
    connection.on('error', (error: Error) => this.destroy(error))
  }

  get closed(): boolean {
    return this.#closed
  }

  /** Whether a new stream may be opened: not closed, and neither side is going away. */
  get usable(): boolean {
    return !this.#closed && !this.#state.remoteGoAway && !this.#state.localGoAway
  }

  /** The time since anything arrived from the peer, or Infinity. */
  get silentMs(): number {
    return this.clock.nowMs() - this.#state.receivedAtMs
  }

  get streamCount(): number {
    return this.#streams.size
  }

  /**
   * Opens a stream. Waits first if too many earlier streams still await an acknowledgement from the peer.
   *
   * @throws YAMUX_SHUTDOWN, YAMUX_GO_AWAY, YAMUX_STREAMS, or the signal's abort reason
   */
  async openStream(signal?: AbortSignal): Promise<YamuxStream> {
    signal?.throwIfAborted()
    while (this.usable && this.#state.unacked >= ACCEPT_BACKLOG) await this.#acknowledgement(signal)
    if (this.#closed) throw netError('YAMUX_SHUTDOWN', { reason: 'closed' })
    this.#step({ type: 'open' })
    const opened = this.#lastOpened
    this.#lastOpened = undefined
    if (opened instanceof YamuxStream) return opened
    throw opened ?? netError('YAMUX_SHUTDOWN', { reason: 'closed' })
  }

  #acknowledgement(signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted()
    if (this.#openWaiters.length >= MAX_STREAMS_PER_SESSION)
      throw netError('YAMUX_STREAMS', { limit: MAX_STREAMS_PER_SESSION })
    return new Promise((resolve, reject) => {
      const onAbort = () => {
        const at = this.#openWaiters.indexOf(wake)
        if (at >= 0) this.#openWaiters.splice(at, 1)
        reject(signal?.reason)
      }
      const wake = () => {
        signal?.removeEventListener('abort', onAbort)
        resolve()
      }
      signal?.addEventListener('abort', onAbort, { once: true })
      this.#openWaiters.push(wake)
    })
  }

  /** Sends GoAway, after which neither side opens new streams. Existing streams continue. */
  goAway(): void {
    this.#step({ type: 'goAway' })
  }

  /**
   * Sends GoAway like `goAway()`. Resolves when the peer has acknowledged the GoAway and all of the peer's earlier
   * frames have arrived, or when the session closes. Call this method only once.
   */
  confirmGoAway(): Promise<void> {
    if (this.#closed) return Promise.resolve()
    return new Promise((resolve) => {
      this.#onGoAwayAcked = resolve
      this.#step({ type: 'confirmGoAway' })
    })
  }

  /** Sends GoAway and closes the connection. Streams that are still open are aborted. */
  close(): void {
    this.goAway()
    this.destroy()
  }

  /** Closes the session immediately. Every stream that has not finished fails. */
  destroy(error?: Error): void {
    if (this.#closed) return
    this.#closed = true
    this.#keepAlive.cancel()
    const shutdown = netError('YAMUX_SHUTDOWN', { reason: error?.message ?? 'connection closed' }, error)
    for (const done of this.#writeDone.values()) done(shutdown)
    this.#writeDone.clear()
    this.#waitingWrites = []
    for (const stream of this.#streams.values()) if (!stream.remoteEnded) stream.destroy(shutdown)
    this.#streams.clear()
    for (const wake of this.#openWaiters.splice(0)) wake()
    this.#onGoAwayAcked?.()
    this.#uncork()
    if (error) this.#connection.destroy()
    else {
      this.#connection.end(() => this.#connection.destroy())
      this.clock.after(CLOSE_GRACE_MS, () => this.#connection.destroy())
    }
    this.#options.onClose?.(error)
  }

  #receive(chunk: Buffer): void {
    const wait = this.#options.turn?.()
    if (wait === undefined) this.#process(chunk)
    else {
      this.#connection.pause()
      void wait.then(() => this.#process(chunk))
    }
  }

  #process(chunk: Buffer): void {
    if (this.#closed) return
    let takenBytes = 0
    try {
      takenBytes = this.#parser.push(chunk, this.#options.turn && FRAMES_PER_BATCH)
    } catch (error) {
      this.#fail(error instanceof Error ? error : new Error(String(error)))
      return
    }
    if (takenBytes < chunk.length) this.#receive(chunk.subarray(takenBytes))
    else if (this.#connection.isPaused()) this.#connection.resume()
  }

  #fail(error: Error): void {
    if (this.#closed) return
    this.#send({ type: FRAME_TYPE.goAway, flags: 0, stream: 0, length: GO_AWAY_CODE.protocolError }, undefined)
    this.#uncork()
    this.#connection.end()
    this.destroy(error)
  }

  #step(input: YamuxInput): void {
    if (this.#closed) return
    for (const effect of applyYamuxInput(this.#state, input, this.clock.nowMs())) this.#apply(effect)
  }

  #apply(effect: YamuxEffect) {
    switch (effect.type) {
      case 'send':
        return this.#send(effect.header, effect.payload)
      case 'opened':
        this.#lastOpened = this.#newStream(effect.stream)
        return
      case 'openRefused':
        this.#lastOpened = effect.error
        return
      case 'accepted':
        return this.#accept(effect.stream)
      case 'acknowledged':
        return this.#openWaiters.shift()?.()
      case 'data':
        return this.#streams.get(effect.stream)?.receive(effect.bytes)
      case 'remoteEnd':
        return this.#streams.get(effect.stream)?.receiveEnd()
      case 'remoteReset':
        return this.#onReset(effect.stream, effect.refused)
      case 'written':
        return this.#onWritten(effect.stream)
      case 'finished':
        this.#streams.delete(effect.stream)
        return
      case 'pong':
        this.roundTripMs = effect.roundTripMs
        return
      case 'goAwayHeard':
        return this.#onGoAwayAcked?.()
      case 'remoteGoAway':
        for (const wake of this.#openWaiters.splice(0)) wake()
        return
      case 'fatal':
        return this.#fail(effect.error)
    }
  }

  #newStream(id: number): YamuxStream {
    const stream = new YamuxStream(id, this)
    this.#streams.set(id, stream)
    return stream
  }

  #accept(id: number): void {
    const stream = this.#newStream(id)
    if (this.#options.onStream) this.#options.onStream(stream)
    else stream.destroy()
  }

  #onReset(id: number, refused: boolean): void {
    const stream = this.#streams.get(id)
    this.#streams.delete(id)
    const error = netError(refused ? 'YAMUX_REFUSED' : 'YAMUX_RESET', { stream: id })
    this.#settleWrite(id, error)
    stream?.destroy(error)
  }

  /**
   * Called when a stream's whole write has fitted in the send window. The writer resumes once the connection has also
   * drained.
   */
  #onWritten(id: number): void {
    if (!this.#connection.writableNeedDrain) this.#settleWrite(id, null)
  }

  #settleWrite(id: number, error: Error | null): void {
    const done = this.#writeDone.get(id)
    this.#writeDone.delete(id)
    done?.(error)
  }

  #onDrain(): void {
    this.#queuedControlBytes = 0
    for (const id of [...this.#writeDone.keys()]) {
      const blocked = this.#state.streams.get(id)?.pending !== undefined
      if (!blocked && !this.#waitingWrites.some((write) => write.id === id)) this.#settleWrite(id, null)
    }
    while (!this.#connection.writableNeedDrain) {
      const next = this.#waitingWrites.shift()
      if (!next) break
      this.#step({ type: 'write', stream: next.id, bytes: next.bytes })
    }
  }

  #send(header: FrameHeader, payload: Buffer | undefined): void {
    const connection = this.#connection
    if (connection.destroyed || connection.writableEnded) return
    if (!this.#corked) {
      this.#corked = true
      connection.cork()
      queueMicrotask(() => this.#uncork())
    }
    const head = encodeFrameHeader(header)
    if (!payload) this.#countControlFrame(connection.write(head), head.length)
    else if (payload.length <= MAX_COPIED_PAYLOAD_BYTES) connection.write(Buffer.concat([head, payload]))
    else {
      connection.write(head)
      connection.write(payload)
    }
  }

  #countControlFrame(drained: boolean, bytes: number): void {
    this.#queuedControlBytes = drained ? 0 : this.#queuedControlBytes + bytes
    if (this.#queuedControlBytes > MAX_QUEUED_CONTROL_BYTES) {
      this.destroy(netError('YAMUX_FLOOD', { limitBytes: MAX_QUEUED_CONTROL_BYTES }))
    }
  }

  #uncork(): void {
    if (!this.#corked) return
    this.#corked = false
    this.#connection.uncork()
  }

  #ping(): void {
    const id = this.#state.nextPing
    this.#step({ type: 'keepAlive' })
    this.clock.after(KEEPALIVE_TIMEOUT_MS, () => {
      this.clock.after(STALL_GRACE_MS, () => {
        if (this.#state.ping?.id === id) this.#step({ type: 'keepAlive' })
      })
    })
  }

  writeStream(id: number, bytes: Buffer, done: (error?: Error | null) => void) {
    if (this.#closed) return done(netError('YAMUX_SHUTDOWN', { reason: 'closed' }))
    this.#writeDone.set(id, done)
    if (this.#connection.writableNeedDrain) this.#waitingWrites.push({ id, bytes })
    else this.#step({ type: 'write', stream: id, bytes })
  }

  consumedStream(id: number, bytes: number): void {
    this.#step({ type: 'consumed', stream: id, bytes })
  }

  unreadChanged(byBytes: number): void {
    this.#unreadBytes += byBytes
    this.#options.memory?.hold(this, this.#unreadBytes)
  }

  evict(error: HanseError): void {
    this.destroy(error)
  }

  endStream(id: number): void {
    this.#step({ type: 'end', stream: id })
  }

  resetStream(id: number): void {
    this.#streams.delete(id)
    if (this.#writeDone.has(id)) this.#settleWrite(id, netError('YAMUX_RESET', { stream: id }))
    this.#waitingWrites = this.#waitingWrites.filter((write) => write.id !== id)
    this.#step({ type: 'reset', stream: id })
  }
}
