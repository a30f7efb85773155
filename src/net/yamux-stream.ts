/**
 * One yamux stream as a Node Duplex.
 *
 * Received data is buffered here until it is read. The receive window bounds the buffer, because bytes are reported as
 * consumed only when the reader takes them. A write completes when both the send window and the socket have accepted
 * all of it.
 */
import { Duplex } from 'node:stream'
import type { Clock, Timer } from '#base'
import { appendChunk } from './chunks.ts'

/** A half-closed stream is reset if the peer does not close its side within this time. */
export const HALF_CLOSED_TIMEOUT_MS = 300_000

/** The session interface that a stream depends on. */
export interface YamuxStreamOwner {
  readonly clock: Clock
  writeStream(id: number, bytes: Buffer, done: (error?: Error | null) => void): void
  consumedStream(id: number, bytes: number): void
  /** Reports a change in the number of buffered, unread bytes to the session. */
  unreadChanged(byBytes: number): void
  endStream(id: number): void
  resetStream(id: number): void
}

/** A stream of a session. Destroying an unfinished stream sends a reset to the peer. */
export class YamuxStream extends Duplex {
  readonly id: number
  readonly #owner: YamuxStreamOwner
  readonly #waiting: Buffer[] = []
  #unreadBytes = 0
  #reportedBytes = 0
  #wanted = false
  #remoteEnded = false
  #halfClosed: Timer | undefined

  constructor(id: number, owner: YamuxStreamOwner) {
    super({ allowHalfOpen: true, readableHighWaterMark: 64 * 1024, writableHighWaterMark: 64 * 1024 })
    this.id = id
    this.#owner = owner
    // A reset must not crash the process if there is no error listener. Readers still get 'close'.
    this.on('error', () => {})
  }

  /** Whether the peer has half-closed the stream. */
  get remoteEnded(): boolean {
    return this.#remoteEnded
  }

  /** Called by the session with received data. */
  receive(bytes: Buffer): void {
    appendChunk(this.#waiting, bytes)
    this.#unreadBytes += bytes.length
    this.#deliver()
    this.#report()
  }

  #report(): void {
    const byBytes = this.#unreadBytes - this.#reportedBytes
    // Update the counter before notifying the session, because the session may destroy this stream during the call.
    this.#reportedBytes = this.#unreadBytes
    if (byBytes !== 0) this.#owner.unreadChanged(byBytes)
  }

  /** Called by the session when the peer half-closes the stream. */
  receiveEnd(): void {
    this.#remoteEnded = true
    this.#halfClosed?.cancel()
    this.#deliver()
  }

  #deliver(): void {
    while (this.#wanted) {
      const next = this.#waiting.shift()
      if (!next) break
      this.#unreadBytes -= next.length
      this.#wanted = this.push(next)
      this.#owner.consumedStream(this.id, next.length)
    }
    if (this.#remoteEnded && this.#waiting.length === 0 && !this.readableEnded && !this.destroyed) this.push(null)
  }

  override _read(): void {
    this.#wanted = true
    if (this.#waiting.length === 0) return
    this.#deliver()
    this.#report()
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    this.#owner.writeStream(this.id, chunk, done)
  }

  override _final(done: () => void): void {
    this.#owner.endStream(this.id)
    if (!this.#remoteEnded) {
      this.#halfClosed = this.#owner.clock.after(HALF_CLOSED_TIMEOUT_MS, () => this.destroy())
    }
    done()
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    this.#halfClosed?.cancel()
    this.#waiting.length = 0
    this.#unreadBytes = 0
    this.#report()
    this.#owner.resetStream(this.id)
    done(error)
  }
}
