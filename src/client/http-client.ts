/**
 * The HTTP API client: one request function that handles the API's query parameters, headers and errors.
 *
 * The CLI, the proxies, the Kubernetes controller and `hanse up` reach a server only through this client. An
 * `ApiResource` carries the schema of its response, and a response that does not match is rejected.
 */
import { V4MAPPED } from 'node:dns'
import http from 'node:http'
import { isIP, type LookupFunction } from 'node:net'
import { type Duplex, pipeline, Readable } from 'node:stream'
import {
  errorCodeOf,
  errorMessageOf,
  HanseError,
  isAclNotFound,
  tlsServerName,
  trustSystemCas,
  withoutBrackets,
} from '#base'
import { codecError, parseGoJson } from '#codec'
import { clientError } from './errors.ts'
import { OUTDATED_HEADER, OutdatedServers } from './outdated-servers.ts'
import type { ApiResource } from './resources.ts'
import type { TokenSource } from './token-source.ts'

/** Maximum response size. */
export const MAX_RESPONSE_BYTES = 256 * 1024 * 1024
const DEFAULT_TIMEOUT_MS = 60_000
/** The connect timeout is short because a deleted server pod never responds, and a retry may reach another pod. */
const CONNECT_TIMEOUT_MS = 5_000
/**
 * Added to a blocking query's timeout on top of its `wait` time, to allow for the server's jitter and the round trip.
 */
