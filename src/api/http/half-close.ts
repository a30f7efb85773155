/**
 * Support for clients that half-close the connection after sending their request, as `nc` does. node:http closes its
 * side as soon as it sees the FIN, so the 'end' event is deferred until the pending response has been written.
 */
import type { Socket } from 'node:net'

const halfCloses = new WeakMap<Socket, DeferredHalfClose>()

/**
 * Hides the client's half-close from node:http until one event loop iteration after `work` settles, so that the
 * response can be written first.
 */
export function deferHalfClose(socket: Socket, work: Promise<unknown>): void {
  const end = getDeferredHalfClose(socket)
  const release = () => void setImmediate(() => end.release())
  end.hold()
  work.then(release, release)
}

export function getDeferredHalfClose(socket: Socket): DeferredHalfClose {
  const known = halfCloses.get(socket)
  if (known !== undefined) return known
  const end = new DeferredHalfClose(socket)
  halfCloses.set(socket, end)
  return end
}

/** A client's half-close, which is passed to node:http once every `hold()` has been matched by a `release()`. */
class DeferredHalfClose {
  readonly #socket: Socket
  readonly #listeners: (() => void)[]
  #holds = 0

  constructor(socket: Socket) {
    this.#socket = socket
    this.#listeners = socket.readableEnded ? [] : (socket.listeners('end') as (() => void)[])
    socket.removeAllListeners('end').once('end', () => this.#pass())
    // Without this flag, a TLS socket closes automatically when the client half-closes.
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
    // Do not notify node:http after the socket is destroyed, because the socket's HTTP parser may already have been
    // reused for another connection.
    if (this.#holds > 0 || !socket.readableEnded || socket.destroyed) return
    for (const listener of this.#listeners.splice(0)) listener.call(socket)
  }
}
