/**
 * A minimal gRPC client for one connection. A call exposes its HTTP/2 stream, so that a relay can pipe bytes with flow
 * control and without assembling messages.
 *
 * Source: the gRPC specification "gRPC over HTTP2".
 */
import { once } from 'node:events'
import { type ClientHttp2Session, connect, constants, type IncomingHttpHeaders, sensitiveHeaders } from 'node:http2'
import type { Duplex } from 'node:stream'
import { type Clock, errorMessageOf } from '#base'
import { ByteAccumulator } from './chunks.ts'
import { readGrpcMessages } from './grpc-messages.ts'
import { GRPC_STATUS, GrpcError, type GrpcStatus } from './grpc-status.ts'

/** A busy server must not be taken for a hung one, because each of its streams would start again on another server. */
export const GRPC_CLIENT_PING = { intervalMs: 2_500, missed: 3 }
/** The flow-control windows, which bound the response bytes that a slow reader leaves in this process. */
const WINDOW_BYTES = { stream: 256 * 1024, connection: 1024 * 1024 }
/** HTTP/2 memory per connection, in MB, above which new calls are rejected. */
const SESSION_MEMORY_MB = 64

/** A call in progress. */
export interface GrpcClientCall {
  /** The length-prefixed messages of the request and of the response. */
  readonly stream: Duplex
  /** Resolves when the response has been read or the call is cut off: with undefined if its status is OK. */
  readonly ended: Promise<GrpcError | undefined>
  cancel(): void
}

/** Makes calls over an established connection, and closes the connection if the server stops responding to pings. */
export class GrpcClientConnection {
  readonly #session: ClientHttp2Session
  #failure = 'the connection was closed'

  private constructor(socket: Duplex, clock: Clock, pingMs: number) {
    const session = connect('http://server', {
      createConnection: () => socket,
      maxSessionMemory: SESSION_MEMORY_MB,
      settings: { initialWindowSize: WINDOW_BYTES.stream, enablePush: false },
    })
    this.#session = session
    session.on('error', (error) => {
      this.#failure = errorMessageOf(error)
    })
    let missed = 0
    let bytesRead = 0
    const timer = clock.every(pingMs, () => {
      if (session.destroyed) return timer.cancel()
      // The acknowledgement waits behind the responses, so any of their bytes counts.
      const before = bytesRead
      bytesRead = session.socket.bytesRead
      if (missed > 0 && bytesRead > before) missed = 1
      else if (missed++ === 0) session.ping((error) => (missed = error ? missed : 0))
      else if (missed > GRPC_CLIENT_PING.missed) {
        this.#failure = 'the server does not respond to pings'
        session.destroy()
      }
    })
    session.once('close', () => {
      timer.cancel()
      socket.destroy()
    })
    socket.once('end', () => session.destroy())
  }

  /** Resolves once the server has responded. Takes ownership of the socket. @throws GrpcError */
  static async over(
    socket: Duplex,
    clock: Clock,
    signal: AbortSignal,
    pingMs = GRPC_CLIENT_PING.intervalMs,
  ): Promise<GrpcClientConnection> {
    // HTTP/2 writes below the JavaScript stream, so an earlier write, such as a protocol byte, must finish first.
    await new Promise((resolve) => socket.write(Buffer.alloc(0), resolve))
    if (socket.destroyed) throw new GrpcError(GRPC_STATUS.unavailable, 'the connection was closed')
    const connection = new GrpcClientConnection(socket, clock, pingMs)
    const session = connection.#session
    const closed = new AbortController()
    session.once('close', () => closed.abort())
    try {
      await once(session, 'remoteSettings', { signal: AbortSignal.any([signal, closed.signal]) })
      session.setLocalWindowSize(WINDOW_BYTES.connection)
      return connection
    } catch (error) {
      connection.close()
      throw new GrpcError(GRPC_STATUS.unavailable, signal.aborted ? 'no response' : connection.#failure, error)
    }
  }

  /** Whether the connection accepts new calls. */
  get isOpen(): boolean {
    return !this.#session.closed && !this.#session.destroyed
  }

  /** Starts a call. The connection must be open. */
  call(path: string, metadata: Readonly<Record<string, string>>): GrpcClientCall {
    const stream = this.#session.request({
      ':method': 'POST',
      ':path': path,
      'content-type': 'application/grpc',
      te: 'trailers',
      ...metadata,
      // The calls of different clients share the connection, so header compression must not relate their tokens.
      [sensitiveHeaders]: Object.keys(metadata),
    })
    let trailers: IncomingHttpHeaders = {}
    const onHeaders = (headers: IncomingHttpHeaders) => {
      trailers = headers
    }
    stream
      .on('error', () => {})
      .on('response', onHeaders)
      .on('trailers', onHeaders)
    const ended = new Promise<GrpcError | undefined>((resolve) => {
      const settle = () => resolve(this.#errorOf(trailers))
      stream.once('end', settle).once('close', settle)
    })
    const cancel = () => {
      stream.close(constants.NGHTTP2_CANCEL)
      // A closed stream is released only after its buffered data has been read.
      stream.resume()
    }
    return { stream, ended, cancel }
  }

  close(): void {
    this.#session.destroy()
  }

  #errorOf({ 'grpc-status': status, 'grpc-message': text = '' }: IncomingHttpHeaders): GrpcError | undefined {
    if (status === undefined)
      return new GrpcError(GRPC_STATUS.unavailable, this.isOpen ? 'the call was reset' : this.#failure)
    if (status === '0') return undefined
    const known: GrpcStatus | undefined = Object.values(GRPC_STATUS).find((each) => String(each) === status)
    return new GrpcError(known ?? GRPC_STATUS.internal, percentDecoded(String(text)))
  }
}

/** Yields a call's responses. @throws GrpcError unless the call ends with status OK */
export async function* readGrpcResponses(call: GrpcClientCall, maxBytes: number): AsyncGenerator<Buffer> {
  try {
    yield* readGrpcMessages(call.stream, new ByteAccumulator(), maxBytes, () => {})
  } finally {
    call.cancel()
  }
  const error = await call.ended
  if (error) throw error
}

function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}