const WAIT_SLACK_MS = 60_000
const OUTDATED_HEADER_KEY = OUTDATED_HEADER.toLowerCase()
/** Matches JSON that may contain an integer wider than 53 bits. */
const WIDE_INTEGER = /[:[,]\s*-?\d{16}/

/** The client's TLS settings: the trusted CA and an optional client certificate, all in PEM. */
export interface ClientTls {
  readonly caPem?: string
  readonly certPem?: string
  readonly keyPem?: string
  readonly serverName?: string
  /** Whether to verify the server's certificate. */
  readonly verify?: boolean
}

/** The agent's address and the defaults for every request. */
export interface HttpClientOptions {
  /**
   * "host:port", "http://host:port", "https://host:port" or "unix:///path"; the default scheme is HTTP. A URL path is
   * used as a prefix for all requests, for an agent behind a reverse proxy.
   */
  readonly address: string
  /** Whether a Unix socket serves HTTPS, which its address cannot express. */
  readonly isTlsSocket?: boolean
  /** Resolves the address's host name, in place of DNS. */
  readonly lookup?: LookupFunction
  /** Opens a connection for plain HTTP, in place of TCP. The address then only names the server in errors. */
  readonly connect?: () => Promise<Duplex>
  readonly token?: string
  /** Supplies the token, in place of `token`. A request that fails because its token is gone is repeated with a new one. */
  readonly tokenSource?: TokenSource
  /** "user:password" for a reverse proxy in front of the agent. */
  readonly basicAuth?: string
  readonly tls?: ClientTls
  /** The default datacenter. */
  readonly datacenter?: string
  readonly stale?: boolean
  /**
   * The namespace and partition are sent with every request. If the server does not support them, the request fails
   * instead of silently ignoring them.
   */
  readonly namespace?: string
  readonly partition?: string
  /** Returns further default parameters for a path. */
  readonly queryFor?: (path: string) => QueryParams
  /**
   * The default abort signal. Aborting it cancels the requests that have no signal of their own, and prevents new
   * requests.
   */
  readonly signal?: AbortSignal
  /** Called with a note when a response may be incomplete because the target datacenter does not know the token. */
  readonly onNote?: (note: string) => void
}

/**
 * URL query parameters. `true` is sent as the bare name, `false` and undefined are omitted, and a list repeats the
 * name.
 */
export type QueryParams = Readonly<Record<string, string | number | boolean | readonly string[] | undefined>>

/** Per-request options. Without `timeoutMs`, a blocking query's wait time is added to the default timeout. */
export interface RequestOptions {
  readonly query?: QueryParams
  /** A Buffer, string or stream is sent as is; anything else is sent as JSON. */
  readonly body?: unknown
  readonly signal?: AbortSignal
  readonly timeoutMs?: number
  /** Overrides the client's token for this request. An empty string sends no token. */
  readonly token?: string
}

/** A fully read response, with any status. */
export interface ClientResponse {
  readonly status: number
  readonly headers: http.IncomingHttpHeaders
  readonly body: Buffer
  /** X-Consul-Index, or 0 if absent. */
  readonly index: number
}

interface ServerAddress {
  readonly secure: boolean
  readonly base: string
  /** Path prefix for all requests: empty, or starting with a slash. */
  readonly prefix: string
  readonly connect: { readonly host: string; readonly port: number } | { readonly socketPath: string }
}

/** Loads node:https lazily, because it adds about 50% to a command's load time. */
const https = () => process.getBuiltinModule('node:https')

/** Parses an agent's address into connection settings. @throws ADDRESS_INVALID */
function parseAddress({ address, isTlsSocket = false }: HttpClientOptions): ServerAddress {
  if (address.startsWith('unix://')) {
    return {
      secure: isTlsSocket,
      base: isTlsSocket ? 'https://unix' : 'http://unix',
      prefix: '',
      connect: { socketPath: address.slice('unix://'.length) },
    }
  }
  const text = address.includes('://') ? address : `http://${address}`
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (!url || !['http:', 'https:'].includes(url.protocol) || url.hostname === '') {
    throw clientError('ADDRESS_INVALID', { address })
  }
  const secure = url.protocol === 'https:'
  const port = url.port === '' ? (secure ? 443 : 80) : Number(url.port)
  const prefix = url.pathname.replace(/\/+$/, '')
  return {
    secure,
    base: `${url.origin}${prefix}`,
    prefix,
    connect: { host: withoutBrackets(url.hostname), port },
  }
}

function encodeQuery(query: QueryParams): string {
  const pairs: string[] = []
  for (const [key, value] of Object.entries(query)) {
    if (value === undefined || value === false) continue
    if (value === true) pairs.push(encodeURIComponent(key))
    else {
      for (const each of Array.isArray(value) ? value : [value]) {
        pairs.push(`${encodeURIComponent(key)}=${encodeURIComponent(String(each))}`)
      }
    }
  }
  return pairs.length === 0 ? '' : `?${pairs.join('&')}`
}

/** A client for one agent, which keeps its connections open until `close()`. */
export class HttpClient {
  readonly address: string
  readonly #options: HttpClientOptions
  readonly #endpoint: ServerAddress
  readonly #agent: http.Agent
  readonly #outdated = new OutdatedServers()

  /** Creates a client without connecting yet. @throws ADDRESS_INVALID */
  constructor(options: HttpClientOptions) {
    this.#options = options
    this.#endpoint = parseAddress(options)
    this.address = this.#endpoint.base
    const { tls } = options
    const { connect } = this.#endpoint
    const isLocalhost = 'host' in connect && connect.host === 'localhost'
    // Any hint replaces Node's default, ADDRCONFIG, which hides 127.0.0.1 on a host that otherwise has only IPv6.
    const keepAlive = {
      keepAlive: true,
      maxSockets: 64,
      ...(isLocalhost && { hints: V4MAPPED }),
    }
    if (this.#endpoint.secure && !tls?.caPem && tls?.verify !== false) trustSystemCas()
    this.#agent = this.#endpoint.secure
      ? new (https().Agent)({
          ...keepAlive,
          rejectUnauthorized: tls?.verify ?? true,
          ...(tls?.caPem ? { ca: tls.caPem } : {}),
          ...(tls?.certPem ? { cert: tls.certPem } : {}),
          ...(tls?.keyPem ? { key: tls.keyPem } : {}),
          ...tlsServerName(tls?.serverName),
        })
      : new http.Agent(keepAlive)
    const { connect: open } = options
    if (open) {
      this.#agent.createConnection = (_, done) => {
        open().then(
          (connection) => done?.(null, connection),
          (error: Error) => done?.(error, undefined as never),
        )
        return undefined
      }
    }
  }

  close(): void {
    this.#agent.destroy()
  }

  /** Closes the connections to a lost server, so that their requests fail without waiting for a timeout. */
  closeConnectionsTo(ip: string): void {
    const { sockets, freeSockets } = this.#agent
    for (const socket of [...Object.values(sockets), ...Object.values(freeSockets)].flat()) {
      if (socket?.remoteAddress === ip) socket.destroy()
    }
  }

  /**
   * Makes one request and returns the response, whatever its status.
   *
   * @param path - starts with "/v1/"; the caller percent-encodes its segments (`encodePathSegment()`)
   * @throws API_UNREACHABLE, API_TIMEOUT, API_TOO_LARGE; the signal's reason if it is aborted
   */
  request(method: string, path: string, options: RequestOptions = {}): Promise<ClientResponse> {
    const send = (given: RequestOptions) => this.#request(method, path, given, method === 'GET')
    return this.#withToken(options, send, ({ status, body }) => status === 403 && isAclNotFound(body.toString('utf8')))
  }

  #withToken<T>(
    options: RequestOptions,
    send: (options: RequestOptions) => Promise<T>,
    isTokenGone: (response: T) => boolean,
  ): Promise<T> {
    const { tokenSource } = this.#options
    if (tokenSource === undefined || options.token !== undefined) return send(options)
    return tokenSource.get().then(async (token) => {
      const response = await send({ ...options, token })
      if (!isTokenGone(response)) return response
      tokenSource.discard(token)
      // A stream cannot be sent twice.
      if (options.body instanceof Readable) return response
      const renewed = await tokenSource.get()
      return renewed === token ? response : send({ ...options, token: renewed })
    })
  }

  /** @param mayRepeat - whether to ask again if the server turns out to be outdated */
  #request(method: string, path: string, options: RequestOptions, mayRepeat: boolean): Promise<ClientResponse> {
    const { index, hash, wait } = options.query ?? {}
    const waitsMs = (index ?? hash) === undefined ? 0 : WAIT_SLACK_MS + waitMs(wait)
    const timeoutMs = options.timeoutMs ?? DEFAULT_TIMEOUT_MS + waitsMs
    const signal = options.signal ?? this.#options.signal
    if (signal?.aborted) return Promise.reject(signal.reason)
    const { promise, resolve, reject } = Promise.withResolvers<ClientResponse>()
    const request = this.#open(method, path, options)
    const url = this.#urlOf(path)
    const timer = setTimeout(() => fail(clientError('API_TIMEOUT', { method, url, timeoutMs })), timeoutMs)
    const onAbort = () => fail(signal?.reason)
    const fail = (error: unknown) => {
      settle()
      request.destroy()
      reject(error)
    }
    const settle = () => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', onAbort)
    }
    signal?.addEventListener('abort', onAbort, { once: true })
    request.on('error', (error) => fail(this.#unreachable(method, url, error)))
    request.on('response', (response) => {
      const isRepeated = this.#noteOutdated(response) && mayRepeat
      const note = response.headers['x-hanse-local-token']
      if (typeof note === 'string') this.#options.onNote?.(note)
      const chunks: Buffer[] = []
      let length = 0
      response.on('data', (chunk: Buffer) => {
        length += chunk.length
        if (length > MAX_RESPONSE_BYTES)
          fail(clientError('API_TOO_LARGE', { method, url, limitBytes: MAX_RESPONSE_BYTES }))
        else chunks.push(chunk)
      })
      response.on('error', (error) => fail(this.#unreachable(method, url, error)))
      response.on('end', () => {
        settle()
        if (isRepeated) return resolve(this.#request(method, path, options, false))
        resolve({
          status: response.statusCode ?? 0,
          headers: response.headers,
          body: Buffer.concat(chunks),
          index: indexOf(response),
        })
      })
    })
    send(request, options.body)
    return promise
  }

  #unreachable(method: string, url: string, error: Error): HanseError {
    if (error instanceof HanseError) return error
    const isTunnel = this.#options.connect !== undefined
    return clientError(
      'API_UNREACHABLE',
      { method, url, reason: reasonOf(error), ...(isTunnel && { isTunnel }) },
      error,
    )
  }

  /** @returns whether the response is from an outdated server, and the next connection may reach another */
  #noteOutdated({ headers, socket }: http.IncomingMessage): boolean {
    const { connect } = this.#endpoint
    if (headers[OUTDATED_HEADER_KEY] === undefined || !('host' in connect) || isIP(connect.host) !== 0) return false
    return this.#outdated.add(socket.remoteAddress ?? '', this.#agent)
  }

  /** Makes a request that must succeed. @throws API_STATUS for any status but 200; errors from request() */
  async expect(method: string, path: string, options: RequestOptions = {}): Promise<ClientResponse> {
    return this.#successful(await this.request(method, path, options), method, path)
  }

  #successful(response: ClientResponse, method: string, path: string): ClientResponse {
    if (response.status === 200) return response
    const body = response.body.toString('utf8').trim()
    throw clientError('API_STATUS', { statusCode: response.status, body, method, path })
  }

  /** Makes a GET request that may return 404. @throws API_STATUS for any other error status; errors from request() */
  async getAllowingNotFound(path: string, options: RequestOptions = {}): Promise<ClientResponse> {
    const response = await this.request('GET', path, options)
    return response.status === 404 ? response : this.#successful(response, 'GET', path)
  }

  /** Returns the JSON of a successful response. @throws API_NOT_JSON; errors from expect() */
  async json(method: string, path: string, options: RequestOptions = {}): Promise<unknown> {
    return this.#parse(method, path, await this.expect(method, path, options))
  }

  /** Gets and decodes a resource. @throws API_ANSWER_SHAPE; errors from json() */
  get<T>(resource: ApiResource<T>, options: RequestOptions = {}): Promise<T> {
    return this.send('GET', resource, options)
  }

  /** Makes a request with any method and decodes the response. @throws like get() */
  async send<T>(method: string, resource: ApiResource<T>, options: RequestOptions = {}): Promise<T> {
    return this.decode(resource, await this.expect(method, resource.path, options), method)
  }

  /** Gets and decodes a resource, or returns undefined if it does not exist. @throws like get() */
  async find<T>(resource: ApiResource<T>, options: RequestOptions = {}): Promise<T | undefined> {
    return this.decodeIfFound(resource, await this.getAllowingNotFound(resource.path, options))
  }

  /**
   * Decodes a response from getAllowingNotFound(), or returns undefined if the resource does not exist.
   *
   * @throws API_STATUS if the server does not know the path; API_NOT_JSON, API_ANSWER_SHAPE
   */
  decodeIfFound<T>(resource: ApiResource<T>, response: ClientResponse): T | undefined {
    if (response.status !== 404) return this.decode(resource, response)
    // Throw if the 404 has a body, which indicates an unknown API path. The 404 for a missing object has no body.
    if (response.body.length > 0) this.#successful(response, 'GET', resource.path)
    return undefined
  }

  /** Decodes a successful response. @throws API_NOT_JSON, API_ANSWER_SHAPE */
  decode<T>({ path, kind }: ApiResource<T>, response: ClientResponse, method = 'GET'): T {
    const json = this.#parse(method, path, response)
    try {
      return kind.fromJson(json, '', { unknownKeys: 'skip' })
    } catch (error) {
      throw clientError('API_ANSWER_SHAPE', { method, url: this.#urlOf(path), reason: schemaProblem(error) }, error)
    }
  }

  /**
   * Makes a request and returns the successful response's body as a stream.
   *
   * @throws API_STATUS, API_UNREACHABLE; reading stops when the signal is aborted
   */
  async open(
    method: string,
    path: string,
    options: RequestOptions = {},
  ): Promise<{ readonly index: number; readonly body: AsyncIterable<Buffer> }> {
    const opened = await this.#withToken(
      options,
      (given) => this.#openStream(method, path, given),
      (result) => 'text' in result && result.status === 403 && isAclNotFound(result.text),
    )
    if ('body' in opened) return opened
    throw clientError('API_STATUS', { statusCode: opened.status, body: opened.text, method, path })
  }

  async #openStream(
    method: string,
    path: string,
    options: RequestOptions,
  ): Promise<{ index: number; body: AsyncIterable<Buffer> } | { status: number; text: string }> {
    options.signal?.throwIfAborted()
    const request = this.#open(method, path, options)
    const url = this.#urlOf(path)
    const { promise, resolve, reject } = Promise.withResolvers<http.IncomingMessage>()
    request.on('response', resolve)
    request.on('error', (error) => reject(this.#unreachable(method, url, error)))
    const onAbort = () => request.destroy()
    options.signal?.addEventListener('abort', onAbort, { once: true })
    send(request, options.body)
    const settle = () => {
      options.signal?.removeEventListener('abort', onAbort)
      request.destroy()
    }
    try {
      const response = await promise
      if (response.statusCode === 200) return { index: indexOf(response), body: settling(response, settle) }
      const text = Buffer.concat(await response.toArray()).toString('utf8')
      settle()
      return { status: response.statusCode ?? 0, text: text.trim() }
    } catch (error) {
      settle()
      throw error
    }
  }

  /**
   * Streams the body of an endless response, such as `monitor`.
   *
   * @throws API_STATUS, API_UNREACHABLE; returns when the signal is aborted
   */
  async *stream(method: string, path: string, options: RequestOptions = {}): AsyncGenerator<Buffer> {
    try {
      yield* (await this.open(method, path, options)).body
    } catch (error) {
      if (!options.signal?.aborted) throw error
    }
  }

  #open(method: string, path: string, options: RequestOptions): http.ClientRequest {
    const { datacenter, stale, namespace, partition, basicAuth, lookup, queryFor } = this.#options
    const token = options.token ?? this.#options.token
    const defaults = { dc: datacenter, ns: namespace, partition, stale: stale && method === 'GET' ? true : undefined }
    const headers: Record<string, string> = { 'Accept-Encoding': 'identity' }
    if (token !== undefined && token !== '') headers['X-Consul-Token'] = token
    if (basicAuth !== undefined) headers['Authorization'] = `Basic ${Buffer.from(basicAuth).toString('base64')}`
    const body = encodeBody(options.body)
    if (body !== undefined) headers['Content-Length'] = String(Buffer.byteLength(body))
    const request = (this.#endpoint.secure ? https() : http).request({
      ...this.#endpoint.connect,
      ...(lookup ? { lookup } : this.#outdated.connectOptions),
      method,
      path: this.#endpoint.prefix + path + encodeQuery({ ...defaults, ...queryFor?.(path), ...options.query }),
      agent: this.#agent,
      headers,
    })
    request.on('socket', (socket) => {
      if (!socket.connecting) return
      const silent = new Error(`connection timed out after ${CONNECT_TIMEOUT_MS} ms`)
      const timer = setTimeout(() => request.destroy(silent), CONNECT_TIMEOUT_MS)
      for (const event of ['connect', 'close']) socket.once(event, () => clearTimeout(timer))
    })
    return request
  }

  #parse(method: string, path: string, response: ClientResponse): unknown {
    const text = response.body.toString('utf8')
    try {
      // Use the much faster JSON.parse() unless the text may contain integers wider than 53 bits, which it would round.
      return WIDE_INTEGER.test(text) ? parseGoJson(text, Number.POSITIVE_INFINITY) : JSON.parse(text)
    } catch (error) {
      throw clientError('API_NOT_JSON', { method, url: this.#urlOf(path) }, error)
    }
  }

  #urlOf(path: string): string {
    return `${this.#endpoint.base}${path}`
  }
}

/** Sends the body, with backpressure for a stream, and ends the request. */
function send(request: http.ClientRequest, body: unknown): void {
  // The callback ignores errors, because an error in either stream is also emitted on the request.
  if (body instanceof Readable) pipeline(body, request, () => {})
  else request.end(encodeBody(body))
}

async function* settling(response: http.IncomingMessage, settle: () => void): AsyncGenerator<Buffer> {
  try {
    for await (const chunk of response) yield chunk
  } finally {
    settle()
  }
}

function indexOf(response: http.IncomingMessage): number {
  return Number(response.headers['x-consul-index'] ?? 0)
}

function encodeBody(body: unknown): string | Buffer | undefined {
  if (body instanceof Readable) return undefined
  if (body === undefined || typeof body === 'string' || Buffer.isBuffer(body)) return body
  return JSON.stringify(body)
}

function waitMs(wait: QueryParams[string]): number {
  const match = typeof wait === 'string' ? /^(\d+)(ms|s|m)$/.exec(wait) : null
  const units: Record<string, number> = { ms: 1, s: 1_000, m: 60_000 }
  return match ? Number(match[1]) * (units[match[2] ?? ''] ?? 0) * 1.07 : 320_000
}

/**
 * Describes how a response differs from its schema. The codec's message is not reused, because it refers to a request
 * ("Request decode failed").
 */
function schemaProblem(error: unknown): string {
  if (!codecError.is(error, 'JSON_TYPE')) return errorMessageOf(error)
  const { path, got, wanted } = error.facts
  return `${path === '' ? 'the body' : path} is ${got}, not ${wanted}`
}

/** An error of the `connect` option already names its cause and remedy. */
function reasonOf(error: unknown): string {
  if (errorCodeOf(error) === 'ECONNREFUSED') return 'connection refused'
  return errorMessageOf(error) || (errorCodeOf(error) ?? 'connection failed')
}
