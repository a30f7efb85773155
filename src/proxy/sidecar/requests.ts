/**
 * Connections on which each request is decided about before it is passed on.
 *
 * Requests are read whole and written anew, so whoever answers gets what was decided about, however a caller frames,
 * pipelines or continues them. HTTP/1.1 is here, HTTP/2 in requests-http2.ts.
 */
import {
  type ClientRequest,
  createServer,
  type IncomingMessage,
  request as requestHttp,
  type Server,
  type ServerResponse,
} from 'node:http'
import type { Socket } from 'node:net'
import type { Clock } from '#base'
import type { CallRequest } from '#mesh'
import type { Drainable } from '../relay.ts'
import { type Destination, DestinationAgent, MAX_PIPELINED } from './destination.ts'
import { askedHeaders, changedHeaders, pairsOf, withoutConnectionHeaders } from './headers.ts'

const MAX_HEADER_BYTES = 64 * 1024
/** Methods whose requests the runtime takes to have no body. */
const WITHOUT_BODY: ReadonlySet<string> = new Set(['GET', 'HEAD', 'DELETE', 'OPTIONS', 'TRACE', 'CONNECT'])

/** The answer of the proxy itself to a request that does not reach its destination. */
export interface Refusal {
  readonly status: number
  readonly text: string
  readonly headers?: Readonly<Record<string, string>>
}

/** The answer, worded as Envoy's. */
export const TIMED_OUT: Refusal = { status: 504, text: 'upstream request timeout' }

/** Who decides about requests, and where they go. */
export interface RequestsContext {
  readonly clock: Clock
  /** The response to a request that is rejected or redirected before `allows` is asked. */
  readonly rejects?: (request: CallRequest) => Refusal | undefined
  /** Asked before each request, and again about those under way when the rules have changed. */
  readonly allows: (request: CallRequest) => boolean
  /** The answer to requests that intentions deny. */
  readonly denial: Refusal
  readonly destination: (request: CallRequest) => Destination
  /** The answer to requests whose destination does not answer. */
  readonly failure: Refusal
  /** Told of what went wrong on the way to the destination. */
  readonly onError: (error: unknown) => void
}

/** A connection of a caller whose requests are looked at. */
export class RequestsConnection implements Drainable {
  readonly context: RequestsContext
  readonly #socket: Socket
  readonly #underWay = new Set<CallRequest>()
  /** Leaves kept connections to destinations that are not to be used any more. Set by who keeps them. */
  leaveGone: () => void = () => {}

  constructor(socket: Socket, context: RequestsContext) {
    this.#socket = socket
    this.context = context
  }

  /** The number of requests that wait for the end of their answer. */
  get underWay(): number {
    return this.#underWay.size
  }

  get quiet(): boolean {
    return this.underWay === 0
  }

  end(): void {
    this.#socket.destroySoon()
  }

  /** Whether all that is under way may go on. */
  get allowed(): boolean {
    return [...this.#underWay].every(this.context.allows)
  }

  /** A request begins. @returns what to call at its end; undefined when it is denied */
  begin(request: CallRequest): (() => void) | undefined {
    if (!this.context.allows(request)) return undefined
    this.#underWay.add(request)
    return () => this.#underWay.delete(request)
  }
}

interface Served {
  readonly connection: RequestsConnection
  /** Connections by destination: each caller has its own, because some applications know callers by them. */
  readonly agents: Map<string, DestinationAgent>
  unanswered: number
}

/** Serves HTTP/1.1 on connections that it is handed. */
export class Http1Requests {
  readonly #served = new WeakMap<object, Served>()
  readonly #server: Server

