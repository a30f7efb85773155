/**
 * The client side of one RPC stream: one call at a time, each with its reply or error.
 *
 * rpc-pool.ts assigns streams to calls and reuses them.
 *
 * Source: docs/protocol/rpc.md §5.
 */
import type { Duplex } from 'node:stream'
import { netError } from './errors.ts'
import { decodeRpcHeader, encodeRequestHeader, MAX_RPC_BODY_BYTES, RpcMessageReader } from './rpc-framing.ts'

/** The stream's target, the maximum reply size, and a callback for when an idle stream closes. */
export interface RpcStreamClientOptions {
  /** The target's name for error messages, such as "s1.dc1". */
  readonly target: string
  readonly maxBodyBytes?: number
  /** Called if the stream closes while no call is using it. */
  readonly onClosed?: () => void
}

interface PendingCall {
  readonly method: string
  readonly seq: number
  settle(error: unknown, reply?: Buffer): void
}

/** Makes sequential calls on one stream. A call may start only after the previous one has finished. */
export class RpcStreamClient {
  readonly #stream: Duplex
  readonly #options: RpcStreamClientOptions
  readonly #reader: RpcMessageReader
  #waiting: PendingCall | undefined
  #usable = true

  constructor(stream: Duplex, options: RpcStreamClientOptions) {
    this.#stream = stream
    this.#options = options
    this.#reader = new RpcMessageReader(options.maxBodyBytes ?? MAX_RPC_BODY_BYTES)
    stream.on('data', (chunk: Buffer) => this.#receive(chunk))
    stream.on('end', () => this.#onClosed())
    stream.on('close', () => this.#onClosed())
    stream.on('error', (error: Error) => this.#onClosed(error))
  }

  /** Whether the stream can be reused: it is open and has not returned an error. */
  get usable(): boolean {
    return this.#usable
  }

  /** Closes the stream gracefully. The peer then closes its side. */
  close(): void {
    this.#usable = false
    if (!this.#stream.writableEnded) this.#stream.end()
    this.#stream.resume()
  }

  /**
   * Sends one call and waits for its reply. Aborting the signal resets the stream, which cancels the call on the
   * server.
   *
   * @returns the reply as raw msgpack
   * @throws RPC_REMOTE with the peer's message, RPC_CLOSED, YAMUX_REFUSED if the peer never saw the call,
   *   RPC_MALFORMED, RPC_TOO_LARGE, or the signal's abort reason
   */
  call(seq: number, method: string, body: Buffer, signal: AbortSignal): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      const onAbort = () => this.#fail(signal.reason)
      const settle = (error: unknown, reply?: Buffer) => {
        this.#waiting = undefined
        signal.removeEventListener('abort', onAbort)
        if (reply) resolve(reply)
        else reject(error)
      }
      this.#waiting = { method, seq, settle }
      if (signal.aborted) return onAbort()
      if (this.#stream.destroyed || !this.#usable) return this.#onClosed()
      signal.addEventListener('abort', onAbort, { once: true })
      const header = encodeRequestHeader({ seq, method })
      if (body.length <= 4096) {
        this.#stream.write(Buffer.concat([header, body]))
      } else {
        this.#stream.write(header)
        this.#stream.write(body)
      }
    })
  }

  #receive(chunk: Buffer) {
    const waiting = this.#waiting
    if (!waiting) return this.#fail(netError('RPC_MALFORMED', { reason: 'received data while no call was pending' }))
    try {
      this.#reader.push(chunk)
      const message = this.#reader.next()
      if (!message) return
      const header = decodeRpcHeader(message.header)
      if (header.error !== '') {
        this.close()
        waiting.settle(
          netError('RPC_REMOTE', { text: header.error, method: waiting.method, target: this.#options.target }),
        )
      } else if (Number(header.seq) !== waiting.seq || this.#reader.midMessage) {
        this.#fail(netError('RPC_MALFORMED', { reason: 'the reply does not match the call' }))
      } else {
        waiting.settle(undefined, message.body)
      }
    } catch (error) {
      this.#fail(error)
    }
  }

  /** Resets the stream and fails the pending call, if any, with `error`. */
  #fail(error: unknown): void {
    this.#usable = false
    this.#stream.destroy()
    this.#waiting?.settle(error)
  }

  #onClosed(cause?: Error): void {
    this.#usable = false
    const { target } = this.#options
    if (this.#waiting && netError.is(cause, 'YAMUX_REFUSED')) this.#waiting.settle(cause)
    else if (this.#waiting)
      this.#waiting.settle(netError('RPC_CLOSED', { method: this.#waiting.method, target }, cause))
    else this.#options.onClosed?.()
    if (!this.#stream.writableEnded) this.#stream.end()
  }
}
