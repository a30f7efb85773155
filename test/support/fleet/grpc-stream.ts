/**
 * A gRPC stream over TLS, as Envoy opens them to the servers.
 */
import { type ClientHttp2Session, type ClientHttp2Stream, connect, type IncomingHttpHeaders } from 'node:http2'
import { connect as connectTls, type SecureContext } from 'node:tls'

const HEADER_BYTES = 5
/** The bootstrap's timeout, which includes the TLS handshake. */
const CONNECT_TIMEOUT_MS = 1_000
/** Envoy's default flow control windows. */
const STREAM_WINDOW_BYTES = 16 * 2 ** 20
const CONNECTION_WINDOW_BYTES = 24 * 2 ** 20

export interface GrpcTarget {
  /** The server's port on loopback. */
  readonly port: number
  readonly secureContext: SecureContext
  /** Each pod has its own address, because the server limits connections by client. */
  readonly localAddress: string
  readonly metadata: Readonly<Record<string, string>>
}

export interface GrpcListener {
  onConnect(): void
  onMessage(message: Buffer): void
  onClose(reason: string): void
}

function openSession(target: Omit<GrpcTarget, 'metadata'>): ClientHttp2Session {
  const socket = connectTls({ ...target, host: '127.0.0.1', ALPNProtocols: ['h2'] })
  const session = connect('https://localhost', {
    createConnection: () => socket,
    settings: { initialWindowSize: STREAM_WINDOW_BYTES },
  })
  const timer = setTimeout(() => session.connecting && socket.destroy(new Error('connect timeout')), CONNECT_TIMEOUT_MS)
  timer.unref()
  // The streams report the connection's errors.
  return session
    .on('error', () => undefined)
    .on('connect', () => session.destroyed || session.setLocalWindowSize(CONNECTION_WINDOW_BYTES))
}

export class GrpcStream {
  readonly #ownsSession: boolean
  readonly #session: ClientHttp2Session
  readonly #stream: ClientHttp2Stream
  readonly #listener: GrpcListener
  #chunks: Buffer[] = []
  #bufferedBytes = 0
  #neededBytes = HEADER_BYTES

  /** @param carrier - an open stream whose connection this one shares; by default it opens its own */
  constructor({ metadata, ...target }: GrpcTarget, path: string, listener: GrpcListener, carrier?: GrpcStream) {
    this.#listener = listener
    this.#ownsSession = carrier === undefined
    this.#session = carrier ? carrier.#session : openSession(target)
    let reason = ''
    const onHeaders = (headers: IncomingHttpHeaders) =>
      (reason ||= decodeURIComponent(String(headers['grpc-message'] ?? '')))
    this.#stream = this.#session
      .request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers', ...metadata })
      .on('response', onHeaders)
      .on('trailers', onHeaders)
      .on('error', ({ message }) => (reason ||= message))
      .on('data', (chunk: Buffer) => this.#read(chunk))
      .on('end', () => this.close())
      .on('close', () => {
        this.close()
        listener.onClose(reason || 'the connection closed')
      })
    if (carrier) queueMicrotask(listener.onConnect)
    else this.#session.once('connect', listener.onConnect)
  }

  /** Whether the connection can carry another stream. */
  get isOpen(): boolean {
    const { connecting, closed, destroyed } = this.#session
    return !(connecting || closed || destroyed)
  }

  /** Whether the connection is not open yet, or earlier messages are still waiting to be sent. */
  get isBacklogged(): boolean {
    return this.#session.connecting || this.#stream.writableLength > 0
  }

  /** Sends one message that consists of these parts. */
  send(parts: readonly Uint8Array[]): void {
    const frame = Buffer.concat([Buffer.alloc(HEADER_BYTES), ...parts])
    frame.writeUInt32BE(frame.length - HEADER_BYTES, 1)
    this.#stream.write(frame)
  }

  close(): void {
    if (this.#ownsSession) this.#session.destroy()
    else this.#stream.destroy()
  }

  #read(chunk: Buffer): void {
    this.#chunks.push(chunk)
    this.#bufferedBytes += chunk.length
    if (this.#bufferedBytes < this.#neededBytes) return
    let rest = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks)
    for (;;) {
      this.#neededBytes = HEADER_BYTES + (rest.length < HEADER_BYTES ? 0 : rest.readUInt32BE(1))
      if (rest.length < this.#neededBytes) break
      this.#listener.onMessage(rest.subarray(HEADER_BYTES, this.#neededBytes))
      rest = rest.subarray(this.#neededBytes)
    }
    this.#chunks = rest.length === 0 ? [] : [rest]
    this.#bufferedBytes = rest.length
  }
}
