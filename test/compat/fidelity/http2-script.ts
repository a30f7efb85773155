/**
 * Node's HTTP/2 client and server, with a server whose streams each exchange scripts.
 */
import { createHash, randomUUID } from 'node:crypto'
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  type ClientSessionRequestOptions,
  connect,
  createServer,
  type Http2Stream,
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2'
import type { Socket } from 'node:net'
import { type Exchange, inProcess, LOOPBACK, type Observation } from './exchange.ts'

/** The header that tells the application which exchange a stream belongs to. */
export const MARK = 'exchange'
/** The exchanges of HTTP/1.1 compare these, which do not depend on the version. */
const ADDED = /^(x-forwarded-(client-cert|proto|for)|x-envoy-external-address|date|exchange)$/
const LIMITS = { maxSendHeaderBlockLength: 1 << 20, maxHeaderListPairs: 2_000, maxSessionMemory: 200 }
const SETTINGS = { maxHeaderListSize: 1 << 20 }

/** The application's part of an exchange. It runs for each stream. */
export type Script = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders, raw: string[]) => unknown
const scripts = new Map<unknown, Script>()
const sockets = new WeakMap<object, Socket>()

/** Closes a stream's connection without a further frame, as the death of its server does. */
export const die: Script = ({ session }) => void sockets.get(session!)?.resetAndDestroy()

/** An exchange observes errors through the way in which a stream ends. */
const ignore = () => {}

function scriptedServer() {
  // Like Go's server, it has no limit on cancelled streams.
  const resets = { streamResetBurst: 1e6, streamResetRate: 1e6 }
  const server = createServer({ ...LIMITS, ...resets, settings: { ...SETTINGS, enableConnectProtocol: true } })
  // Node emits the session while it handles the connection.
  let accepted: Socket
  server.prependListener('connection', (socket: Socket) => (accepted = socket))
  server.on('session', (session) => sockets.set(session, accepted))
  return server.on(
    'stream',
    (stream: ServerHttp2Stream, headers: IncomingHttpHeaders, _: number, raw: string[] = []) => {
      stream.on('error', ignore)
      const script = scripts.get(headers[MARK] ?? headers[':path']?.split('/').at(-1))
      if (script) script(stream, headers, raw)
      else stream.destroy()
    },
  )
}

export const NODE_HTTP2 = inProcess('node-http2', 'http2', scriptedServer())
export const NODE_GRPC = inProcess('node-grpc', 'grpc', scriptedServer())

/** Like `once()`, but does not reject after an error. */
export const next = <T>(emitter: NodeJS.EventEmitter, ...events: readonly string[]) =>
  new Promise<T>((resolve) => {
    for (const event of events) emitter.once(event, resolve)
  })

const digest = (text: string) =>
  text.length > 300 ? `${text.length} bytes, ${createHash('sha256').update(text).digest('hex').slice(0, 16)}` : text

/** Lists header fields by name, without those that the mesh adds. */
export const fieldsOf = (headers: IncomingHttpHeaders): string =>
  Object.entries(headers)
    .filter(([name]) => !ADDED.test(name))
    .map(([name, value]) => `${name}: ${digest(String(value))}`)
    .sort()
    .join('\n')

/** Reads a stream until it closes. `reset` is the code of its RST_STREAM, and 0 also without one. */
export async function readAll(stream: Http2Stream): Promise<Observation> {
  const seen = { interim: '', headers: '', trailers: '' }
  let body = ''
  stream.on('headers', (headers) => (seen.interim += `${fieldsOf(headers)}\n`))
  stream.on('response', (headers) => (seen.headers = fieldsOf(headers)))
  stream.on('trailers', (headers) => (seen.trailers = fieldsOf(headers)))
  stream.on('data', (chunk: Buffer) => (body += chunk.toString('latin1')))
  await next(stream, 'close')
  return { ...seen, body: digest(body), reset: stream.rstCode }
}

/** Sends headers and no END_STREAM. Trailers follow the body, or nothing does, so that only a reset ends the stream. */
export function respond(stream: ServerHttp2Stream, headers: OutgoingHttpHeaders = {}, trailers?: OutgoingHttpHeaders) {
  stream.respond(headers, { waitForTrailers: true })
  stream.once('wantTrailers', () => trailers && stream.sendTrailers(trailers))
}

/** What the client's part of an exchange needs. */
export interface Caller {
  readonly port: number
  /** The value of {@link MARK}, or the path's last segment. */
  readonly id: string
  /** Returns the exchange's connection, which opens on first use. */
  session(): ClientHttp2Session
  /** Starts a request, by default a POST whose body is still open. */
  request(headers?: OutgoingHttpHeaders, options?: ClientSessionRequestOptions): ClientHttp2Stream
}

/** Returns the `run` of an exchange. The fields that the last script resolves with get the prefix `app`. */
export const scripted =
  (client: (caller: Caller) => Promise<Observation>, script: Script): Exchange['run'] =>
  async (port) => {
    const id = randomUUID()
    const served: unknown[] = []
    scripts.set(id, (...stream) => served.push(script(...stream)))
    let opened: ClientHttp2Session | undefined
    const session = () =>
      (opened ??= connect(`http://${LOOPBACK}:${port}`, { ...LIMITS, settings: SETTINGS }).on('error', ignore))
    const request: Caller['request'] = (headers, options) =>
      session()
        .request({ ':method': 'POST', ':authority': 'app', [MARK]: id, ...headers }, options)
        .on('error', ignore)
    try {
      const seen = await client({ port, id, session, request })
      const last = Object.entries((await served.at(-1)) ?? {}).map(([key, value]) => [`app ${key}`, value])
      return { 'app requests': served.length, ...Object.fromEntries(last), ...seen }
    } finally {
      scripts.delete(id)
      opened?.destroy()
    }
  }

/** The fields of a stream that has not reached the application. */
export const UNSERVED = {
  'app requests': 0,
  ...Object.fromEntries(['interim', 'headers', 'trailers', 'body', 'reset'].map((key) => [`app ${key}`, undefined])),
}

/** One request and its response. */
export interface Messages {
  readonly request?: OutgoingHttpHeaders
  readonly body?: string
  readonly requestTrailers?: OutgoingHttpHeaders
  readonly interim?: readonly OutgoingHttpHeaders[]
  readonly response?: OutgoingHttpHeaders
  /** Without it and without trailers, the response's HEADERS frame ends the stream. */
  readonly responseBody?: string
  readonly trailers?: OutgoingHttpHeaders
}

/** Returns the `run` of an exchange in which the application responds after the whole request. */
export const exchanging = ({
  request,
  body,
  requestTrailers,
  interim = [],
  response,
  responseBody,
  trailers,
}: Messages) =>
  scripted(
    (caller) => {
      const stream = caller.request(request, { endStream: body === undefined, waitForTrailers: !!requestTrailers })
      stream.once('wantTrailers', () => stream.sendTrailers(requestTrailers ?? {}))
      if (body !== undefined) stream.end(body, 'latin1')
      return readAll(stream)
    },
    async (stream, headers) => {
      for (const each of interim) stream.additionalHeaders(each)
      stream.once('end', () => {
        if (stream.closed) return
        if (trailers) respond(stream, response, trailers)
        else stream.respond(response, { endStream: responseBody === undefined })
        if (!stream.writableEnded) stream.end(responseBody ?? '', 'latin1')
      })
      return { ...(await readAll(stream)), headers: fieldsOf(headers) }
    },
  )
