/**
 * The gossip thread's end of a tunneled WAN stream: a Duplex whose bytes are relayed by the main thread.
 */
import { Duplex } from 'node:stream'

/** Forwards a stream's writes to the main thread, which writes them to the real connection. */
export interface GatewayStreamSink {
  data(bytes: Uint8Array): void
  end(): void
  close(): void
}

export class GatewayStream extends Duplex {
  readonly #port: GatewayStreamSink

  constructor(port: GatewayStreamSink) {
    super()
    this.#port = port
    this.on('error', () => {})
  }

  receive(bytes: Uint8Array): void {
    if (!this.destroyed) this.push(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength))
  }

  receiveEnd(): void {
    if (!this.destroyed) this.push(null)
  }

  override _read(): void {}

  override _write(chunk: Buffer, _encoding: BufferEncoding, callback: (error?: Error | null) => void): void {
    this.#port.data(chunk)
    callback()
  }

  override _final(callback: (error?: Error | null) => void): void {
    this.#port.end()
    callback()
  }

  override _destroy(error: Error | null, callback: (error?: Error | null) => void): void {
    this.#port.close()
    callback(error)
  }
}
