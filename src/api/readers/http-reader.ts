/**
 * HTTP in a reader: connections whose requests are answered here where the main thread has lent the answer, by it where not.
 *
 * Nothing of HTTP is read here. A request is known by its bytes; those of any other go to the main thread, whose limits and
 * timeouts hold for all connections. It tells when all that a connection has asked is answered: what comes next is a new request.
 */
import { connect, createServer, type Server, type Socket } from 'node:net'
import { createServer as createTlsServer, type Server as TlsServer } from 'node:tls'
import { type Clock, codeOf } from '#base'
import { PendingConnections } from '#net'
import { knownText } from '../http/known-requests.ts'
import { renewTls } from '../http/port-tls.ts'
import type { SharedAddress } from '../http/ports.ts'
import { KEEP_ALIVE_TIMEOUT_MS, RawAnswers } from '../http/raw-answer.ts'
import { MAX_AGE_MS, type Marks } from './marks.ts'
import { type Address, introduction, type LentAnswer, type ReaderOptions, type ToReader } from './messages.ts'

/** Answers kept here, and their bytes; the oldest goes first. */
const MAX_ANSWERS = 16_384
const MAX_ANSWER_BYTES = 64 * 1024 * 1024
/** After this time the main thread is asked anew, whose word on a token may have an end that nothing announces. */
const MAX_LENT_MS = 60_000
/** How soon the main thread is tried again when it has not taken those who came before, and for how many connections at most. */
const RETRY_MS = 100
const MAX_WAITING = 16_384
const HEAD_END = '\r\n\r\n'

interface KeptAnswer extends LentAnswer {
  readonly body: Buffer
  readonly untilMs: number
}

export class HttpReader {
  readonly #options: ReaderOptions
  readonly #clock: Clock
  readonly #marks: Marks
  readonly #raw: RawAnswers
  readonly #answers = new Map<string, KeptAnswer>()
  #bytes = 0
  readonly #connections = new Map<number, ClientConnection>()
  #lastConnection = 0
  /** Connections that have to try the main thread again. */
  #waiting = 0
  readonly #secure: TlsServer[] = []

  constructor(options: ReaderOptions, marks: Marks, clock: Clock) {
    this.#options = options
    this.#marks = marks
    this.#clock = clock
    this.#raw = new RawAnswers(clock)
  }

  server({ port, tls }: SharedAddress): Server {
    if (tls === undefined) {
      return createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.#accept(socket, port))
    }
    // The main thread hears of a connection once it is secure.
    const timeoutMs = this.#options.handshakeTimeoutMs
    const handshakes = new PendingConnections({ clock: this.#clock, timeoutMs, onRefused: () => {} })
    const options = { ...tls, ALPNProtocols: ['http/1.1'], noDelay: true, handshakeTimeout: timeoutMs }
    const server = createTlsServer(options, (socket) => {
      handshakes.known(socket)
      // A client may end its half before the answer has come from the main thread.
      socket.allowHalfOpen = true
      this.#accept(socket, port)
    })
    server.on('connection', (socket: Socket) => handshakes.add(socket))
    server.on('tlsClientError', () => {})
    this.#secure.push(server)
    return server
  }

  renewTls(addresses: readonly SharedAddress[]): void {
    const tls = addresses.find((address) => address.tls !== undefined)?.tls
    if (tls !== undefined) for (const server of this.#secure) renewTls(server, tls)
  }

  /** Resolves once all connections are closed, which the main thread has done at its end. */
  async finish(): Promise<void> {
    await Promise.all([...this.#connections.values()].map(({ closed }) => closed))
  }

  answered(message: ToReader & { readonly kind: 'answered' }): void {
    const connection = this.#connections.get(message.connection)
    const request = connection?.answered(message)
    if (request !== undefined && message.lent !== undefined) this.#keep(request, message.lent)
  }

  /** Writes the answer to a request where it is known. */
  answer(request: string, socket: Socket): boolean {
    const known = this.#answers.get(request)
    if (known === undefined) return false
    if (!this.#marks.holds(known.loan) || this.#clock.nowMs() > known.untilMs) {
      this.#drop(request, known)
      return false
    }
    const ageMs = this.#marks.ageMs(this.#clock)
    if (ageMs > MAX_AGE_MS) return false
    const [before, after] = known.head
    this.#raw.write(socket, after === undefined ? before : `${before}${Math.round(ageMs)}${after}`, known.body)
    this.#marks.used(known.loan)
    return true
  }

  #accept(socket: Socket, port: number): void {
    socket.on('error', () => {})
    const id = ++this.#lastConnection
    const server = { host: socket.localAddress ?? '', port }
    this.#passOn(socket, id, introduction(this.#options.id, id, server, clientOf(socket)))
  }

  #passOn(socket: Socket, id: number, introduction: string): void {
    const main = connect(this.#options.socket)
    const onRefused = (error: Error) => {
      if (codeOf(error) !== 'EAGAIN' || socket.destroyed || this.#waiting >= MAX_WAITING) {
        socket.destroy()
        return
      }
      this.#waiting++
      this.#clock.after(RETRY_MS, () => {
        this.#waiting--
        this.#passOn(socket, id, introduction)
      })
    }
    main.once('error', onRefused)
    main.once('connect', () => {
      // From now on what came from there before is given to the client first.
      main.off('error', onRefused).on('error', () => {})
      this.#join(socket, main, id, introduction)
    })
  }

  #join(socket: Socket, main: Socket, id: number, introduction: string): void {
    if (socket.destroyed) {
      main.destroy()
      return
    }
    const { unreadTimeoutMs } = this.#options
    this.#connections.set(id, new ClientConnection(this, socket, main, { introduction, unreadTimeoutMs }))
    socket.once('close', () => this.#connections.delete(id))
  }

  #keep(request: string, { loan, head, body }: LentAnswer): void {
    const before = this.#answers.get(request)
    if (before !== undefined) this.#drop(request, before)
    const answer = { loan, head, body: Buffer.from(body.buffer), untilMs: this.#clock.nowMs() + MAX_LENT_MS }
    this.#answers.set(request, answer)
    this.#bytes += request.length + body.length
    while (this.#answers.size > MAX_ANSWERS || this.#bytes > MAX_ANSWER_BYTES) {
      const [oldest] = this.#answers
      if (oldest === undefined) return
      this.#drop(...oldest)
    }
  }

  #drop(request: string, { body }: KeptAnswer): void {
    this.#answers.delete(request)
    this.#bytes -= request.length + body.length
  }
}

interface ConnectionOptions {
  /** What the main thread is told first. */
  readonly introduction: string
  /** How long the client may leave an answer unread. */
  readonly unreadTimeoutMs: number
}

/** A connection of a client, and the one to the main thread that takes what is not answered here. */
class ClientConnection {
  readonly #socket: Socket
  readonly #main: Socket
  readonly #unreadTimeoutMs: number
  /** Bytes passed on in each direction. */
  #sent = 0
  #received = 0
  /** What the main thread had read and written when all was answered. It has to see a first request: limits are asked then. */
  #settled: { readonly read: number; readonly written: number }
  /** All that was asked since, where that came at once. */
  #asked = ''

