/**
 * A client may end its half of a connection with its question, as `nc` does. node:http ends the other half as soon as it hears of
 * that, so it hears of it only once an answer that is being written has gone out.
 */
import type { Socket } from 'node:net'

const ends = new WeakMap<Socket, HeldEnd>()

/** Keeps the end of the client from node:http until `work` is over, and what is made of it at once is written. */
export function holdEnd(socket: Socket, work: Promise<unknown>): void {
  const end = endOf(socket)
  const release = () => void setImmediate(() => end.release())
  end.hold()
  work.then(release, release)
}

export function endOf(socket: Socket): HeldEnd {
  const known = ends.get(socket)
  if (known !== undefined) return known
  const end = new HeldEnd(socket)
  ends.set(socket, end)
  return end
}

/** The end of a client, which node:http hears of once each `hold()` has had its `release()`. */
class HeldEnd {
  readonly #socket: Socket
  readonly #listeners: (() => void)[]
  #holds = 0

  constructor(socket: Socket) {
    this.#socket = socket
    this.#listeners = socket.readableEnded ? [] : (socket.listeners('end') as (() => void)[])
    socket.removeAllListeners('end').once('end', () => this.#pass())
    // One with TLS would end by itself.
    socket.allowHalfOpen = true
  }

  hold(): void {
    this.#holds++
  }

  release(): void {
    this.#holds--
    this.#pass()
  }

  #pass(): void {
    const socket = this.#socket
    // The parser of a connection that is closed may be reading another one by now.
    if (this.#holds > 0 || !socket.readableEnded || socket.destroyed) return
    for (const listener of this.#listeners.splice(0)) listener.call(socket)
  }
}
