/**
 * Per-connection request queue: one request runs at a time, so that responses are sent in request order. Pipelined
 * bytes wait here unparsed.
 *
 * While writes are in flight, further writes are batched until all connections have been polled. Running them back to
 * back is 10% cheaper, because kernel code does not evict their code from the CPU caches in between. A lone write is
 * not delayed.
 */
import type { Socket } from 'node:net'
import type { DirectExchange } from './direct.ts'
import { endOf } from './held-end.ts'

/** Backpressure threshold: reading pauses when a connection has queued this many bytes. */
const MAX_HELD_BYTES = 64 * 1024

/** Counts of in-flight requests, across all connections. */
export interface Due {
  requests: number
  /** The subset that are writes. */
  writes: number
}

/** Batches writes and runs them back to back once all readable connections have been polled. */
export class Gathering {
  #waiting: (() => void)[] = []

  add(goOn: () => void): void {
    if (this.#waiting.push(goOn) === 1) setImmediate(() => this.#goOn())
  }

  #goOn(): void {
    const waiting = this.#waiting
    this.#waiting = []
    let begun = 0
    try {
      while (begun < waiting.length) waiting[begun++]?.()
    } finally {
      // The process survives an exception from one connection, so the others must not be left waiting.
      for (const goOn of waiting.slice(begun)) this.add(goOn)
    }
  }
}

export interface TurnsOptions {
  readonly due: Due
  readonly gathering: Gathering
  /** Receives data while no request is in flight. */
  readonly read: (chunk: Buffer) => void
  /** Returns whether these bytes start a write on a connection with no request in flight. */
  readonly beginsWrite: (chunk: Buffer) => boolean
}

export class Turns {
  readonly #socket: Socket
  readonly #due: Due
  readonly #read: (chunk: Buffer) => void
  #current: DirectExchange | undefined
  /** Whether the queued data start with a write that is waiting for its batch. */
  #isPutOff = false
  #held: Buffer[] = []
  #heldBytes = 0

  constructor(socket: Socket, { due, gathering, read, beginsWrite }: TurnsOptions) {
    this.#socket = socket
    this.#due = due
    this.#read = read
    const goOn = () => this.#readPutOff()
    socket.on('data', (chunk: Buffer) => {
      if (this.#current !== undefined || this.#isPutOff) this.#hold(chunk)
      else if (due.writes > 0 && beginsWrite(chunk)) {
        this.#putOff(chunk)
        gathering.add(goOn)
      } else read(chunk)
    })
    socket.once('close', () => this.#close())
  }

  get isDue(): boolean {
    return this.#isPutOff || this.#current?.isDue === true
  }

  /** Makes a request the current one until it is served. @param onFree - called then, unless more data have arrived */
  take(exchange: DirectExchange, onFree: () => void): void {
    if (exchange.isAnswered) {
      onFree()
      return
    }
    this.#current = exchange
    this.#count(exchange.method !== 'GET', 1)
    exchange.onAnswered = () => {
      if (this.#held.length === 0) {
        this.#end()
        onFree()
        return
      }
      // The code that delivers the response may be in the middle of a change that the next request must not observe or
      // re-enter.
      process.nextTick(() => {
        if (this.#end() !== undefined) this.#readHeld()
      })
    }
  }

  /** @returns the finished request, unless the connection has closed */
  #end(): DirectExchange | undefined {
    const current = this.#current
    this.#current = undefined
    if (current !== undefined) this.#count(current.method !== 'GET', -1)
    return current
  }

  #count(isWrite: boolean, by: 1 | -1): void {
    this.#due.requests += by
    if (isWrite) this.#due.writes += by
  }

  #hold(chunk: Buffer): void {
    this.#held.push(chunk)
    this.#heldBytes += chunk.length
    if (this.#heldBytes >= MAX_HELD_BYTES) this.#socket.pause()
  }

  #putOff(chunk: Buffer): void {
    this.#isPutOff = true
    this.#count(true, 1)
    this.#hold(chunk)
    // With TLS or a Unix socket, the client's half-close may arrive in the same tick.
    endOf(this.#socket).hold()
  }

  #readPutOff(): void {
    this.#isPutOff = false
    this.#count(true, -1)
    const end = endOf(this.#socket)
    // Write a response that needs no store access before handling the half-close, which has arrived or may be queued
    // behind unread data.
    if (this.#socket.readableEnded || this.#socket.isPaused()) setImmediate(() => end.release())
    else end.release()
    this.#readHeld()
  }

  #readHeld(): void {
    const held = this.#held
    const [first] = held
    if (first === undefined) return
    this.#held = []
    this.#heldBytes = 0
    // Resume before reading, because the reader may pause the socket again.
    if (this.#socket.isPaused()) this.#socket.resume()
    this.#read(held.length === 1 ? first : Buffer.concat(held))
  }

  #close(): void {
    this.#held = []
    this.#end()?.leave()
  }
}
