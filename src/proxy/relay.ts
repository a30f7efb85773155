/**
 * Relays bytes between two connections, and tells whether a call seems to be in progress on them.
 *
 * A proxy that relays bytes cannot tell where a call ends. It sees who sent last: after an answer and some silence, a
 * connection most likely waits for the next call, and closing it then breaks nothing.
 */
import type { Socket } from 'node:net'
import { type Clock, sleep } from '#base'

/** Silence after an answer that counts as the end of a call. */
export const QUIET_MS = 1_000
const LOOK_AGAIN_MS = 50
/** From this length on it pays to give the memory of a chunk back at once. */
const LARGE_BYTES = 8 * 1024

/** A connection that its proxy closes in good order when it stops. */
export interface Drainable {
  /** Whether no call is in progress. */
  readonly quiet: boolean
  /** Closes it, once what was written is delivered. */
  end(): void
}

/** Waits for a step towards passing a connection on. Until it is done, a call counts as in progress. */
export async function opening<T>(drainables: Set<Drainable>, way: Promise<T>): Promise<T> {
  const call: Drainable = { quiet: false, end: () => {} }
  drainables.add(call)
  try {
    return await way
  } finally {
    drainables.delete(call)
  }
}

export class Relay implements Drainable {
  /** Resolves when both connections are closed. */
  readonly closed: Promise<void>
  readonly #client: Socket
  readonly #upstream: Socket
  readonly #clock: Clock
  #spokeMs: number
  #asked: boolean

  /**
   * Relays until both sides have ended, or one breaks. When one side ends, the other one may still send.
   *
   * @param client - open, as is `upstream`: one that is closed already would never be heard of again. Who else listens to their
   *   data must not keep it.
   * @param first - bytes of the client that were read already
   */
  constructor(client: Socket, upstream: Socket, clock: Clock, first?: Buffer) {
    this.#client = client
    this.#upstream = upstream
    this.#clock = clock
    this.#spokeMs = clock.nowMs()
    this.#asked = first !== undefined
    this.closed = new Promise((resolve) => {
      let open = 2
      const onClose = (other: Socket) => () => {
        // After an orderly end of both sides the other closes by itself; anything else must not leave it hanging.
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

  get quiet(): boolean {
    return !this.#asked && this.#clock.nowMs() - this.#spokeMs >= QUIET_MS
  }

  end(): void {
    this.#client.destroySoon()
    this.#upstream.destroySoon()
  }

  /** Has the system ask both ends whether they are still there, after so much silence. */
  keepAlive(delayMs: number): void {
    this.#client.setKeepAlive(true, delayMs)
    this.#upstream.setKeepAlive(true, delayMs)
  }

  /** Closes both sides, whatever is under way. */
  cut(): void {
    this.#client.destroy()
    this.#upstream.destroy()
  }

  /** Passes on what one side sends, and then its end. Half of what `pipe()` costs, which has to do with streams of any kind. */
  #copy(from: Socket, to: Socket, asked: boolean): void {
    from.on('data', (chunk: Buffer) => {
      this.#asked = asked
      this.#spokeMs = this.#clock.nowMs()
      if (!to.writable) return
      const own = memoryOf(chunk)
      // Left to the garbage collector it piles up by tens of MB, and has that go over the whole heap many times in a second.
      const hasRoom = own ? to.write(chunk, (error) => error || own.transfer(0)) : to.write(chunk)
      // Mostly the system has taken all of it by now.
      if (hasRoom || to.writableLength === 0) return
      from.pause()
      to.once('drain', () => from.resume())
    })
    const onEnd = () => {
      if (to.readableEnded && isWritten(from) && isWritten(to)) {
        // Closing tells the end as well, and takes one step instead of three.
        from.destroy()
        to.destroy()
      } else to.end()
    }
    // Even a paused socket tells its end, and only once: that may have been while the other side was connected.
    if (from.readableEnded) onEnd()
    else from.on('end', onEnd)
    from.resume()
  }
}

/**
 * The memory of a large chunk, to be given back once that is written. Undefined where the chunk is only a part of it: other chunks may
 * share that, as those of TLS do.
 */
function memoryOf(chunk: Buffer): ArrayBuffer | undefined {
  if (chunk.length < LARGE_BYTES) return undefined
  const { buffer } = chunk
  return buffer instanceof ArrayBuffer && buffer.byteLength === chunk.length ? buffer : undefined
}

/** Whether the system has all that was written. On TLS the end is a message of its own, which is still to be written. */
function isWritten(socket: Socket): boolean {
  return socket.writableLength === 0 && !('encrypted' in socket)
}

/**
 * Resolves when all connections are closed, or when the time is over. Each is closed as soon as it is quiet.
 *
 * @param drainables - returns those that are open now
 */
export async function drain(drainables: () => readonly Drainable[], timeoutMs: number, clock: Clock): Promise<void> {
  const deadline = clock.nowMs() + timeoutMs
  for (let left = drainables(); left.length > 0 && clock.nowMs() < deadline; left = drainables()) {
    for (const each of left) if (each.quiet) each.end()
    await sleep(clock, LOOK_AGAIN_MS)
  }
}