  constructor(reader: HttpReader, socket: Socket, main: Socket, { introduction, unreadTimeoutMs }: ConnectionOptions) {
    this.#socket = socket
    this.#main = main
    this.#unreadTimeoutMs = unreadTimeoutMs
    this.#pass(Buffer.from(introduction))
    this.#settled = { read: this.#sent, written: -1 }
    socket.on('data', (chunk) => {
      const request = this.#isAtStart ? knownText(chunk) : ''
      if (request !== '' && this.#isFree && reader.answer(request, socket)) {
        this.#setTimeout()
        return
      }
      this.#asked = request
      this.#pass(chunk)
      this.#setTimeout()
    })
    this.#main.on('data', (chunk) => {
      this.#received += chunk.length
      if (socket.write(chunk)) return
      this.#main.pause()
      this.#setTimeout()
    })
    socket.on('drain', () => {
      this.#main.resume()
      this.#setTimeout()
    })
    this.#main.on('drain', () => socket.resume())
    if (socket.readableEnded) this.#main.end()
    else socket.on('end', () => this.#main.end())
    socket.on('close', () => this.#main.destroy())
    // The main thread ends no connection in one direction alone.
    this.#main.on('close', () => {
      socket.setTimeout(unreadTimeoutMs)
      socket.destroySoon()
    })
    socket.on('timeout', () => socket.destroy())
  }

  get closed(): Promise<void> {
    return new Promise((resolve) => this.#socket.once('close', () => resolve()))
  }

  /** Whether the next bytes begin a request. */
  get #isAtStart(): boolean {
    return this.#sent === this.#settled.read
  }

  /** Whether all is answered that was asked, too, and the client reads it. */
  get #isFree(): boolean {
    return this.#isAtStart && this.#received === this.#settled.written && !this.#socket.writableNeedDrain
  }

  /** @returns the last request, where it came alone and no other has come since */
  answered({ read, written }: { readonly read: number; readonly written: number }): string | undefined {
    if (read !== this.#sent) return undefined
    this.#settled = { read, written }
    this.#setTimeout()
    const end = this.#asked.indexOf(HEAD_END)
    return end !== -1 && end + HEAD_END.length === this.#asked.length ? this.#asked : undefined
  }

  /** Gives the client time to read, or to ask something. How long an answer may take is for the main thread to say. */
  #setTimeout(): void {
    const idleMs = this.#isAtStart ? KEEP_ALIVE_TIMEOUT_MS : 0
    const timeoutMs = this.#socket.writableNeedDrain ? this.#unreadTimeoutMs : idleMs
    if (this.#socket.timeout !== timeoutMs) this.#socket.setTimeout(timeoutMs)
  }

  #pass(chunk: Buffer): void {
    this.#sent += chunk.length
    if (!this.#main.write(chunk)) this.#socket.pause()
  }
}

function clientOf({ remoteAddress = '', remotePort = 0 }: Socket): Address {
  return { host: remoteAddress, port: remotePort }
}
