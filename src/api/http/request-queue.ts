/**
 * Per-connection request queue: one request runs at a time, so that responses are sent in request order. Pipelined
 * bytes wait here unparsed.
 *
 * While write requests are in flight, new write requests wait until the event loop has polled all connections, and then
 * run as a batch. Running them back to back is 10% cheaper, because no kernel code runs in between to evict the write
 * path from the CPU caches. A lone write is not delayed.
 */
import type { Socket } from 'node:net'
import type { FastPathExchange } from './fast-path-exchange.ts'
import { getDeferredHalfClose } from './half-close.ts'

/** Backpressure threshold: reading pauses when a connection has queued this many bytes. */
const MAX_QUEUED_BYTES = 64 * 1024

/** Counts of in-flight requests, across all connections. */
export interface InFlightRequestCounts {
  requests: number
  /** How many of the in-flight requests are writes. */
  writes: number
}

/** Batches write requests and runs them back to back once all readable connections have been polled. */
export class WriteBatcher {
  #waiting: (() => void)[] = []

  add(resume: () => void): void {
    if (this.#waiting.push(resume) === 1) setImmediate(() => this.#flush())
  }

  #flush(): void {
    const waiting = this.#waiting
    this.#waiting = []
    let begun = 0
    try {
      while (begun < waiting.length) waiting[begun++]?.()
    } finally {
      // If one connection's write threw an exception, requeue the remaining writes. The process survives the exception,
      // so those connections would otherwise wait forever.
      for (const resume of waiting.slice(begun)) this.add(resume)
    }
  }
}

export interface RequestQueueOptions {
  readonly due: InFlightRequestCounts
  readonly gathering: WriteBatcher
  /** Receives data while no request is in flight. */
  readonly read: (chunk: Buffer) => void
  /** Returns whether `chunk` is the start of a write request, on a connection that has no request in flight. */
  readonly beginsWrite: (chunk: Buffer) => boolean
}

export class RequestQueue {
  readonly #socket: Socket
  readonly #inFlight: InFlightRequestCounts
  readonly #read: (chunk: Buffer) => void
  #current: FastPathExchange | undefined
  /** Whether the first queued request is a write that is waiting for `WriteBatcher` to run it. */
  #isDeferred = false
  #held: Buffer[] = []
  #heldBytes = 0

  constructor(socket: Socket, { due, gathering, read, beginsWrite }: RequestQueueOptions) {
    this.#socket = socket
    this.#inFlight = due
    this.#read = read
    const resume = () => this.#readDeferred()
    socket.on('data', (chunk: Buffer) => {
      if (this.#current !== undefined || this.#isDeferred) this.#hold(chunk)
      else if (due.writes > 0 && beginsWrite(chunk)) {
        this.#defer(chunk)
        gathering.add(resume)
      } else read(chunk)
    })
    socket.on('close', () => this.#close())
  }

  get isPending(): boolean {
    return this.#isDeferred || this.#current?.isPending === true
  }

  /**
   * Marks a request as the connection's current request until it is served.
   * @param onFree - called once the request has been served, unless more data have arrived
   */
  take(exchange: FastPathExchange, onFree: () => void): void {
    if (exchange.hasResponded) {
      onFree()
      return
    }
    this.#current = exchange
    this.#count(exchange.method !== 'GET', 1)
    exchange.onResponded = () => {
      if (this.#held.length === 0) {
        this.#end()
        onFree()
        return
      }
      // Start the next request on the next tick. The code that delivered this response may be in the middle of a change
      // that the next request must not observe or re-enter.
      process.nextTick(() => {
        if (this.#end() !== undefined) this.#readHeld()
      })
    }
  }

  /** Clears the current request and returns it. Returns undefined if the connection has already closed. */
  #end(): FastPathExchange | undefined {
    const current = this.#current
    this.#current = undefined
    if (current !== undefined) this.#count(current.method !== 'GET', -1)
    return current
  }

  #count(isWrite: boolean, by: 1 | -1): void {
    this.#inFlight.requests += by
    if (isWrite) this.#inFlight.writes += by
  }

  #hold(chunk: Buffer): void {
    this.#held.push(chunk)
    this.#heldBytes += chunk.length
    if (this.#heldBytes >= MAX_QUEUED_BYTES) this.#socket.pause()
  }

  #defer(chunk: Buffer): void {
    this.#isDeferred = true
    this.#count(true, 1)
    this.#hold(chunk)
    // Defer the client's half-close too. With TLS or a Unix socket, it may arrive in the same tick as the request.
    getDeferredHalfClose(this.#socket).hold()
  }

  #readDeferred(): void {
    this.#isDeferred = false
    this.#count(true, -1)
    const end = getDeferredHalfClose(this.#socket)
    // The client's half-close has arrived, or may be queued behind unread data. Handle it in the next event loop
    // iteration, so that a response that needs no store access is written first.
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
    // Resume the socket before calling `#read`, because `#read` may pause the socket again.
    if (this.#socket.isPaused()) this.#socket.resume()
    this.#read(held.length === 1 ? first : Buffer.concat(held))
  }

  #close(): void {
    this.#held = []
    this.#end()?.leave()
  }
}
