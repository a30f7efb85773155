/**
 * Relays bytes between two sockets with backpressure, and estimates whether a request is in progress, for graceful
 * draining.
 *
 * An L4 proxy cannot see request boundaries, only which side sent last. After a response and a period of silence, a
 * connection is most likely idle and can be closed safely.
 */
import type { Socket } from 'node:net'
import { type Clock, sleep } from '#base'

/** How long a connection must be silent after a response to count as idle. */
export const IDLE_THRESHOLD_MS = 1_000
const DRAIN_POLL_MS = 50
/** Chunks of at least this size are freed immediately after the write instead of by the garbage collector. */
const LARGE_BYTES = 8 * 1024

/** A connection that its proxy closes gracefully on shutdown. */
export interface Drainable {
  /** Whether no request is in progress. */
  readonly quiet: boolean
  /** Closes the connection after flushing pending writes. */
  end(): void
}

/** Awaits a connection setup step. For draining, the step counts as a request in progress until it settles. */
export async function delayDrainWhileConnecting<T>(drainables: Set<Drainable>, connecting: Promise<T>): Promise<T> {
  const call: Drainable = { quiet: false, end: () => {} }
  drainables.add(call)
  try {
    return await connecting
  } finally {
    drainables.delete(call)
  }
}

/** Relays bytes between two open sockets. */
export class ConnectionRelay implements Drainable {
  /** Resolves when both connections are closed. */
  readonly closed: Promise<void>
  readonly #client: Socket
  readonly #upstream: Socket
  readonly #clock: Clock
  #lastDataMs: number
  #awaitsResponse: boolean

  /**
   * Relays until both sides have closed or one fails. Supports half-close: after one side has finished sending, the
   * other may continue.
   *
   * @param client - must be open, as must `upstream`, since a closed socket emits no more events. Other data listeners
   *   must not retain the chunks.
   * @param first - client bytes that were already read
   */
  constructor(client: Socket, upstream: Socket, clock: Clock, first?: Buffer) {
    this.#client = client
    this.#upstream = upstream
    this.#clock = clock
    this.#lastDataMs = clock.nowMs()
    this.#awaitsResponse = first !== undefined
    this.closed = new Promise((resolve) => {
      let open = 2
      const onClose = (other: Socket) => () => {
        // After a clean shutdown in both directions, the other socket closes by itself. In any other case the other
        // socket must be destroyed.
        if (!other.readableEnded || !other.writableEnded) other.destroy()
        if (--open === 0) resolve()
      }
      client.on('close', onClose(upstream))
      upstream.on('close', onClose(client))
    })
    if (first) upstream.write(first)
    this.#copy(client, upstream, true)
    this.#copy(upstream, client, false)
  }

  get sockets(): readonly Socket[] {
    return [this.#client, this.#upstream]
  }

  get quiet(): boolean {
    return !this.#awaitsResponse && this.#clock.nowMs() - this.#lastDataMs >= IDLE_THRESHOLD_MS
  }

  end(): void {
    this.#client.destroySoon()
    this.#upstream.destroySoon()
  }

  /** Enables TCP keepalive on both sockets, starting after this much idle time. */
  keepAlive(delayMs: number): void {
    this.#client.setKeepAlive(true, delayMs)
    this.#upstream.setKeepAlive(true, delayMs)
  }

  /** Destroys both sockets immediately. */
  cut(): void {
    this.#client.destroy()
    this.#upstream.destroy()
  }

  /**
   * Forwards one side's data and then that side's FIN. Uses half as much CPU as `pipe()`, which must handle any kind of
   * stream.
   */
  #copy(from: Socket, to: Socket, isFromClient: boolean): void {
    from.on('data', (chunk: Buffer) => {
      this.#awaitsResponse = isFromClient
      this.#lastDataMs = this.#clock.nowMs()
      if (!to.writable) return
      const own = memoryOf(chunk)
      // Free large chunks explicitly. If left to the garbage collector, chunks pile up by tens of MB and trigger many
      // full collections per second.
      const hasRoom = own ? to.write(chunk, (error) => error || own.transfer(0)) : to.write(chunk)
      // Pause only if data is still buffered. Usually the kernel has already accepted the whole chunk.
      if (hasRoom || to.writableLength === 0) return
      from.pause()
      to.once('drain', () => from.resume())
    })
    const onEnd = () => {
      if (to.readableEnded && isWritten(from) && isWritten(to)) {
        // Destroying the socket also sends a FIN, and is cheaper than a graceful shutdown (one step instead of three).
        from.destroy()
        to.destroy()
      } else to.end()
    }
    // Check whether 'end' already fired while the other side was connecting. Even a paused socket emits that event, and
    // the event is not repeated.
    if (from.readableEnded) onEnd()
    else from.on('end', onEnd)
    from.resume()
  }
}

/**
 * Returns the ArrayBuffer behind a large chunk, so that the ArrayBuffer can be freed after the write. Returns undefined
 * if the chunk covers only part of its ArrayBuffer, because other chunks may share that memory, as TLS chunks do.
 */
function memoryOf(chunk: Buffer): ArrayBuffer | undefined {
  if (chunk.length < LARGE_BYTES) return undefined
  const { buffer } = chunk
  return buffer instanceof ArrayBuffer && buffer.byteLength === chunk.length ? buffer : undefined
}

/** Whether all writes have reached the kernel. False for TLS, which still has to send close_notify. */
function isWritten(socket: Socket): boolean {
  return socket.writableLength === 0 && !('encrypted' in socket)
}

/**
 * Closes each connection as soon as it is idle. Resolves when all are closed or the timeout expires.
 *
 * @param drainables - returns the connections that are currently open
 */
export async function drainConnections(
  drainables: () => readonly Drainable[],
  timeoutMs: number,
  clock: Clock,
): Promise<void> {
  const deadline = clock.nowMs() + timeoutMs
  for (let left = drainables(); left.length > 0 && clock.nowMs() < deadline; left = drainables()) {
    for (const each of left) if (each.quiet) each.end()
    await sleep(clock, DRAIN_POLL_MS)
  }
}
