/**
 * One end of a connection that a tunnel carries. It begins in frames of the control connection, which costs no round
 * trip, and then moves to a connection of its own, where it delays no other stream and needs no flow control.
 *
 * Source: docs/protocol/tunnel.md §3.
 */
import type { Socket } from 'node:net'
import { type Clock, SECOND_MS, type Timer } from '#base'
import type { ControlConnection } from './control.ts'
import { type Frame, MAX_PAYLOAD_BYTES } from './protocol.ts'

/** What each end may send before the stream has moved. The receiver must be able to buffer all of it. */
export const EARLY_BYTES = MAX_PAYLOAD_BYTES
/** A stream that is shorter and smaller than this, such as one small request, is not worth a TLS handshake. */
export const MOVE_AFTER = { ms: SECOND_MS, bytes: 12 * 1024 }
export const MOVE_TIMEOUT_MS = 20 * SECOND_MS

export interface StreamOptions {
  readonly id: string
  /** The open connection with this end's gateway. */
  readonly local: Socket
  readonly control: ControlConnection
  readonly clock: Clock
  /** Set at the member, which must then dial the stream's connection. */
  readonly onMoveDue?: (stream: TunnelStream) => void
  /** Called when the stream has moved, and with false if it has not after half of its time. */
  readonly onMove: (isDone: boolean) => void
  /** Called before `local` learns that the other end sends no more. It may destroy the stream. */
  readonly onPeerEnd?: () => void
  /** @param isLost - whether the stream's own connection has failed, which the other end may not have noticed */
  readonly onClose: (isLost: boolean) => void
}

export class TunnelStream {
  readonly #options: StreamOptions
  #deadline: Timer
  #moveTimer: Timer | undefined
  #own: Socket | undefined
  #sentBytes = 0
  #receivedBytes = 0
  #sendsOnOwn = false
  #receivesOnOwn = false
  #isClosed = false

  constructor(options: StreamOptions) {
    const { local, clock, onMoveDue } = options
    this.#options = options
    this.#deadline = clock.after(MOVE_TIMEOUT_MS / 2, () => {
      this.#deadline = clock.after(MOVE_TIMEOUT_MS / 2, () => this.destroy())
      if (!this.#receivesOnOwn) options.onMove(false)
    })
    this.#moveTimer = onMoveDue && clock.after(MOVE_AFTER.ms, () => this.#requestMove())
    local.on('close', () => this.#onLocalClose())
    if (local.readableEnded) this.#sendEnd()
    local.on('end', this.#sendEnd).on('data', this.#sendEarly).resume()
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** The stream's own connection, once it has one. */
  get sockets(): readonly Socket[] {
    return this.#own ? [this.#own] : []
  }

  /** Whether the stream still needs a control connection. */
  uses(control: ControlConnection): boolean {
    return !this.#receivesOnOwn && control === this.#options.control
  }

  receive({ type, payload }: Frame): void {
    const { local } = this.#options
    if (type === 'reset') this.destroy()
    else if (this.#receivesOnOwn) return
    else if (type === 'end') {
      this.#options.onPeerEnd?.()
      local.end()
    } else if (type === 'moved') this.#onPeerMoved()
    else if (type === 'data') {
      this.#receivedBytes += payload.length
      if (this.#receivedBytes > EARLY_BYTES || payload.length === 0) this.destroy()
      else if (local.writable) local.write(payload)
      if (this.#receivedBytes > MOVE_AFTER.bytes) this.#requestMove()
    }
  }

  /** Gives the stream its own connection. The hub sends on it at once, and the member once the hub does. */
  attach(own: Socket): void {
    if (this.#isClosed || this.#own) return void own.destroy()
    this.#own = own
    // Until the peer has moved, it may finish the stream on the control connection, and discard this one.
    own.on(
      'close',
      () => own === this.#own && (this.#receivesOnOwn || this.#options.local.destroyed) && this.#onOwnClose(own),
    )
    if (!this.#options.onMoveDue) this.#sendOn(own)
  }

  /** Discards a connection that the hub has not attached, so that the member can attach another. */
  detach(): void {
    const own = this.#own
    this.#own = undefined
    own?.destroy()
  }

  /** Lets a moved stream deliver what the other end has sent before it left. */
  linger(): void {
    if (this.#receivesOnOwn) this.#closeSoon()
    else this.destroy()
  }

  #closeSoon(): void {
    this.#deadline.cancel()
    this.#deadline = this.#options.clock.after(MOVE_TIMEOUT_MS, () => this.destroy(true))
  }

  destroy(isLost = false): void {
    if (this.#isClosed) return
    if (!this.#receivesOnOwn) this.#options.control.send('reset', this.#options.id)
    this.#finish(isLost)
  }

  readonly #sendEnd = (): void => this.#options.control.send('end', this.#options.id)

  readonly #sendEarly = (chunk: Buffer): void => {
    const { id, control, local } = this.#options
    const bytes = control.isCongested ? 0 : Math.min(chunk.length, EARLY_BYTES - this.#sentBytes)
    if (bytes > 0) control.send('data', id, chunk.subarray(0, bytes))
    this.#sentBytes += bytes
    if (bytes < chunk.length) local.pause().unshift(chunk.subarray(bytes))
    if (bytes < chunk.length || this.#sentBytes > MOVE_AFTER.bytes) this.#requestMove()
  }

  #requestMove(): void {
    if (!this.#moveTimer || this.#isClosed) return
    this.#moveTimer.cancel()
    this.#moveTimer = undefined
    this.#options.onMoveDue?.(this)
  }

  #sendOn(own: Socket): void {
    const { id, control, local } = this.#options
    this.#sendsOnOwn = true
    control.send('moved', id)
    local.off('data', this.#sendEarly).off('end', this.#sendEnd).pipe(own)
  }

  #onPeerMoved(): void {
    const [own, { local }] = [this.#own, this.#options]
    if (!own || (own.destroyed && !isFinished(own))) return void this.destroy()
    this.#receivesOnOwn = true
    if (!local.destroyed || isFinished(local)) this.#deadline.cancel()
    if (!this.#sendsOnOwn) this.#sendOn(own)
    const { onMove, onPeerEnd } = this.#options
    onMove(true)
    if (own.readableEnded) onPeerEnd?.()
    else if (onPeerEnd) own.on('end', onPeerEnd)
    if (local.writable) own.pipe(local)
    else own.resume()
  }

  #onLocalClose(): void {
    const [own, isClean] = [this.#own, isFinished(this.#options.local)]
    if (own && this.#sendsOnOwn && !own.destroyed) {
      // What the gateway has sent must still arrive.
      if (isClean) own.resume()
      else {
        own.destroySoon()
        this.#closeSoon()
      }
    } else if (isClean) this.#finish(false)
    else this.destroy()
  }

  #onOwnClose(own: Socket): void {
    if (this.#options.local.destroyed) this.#finish(own.errored !== null)
    else if (!isFinished(own)) this.destroy(true)
  }

  #finish(isLost: boolean): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#deadline.cancel()
    this.#moveTimer?.cancel()
    this.#options.onPeerEnd?.()
    this.#options.local.destroy()
    this.#own?.destroy()
    this.#options.onClose(isLost)
  }
}

const isFinished = (socket: Socket): boolean => socket.readableEnded && socket.writableFinished
