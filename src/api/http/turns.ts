/**
 * Whose turn it is on a connection: one request at a time, so that answers come in the order of the questions. What a client sends
 * before its answer waits here, unread.
 *
 * While writes are under way, further ones wait until all connections are read from. One right after the other they cost a
 * tenth less: the kernel's code does not push theirs out of the processor's caches in between. A write that is alone does not wait.
 */
import type { Socket } from 'node:net'
import type { DirectExchange } from './direct.ts'
import { endOf } from './held-end.ts'

/** No more is taken from a connection that has sent so much before its answer. */
const MAX_HELD_BYTES = 64 * 1024

/** Requests whose answers are due, over all connections. */
export interface Due {
  requests: number
  /** Those that change something. */
  writes: number
}

/** Has writes go on one right after the other, once all connections are read from that have something. */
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
      // The process outlives what one connection throws, so the others must not be left waiting.
      for (const goOn of waiting.slice(begun)) this.add(goOn)
    }
  }
}

export interface TurnsOptions {
  readonly due: Due
  readonly gathering: Gathering
  /** Takes what comes while no answer is due. */
  readonly read: (chunk: Buffer) => void
  /** Whether these bytes begin a write, on a connection that has all its answers. */
  readonly beginsWrite: (chunk: Buffer) => boolean
}

export class Turns {
  readonly #socket: Socket
  readonly #due: Due
  readonly #read: (chunk: Buffer) => void
  #current: DirectExchange | undefined
  /** Whether what is held begins with a write that waits for those of other connections. */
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

  /** Gives a request its turn until it is answered. @param onFree - called then, unless more has come meanwhile */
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
      // Who brings the answer may be in the middle of something that the next request is not to see, or to repeat.
      process.nextTick(() => {
        if (this.#end() !== undefined) this.#readHeld()
      })
    }
  }

  /** @returns whose turn it was, unless the connection has closed */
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
    // With TLS or a Unix socket the client's end may come in the same turn.
    endOf(this.#socket).hold()
  }

  #readPutOff(): void {
    this.#isPutOff = false
    this.#count(true, -1)
    const end = endOf(this.#socket)
    // An answer that needs no store is written before the end, which has come, or may wait behind what was not taken.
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
    // Before it is read, because whoever reads it may pause again.
    if (this.#socket.isPaused()) this.#socket.resume()
    this.#read(held.length === 1 ? first : Buffer.concat(held))
  }

  #close(): void {
    this.#held = []
    this.#end()?.leave()
  }
}