  constructor() {
    this.#server = createServer({
      maxHeaderSize: MAX_HEADER_BYTES,
      // How long a call may take is the application's business.
      requestTimeout: 0,
      keepAliveTimeout: 0,
      // Any other upgrade would carry requests past us.
      shouldUpgradeCallback: isWebSocket,
    })
    this.#server.maxRequestsPerSocket = 0
    this.#server.on('request', (request, response) => this.#orClose(request, () => this.#onRequest(request, response)))
    this.#server.on('upgrade', (request, socket: Socket, head) =>
      this.#orClose(request, () => this.#onUpgrade(request, socket, head)),
    )
  }

  /** Takes a connection, and reads requests from it until it is closed. */
  serve(socket: Socket, context: RequestsContext): RequestsConnection {
    const connection = new RequestsConnection(socket, context)
    const agents = new Map<string, DestinationAgent>()
    this.#served.set(socket, { connection, agents, unanswered: 0 })
    connection.leaveGone = () => {
      for (const agent of agents.values()) agent.leaveGone()
    }
    socket.once('close', () => {
      for (const agent of agents.values()) agent.destroy()
    })
    this.#server.emit('connection', socket)
    return connection
  }

  /** A request that can be read and may not be written ends its connection, and not the process with all others. */
  #orClose(request: IncomingMessage, pass: () => void): void {
    try {
      pass()
    } catch (error) {
      this.#served.get(request.socket)?.connection.context.onError(error)
      request.socket.destroy()
    }
  }

  #onRequest(request: IncomingMessage, response: ServerResponse): void {
    const served = this.#served.get(request.socket)
    if (!served || ++served.unanswered > MAX_PIPELINED) return void request.socket.destroy()
    response.once('close', () => served.unanswered--)
    // What follows a request for another protocol may be meant for that one.
    if (request.headers.upgrade !== undefined) response.shouldKeepAlive = false
    const { connection } = served
    const call = callOf(request)
    const rejection = connection.context.rejects?.(call)
    const over = rejection ? undefined : connection.begin(call)
    if (!over) {
      refuse(response, rejection ?? connection.context.denial)
      request.resume()
      return
    }
    response.once('close', over)
    const destination = connection.context.destination(call)
    limitTime(request, response, destination.timeoutMs, connection.context.clock)
    pass(request, response, { served, destination, retries: hasBody(request) ? 0 : destination.retries })
  }

  /** A web socket: bytes from the moment at which the application has agreed to it. */
  #onUpgrade(request: IncomingMessage, socket: Socket, head: Buffer): void {
    const served = this.#served.get(socket)
    const call = callOf(request)
    const isAdmitted = isWebSocket(request) && !served?.connection.context.rejects?.(call)
    const over = isAdmitted ? served?.connection.begin(call) : undefined
    if (!served || !over) {
      socket.write('HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Length: 0\r\n\r\n')
      socket.destroySoon()
      return
    }
    socket.once('close', over)
    const destination = served.connection.context.destination(call)
    const upgrade = ['Connection', 'Upgrade', 'Upgrade', 'websocket']
    const forwarded = forward(request, served, destination, upgrade)
    socket.once('close', () => forwarded.destroy())
    forwarded.on('upgrade', (answer, local, first) => {
      socket.write(`${headText(answer, destination)}Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n`)
      socket.write(first)
      local.write(head)
      local.on('error', () => socket.destroy())
      socket.on('close', () => local.destroy())
      local.on('close', () => socket.destroySoon())
      socket.pipe(local)
      local.pipe(socket)
    })
    forwarded.on('response', (answer) => {
      socket.write(`${headText(answer, destination)}Connection: close\r\n\r\n`)
      answer.pipe(socket, { end: false })
      answer.on('close', () => socket.destroySoon())
    })
    forwarded.on('error', () => socket.destroy())
    forwarded.end()
  }
}

