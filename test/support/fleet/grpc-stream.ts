/**
 * A gRPC stream over TLS, as Envoy opens them to the servers.
 */

import { once } from 'node:events'
import { type ClientHttp2Session, type ClientHttp2Stream, connect, type IncomingHttpHeaders } from 'node:http2'
import { connect as connectTcp, type Socket } from 'node:net'
import { connect as connectTls, createSecureContext } from 'node:tls'
import { errorMessageOf } from '#base'
import { type EnvoyClock, REAL_TIME } from './envoy-clock.ts'

const LOOPBACK = '127.0.0.1'
const ignore = () => undefined
const HEADER_BYTES = 5
/** The timeout in the bootstrap of every release, which includes the TLS handshake. */
const CONNECT_TIMEOUT_MS = 1_000
/** The kernel repeats a dropped SYN after a second of real time. */
const SYN_REPEATED_MS = 990
/** Envoy's default flow control windows. */
const STREAM_WINDOW_BYTES = 16 * 2 ** 20
const CONNECTION_WINDOW_BYTES = 24 * 2 ** 20
/**
 * Envoy's defaults as a client. The server's certificate is not verified, which the server cannot notice: Node's checks
 * would make the one process of all Envoys slower than the server.
 */
const TLS = {
  secureContext: createSecureContext({ ca: [], maxVersion: 'TLSv1.2', ecdhCurve: 'X25519:P-256' }),
  rejectUnauthorized: false,
  ALPNProtocols: ['h2'],
}
/** Created once, because stack traces are much of the cost of a failed attempt. */
const TIMED_OUT = new Error('connect timeout')
const CLOSED = new Error('the connection closed')

export interface GrpcTarget {
  /** The server's port on loopback. */
  readonly port: number
  /** Each pod has its own address, because the server limits connections by client. */
  readonly localAddress: string
  readonly metadata: Readonly<Record<string, string>>
  /** Returns the client's current clock; by default real time. */
  readonly clock?: () => EnvoyClock
}

export interface GrpcListener {
  onConnect(): void
  onMessage(message: Buffer): void
  onClose(reason: string): void
}

/** TLS and HTTP/2 are set up only when needed, so that the attempts of thousands of waiting Envoys cost little. */
async function openSession(tcp: Socket, clock: EnvoyClock): Promise<ClientHttp2Session> {
  const failed = once(tcp, 'close').then(() => Promise.reject(CLOSED))
  const { promise: timedOut, reject } = Promise.withResolvers<never>()
  const cancel = clock.after(CONNECT_TIMEOUT_MS, () => reject(TIMED_OUT))
  const startMs = performance.now()
  try {
    await Promise.race([once(tcp, 'connect'), failed, timedOut])
    // On a slower clock, the second SYN arrives before the timeout, where a real Envoy's would not.
    if (performance.now() - startMs > SYN_REPEATED_MS) {
      tcp.destroy()
      await timedOut
    }
    // The streams report later errors.
    const tls = connectTls({ socket: tcp, ...TLS }).on('error', ignore)
    await Promise.race([once(tls, 'secureConnect'), failed, timedOut])
    const settings = { initialWindowSize: STREAM_WINDOW_BYTES }
    const session = connect('https://localhost', { createConnection: () => tls, settings }).on('error', ignore)
    session.setLocalWindowSize(CONNECTION_WINDOW_BYTES)
    return session
  } finally {
    cancel()
  }
}

export class GrpcStream {
  readonly #listener: GrpcListener
  /** Undefined if the connection is another stream's. */
  #socket: Socket | undefined
  #stream: ClientHttp2Stream | undefined
  #session: ClientHttp2Session | undefined
  #port: number | undefined
  #chunks: Buffer[] = []
  #bufferedBytes = 0
  #neededBytes = HEADER_BYTES

  /** @param carrier - an open stream whose connection this one shares; by default it opens its own */
  constructor(target: GrpcTarget, path: string, listener: GrpcListener, carrier?: GrpcStream) {
    this.#listener = listener
    void this.#run(target, path, carrier ? carrier.#session : undefined)
      .catch(errorMessageOf)
      .then((reason) => {
        this.close()
        listener.onClose(reason || 'the connection closed')
      })
  }

  /** Returns the server's message once the stream has closed. */
  async #run(target: GrpcTarget, path: string, shared: ClientHttp2Session | undefined): Promise<string> {
    const { metadata } = target
    this.#session = await (shared ?? this.#dial(target))
    let reason = ''
    const onHeaders = (headers: IncomingHttpHeaders) =>
      (reason ||= decodeURIComponent(String(headers['grpc-message'] ?? '')))
    this.#stream = this.#session
      .request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers', ...metadata })
      .on('response', onHeaders)
      .on('trailers', onHeaders)
      .on('data', (chunk: Buffer) => this.#read(chunk))
      .on('end', () => this.close())
    this.#listener.onConnect()
    await once(this.#stream, 'close').catch((error) => (reason ||= errorMessageOf(error)))
    return reason
  }

  #dial(target: GrpcTarget): Promise<ClientHttp2Session> {
    this.#port = target.port
    this.#socket = connectTcp({ host: LOOPBACK, port: this.#port, localAddress: target.localAddress, noDelay: true })
    return openSession(this.#socket, target.clock?.() ?? REAL_TIME)
  }

  /** The port of the server that this stream has dialed. */
  get port(): number | undefined {
    return this.#port
  }

  /** Whether the connection can carry another stream. */
  get isOpen(): boolean {
    return this.#session !== undefined && !this.#session.closed && !this.#session.destroyed
  }

  /** Whether the stream is not open yet, or earlier messages are still waiting to be sent. */
  get isBacklogged(): boolean {
    return this.#stream?.writableLength !== 0
  }

  /** Sends one message that consists of these parts. */
  send(parts: readonly Uint8Array[]): void {
    const stream = this.#stream
    const frame = Buffer.concat([Buffer.alloc(HEADER_BYTES), ...parts])
    frame.writeUInt32BE(frame.length - HEADER_BYTES, 1)
    // Envoy writes all requests of one event together.
    stream?.cork()
    process.nextTick(() => stream?.uncork())
    stream?.write(frame)
  }

  close(): void {
    const owned = this.#socket ? (this.#session ?? this.#socket) : this.#stream
    owned?.destroy()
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