/** Makes a request again at its destination, and hands the answer back. */
function pass(
  request: IncomingMessage,
  response: ServerResponse,
  way: { readonly served: Served; readonly destination: Destination; readonly retries: number },
): void {
  const { served, destination, retries } = way
  const { context } = served.connection
  const forwarded = forward(request, served, destination, framingOf(request))
  response.once('close', () => forwarded.destroy())
  const passAgain = (status: number | undefined): boolean => {
    const isAgain = retries > 0 && destination.isRetried(status)
    if (isAgain) pass(request, response, { ...way, retries: retries - 1 })
    return isAgain
  }
  forwarded.on('response', (answer) => {
    if (passAgain(answer.statusCode)) return void answer.resume()
    const own = withoutConnectionHeaders(answer.rawHeaders, mayHaveTrailers(request, answer))
    const headers = changedHeaders(own, destination.responseHeaders)
    try {
      response.writeHead(answer.statusCode ?? 502, answer.statusMessage, headers)
    } catch (error) {
      // A status or text that can be read and may not be written.
      context.onError(error)
      request.socket.destroy()
      return
    }
    answer.on('end', () => {
      if (answer.rawTrailers.length > 0) response.addTrailers(pairsOf(answer.rawTrailers))
    })
    answer.on('error', () => request.socket.destroy())
    answer.pipe(response)
  })
  forwarded.on('error', (error) => {
    if (response.destroyed || response.writableEnded) return
    if (!response.headersSent && passAgain(undefined)) return
    context.onError(error)
    // A connection that was kept and has just ended: the caller sees it end, as without us, and may try again.
    if (response.headersSent || forwarded.reusedSocket) request.socket.destroy()
    else refuse(response, context.failure)
  })
  if (hasBody(request)) request.pipe(forwarded)
  else {
    request.resume()
    forwarded.end()
  }
}

/** Answers in the place of a destination that has not done so in time, counted from the end of the request. */
function limitTime(request: IncomingMessage, response: ServerResponse, timeoutMs: number, clock: Clock): void {
  if (timeoutMs === 0) return
  request.once('end', () => {
    const timer = clock.after(timeoutMs, () => {
      if (response.headersSent) request.socket.destroy()
      else refuse(response, TIMED_OUT)
    })
    response.once('close', () => timer.cancel())
  })
}

function refuse(response: ServerResponse, { status, text, headers }: Refusal): void {
  response.writeHead(status, { 'content-type': 'text/plain', ...headers }).end(text)
}

function isWebSocket({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === 'websocket'
}

/** Writes a request anew to its destination; its body is the caller's to write. */
function forward(
  request: IncomingMessage,
  { agents }: Served,
  destination: Destination,
  more: readonly string[],
): ClientRequest {
  const { name, target, requestHeaders } = destination
  const agent = agents.get(name) ?? new DestinationAgent(destination)
  agents.set(name, agent)
  const headers = [...changedHeaders(withoutConnectionHeaders(request.rawHeaders), requestHeaders), ...more]
  return requestHttp({ agent, method: request.method ?? 'GET', path: target, headers, setHost: false })
}

function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0
}

/** Whether the answer to a request is written in chunks, behind which there is room for trailers. */
function mayHaveTrailers({ method, httpVersion }: IncomingMessage, { headers, statusCode }: IncomingMessage): boolean {
  const hasBody = method !== 'HEAD' && statusCode !== 204 && statusCode !== 304
  return hasBody && httpVersion !== '1.0' && headers['transfer-encoding'] !== undefined
}

/** The headers that say where the body ends, besides those that are passed on as they came. */
function framingOf({ headers, method = 'GET' }: IncomingMessage): string[] {
  if (headers['transfer-encoding'] !== undefined) return ['Transfer-Encoding', 'chunked']
  return headers['content-length'] !== undefined || WITHOUT_BODY.has(method) ? [] : ['Content-Length', '0']
}

function callOf({ method = '', url = '', rawHeaders }: IncomingMessage): CallRequest {
  return { method, target: url, headers: askedHeaders(rawHeaders) }
}

function headText(answer: IncomingMessage, { responseHeaders }: Destination): string {
  const headers = changedHeaders(withoutConnectionHeaders(answer.rawHeaders), responseHeaders)
  const lines = pairsOf(headers).map(([name, value]) => `${name}: ${value}\r\n`)
  return `HTTP/1.1 ${answer.statusCode} ${answer.statusMessage}\r\n${lines.join('')}`
}
