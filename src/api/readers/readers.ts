/**
 * The worker thread pool (`performance.reader_threads`): starts the workers, accepts the connections that they forward,
 * and publishes cached responses to them.
 */
import { createServer, type Server, type Socket } from 'node:net'
import { type Clock, type Logger, messageOf, systemRandom, type Timer } from '#base'
import type { Contact } from '#endpoints'
import { limitedLogger } from '#net'
import type { DnsServer } from '../dns/server.ts'
import type { HttpServer, LendableAnswer } from '../http/server.ts'
import { Loans } from './loans.ts'
import { Marks } from './marks.ts'
import type { LentAnswer, MainSocket, ToReader } from './messages.ts'
import { listenPrivately, type PrivateSocket } from './private-socket.ts'
import { type AskedDatagram, Reader, type ReaderEvent } from './reader.ts'

/** How often the staleness is published to workers and their hit counts are collected. */
const TELL_EVERY_MS = 250
/** A larger response would evict too many others. */
const MAX_LENT_BODY_BYTES = 8 * 1024 * 1024
/** Delay before a dead worker is replaced. */
const REPLACE_MS = 1_000
/** How long clients have to read their last responses at shutdown. */
const FINISH_MS = 500
/** Backoff before workers are started again after a failure. */
const PAUSE_MS = 300_000
/** The client's socket and both ends of the socket between the threads. */
const FILES_PER_CONNECTION = 3
/**
 * Workers stop when their connections use this fraction of the open file limit. At the limit, libuv silently closes new
 * connections.
 */
const FILE_SHARE = 0.5
const SECRET_BYTES = 16
/** Errors of connect() which mean that the socket's file is gone or is not ours. */
const SOCKET_GONE: ReadonlySet<string> = new Set(['ENOENT', 'ENOTDIR', 'ENOTSOCK', 'ECONNREFUSED', 'EACCES'])
const AGE_HEADER = '\r\nX-Consul-Lastcontact: '

export interface ReadersOptions {
  readonly clock: Clock
  readonly log: Logger
  readonly http: HttpServer
  readonly dns: DnsServer
  /** Directory for the socket through which workers forward connections. */
  readonly directory: string
  /** `limits.https_handshake_timeout`. */
  readonly handshakeTimeoutMs: number
  /** The process's open file limit. */
  readonly fileLimit?: number
  /** Whether a leader is known. */
  readonly contact: () => Pick<Contact, 'knownLeader'>
  /**
   * Returns the current staleness. It must be 0 only if no other process changes the data, because otherwise the data
   * age while this thread is busy.
   */
  readonly staleMs: () => number
}

type OpenSocket = MainSocket & PrivateSocket & { readonly server: Server }

/** Starts and stops worker threads, and publishes the responses that they serve. */
export class Readers {
  readonly #options: ReadersOptions
  readonly #marks = new Marks()
  /** Exists only while there are threads, so that its shared memory is freed with them. */
  #loans: Loans | undefined
  #earlierUses = 0
  #socket: OpenSocket | undefined
  #listening: Promise<void> | undefined
  readonly #readers = new Map<number, Reader>()
  #lastReader = 0
  #connections = 0
  #telling: Timer | undefined
  /** Counts calls of `start()` and `stop()`, which supersede pending replacements. */
  #scalings = 0
  #pausedUntilMs = Number.NEGATIVE_INFINITY
  #isClosing = false

  constructor(options: ReadersOptions) {
    const { http, log, clock } = options
    this.#options = { ...options, log: limitedLogger(log, clock) }
    http.onTlsRenewed(() => this.#tell({ kind: 'tls', http: http.sharedPorts }))
  }

  /** The number of workers that accept connections. */
  get count(): number {
    return this.#active.length
  }

  /** The number of workers, including those that are draining. */
  get threads(): number {
    return this.#readers.size
  }

  /** Resident memory of the shared response bodies. */
  get sharedBytes(): number {
    return this.#loans?.bodies.touchedBytes ?? 0
  }

  /** The number of responses that workers have served. */
  get answers(): number {
    this.#loans?.countUses()
    return this.#earlierUses + (this.#loans?.uses ?? 0)
  }

  get #active(): Reader[] {
    return [...this.#readers.values()].filter(({ isDraining }) => !isDraining)
  }

  /** Starts `count` more workers. A failure is logged, and the other workers and the main thread keep serving. */
  async start(count: number): Promise<void> {
    this.#scalings++
    const before = this.count
    await this.#add(count)
    if (this.count > before) this.#options.http.spread((this.count - before) / (this.count + 1))
  }

  /**
   * Drains all workers without failing a request. Each connection closes after its next response, which carries
   * `Connection: close`, or at the idle timeout. A thread exits after its last connection closes.
   */
  stop(): void {
    this.#scalings++
    for (const reader of this.#active) {
      reader.drain()
      for (const socket of reader.connections) this.#options.http.closeAfterResponse(socket)
    }
  }

  /** Invalidates all shared responses, because the permissions of requests without a token have changed. */
  endLoans(): void {
    this.#loans?.endAll()
  }

  /**
   * Stops the workers from accepting connections and serving from their caches. Open connections continue until the
   * HTTP server closes them.
   */
  async close(): Promise<void> {
    this.#isClosing = true
    this.#telling?.cancel()
    this.#marks.setAge(Number.POSITIVE_INFINITY, this.#options.clock)
    await this.#tell({ kind: 'close' })
    await this.#listening
    this.#leave()
  }

  async #add(count: number): Promise<void> {
    if (this.#isClosing || this.#options.clock.nowMs() < this.#pausedUntilMs) return
    if (this.#socket === undefined) await this.#listen()
    const socket = this.#socket
    if (socket === undefined || this.#isClosing) return
    const loans = this.#loans ?? this.#beginLoans()
    const started = Array.from({ length: count }, () => this.#startReader(socket, loans))
    const active = this.#active
    for (const reader of active) reader.post({ kind: 'share', readers: active.length })
    await Promise.all(started)
  }

  #beginLoans(): Loans {
    const loans = new Loans(this.#marks, (loan) => [...this.#readers.values()].some(({ pins }) => pins.has(loan)))
    this.#loans = loans
    this.#tellAge()
    this.#telling = this.#options.clock.every(TELL_EVERY_MS, () => {
      this.#tellAge()
      loans.countUses()
      loans.reclaim()
    })
    return loans
  }

  #ended(id: number): void {
    this.#readers.delete(id)
    if (this.#readers.size > 0) return
    this.#telling?.cancel()
    this.#loans?.endAll()
    this.#earlierUses = this.answers
    this.#loans = undefined
    this.#leave()
  }

  /** Opens the socket for workers, replacing the current one. Already forwarded connections stay open. */
  #listen(): Promise<void> {
    this.#listening ??= this.#openSocket().finally(() => {
      this.#listening = undefined
    })
    return this.#listening
  }

  async #openSocket(): Promise<void> {
    const { log, directory } = this.#options
    this.#leave()
    const secret = Buffer.from(systemRandom.bytes(SECRET_BYTES)).toString('hex')
    const server = createServer({ allowHalfOpen: true }, (socket) => this.#introduce(socket, secret))
    try {
      const file = await listenPrivately(server, directory)
      this.#socket = { ...file, secret, server }
      server.on('error', (error) =>
        log.warn('failed to accept a connection from a worker thread', { error: messageOf(error) }),
      )
      for (const reader of this.#readers.values()) reader.post({ kind: 'socket', socket: { path: file.path, secret } })
    } catch (thrown) {
      this.#giveUp('cannot create the socket for worker threads', messageOf(thrown))
    }
  }

  /**
   * Stops all workers. The main thread then accepts all connections, with one file descriptor each instead of three.
   */
  #giveUp(problem: string, error: string): void {
    const { log, clock } = this.#options
    log.warn(`${problem}; the main thread serves all requests`, { error })
    this.#pausedUntilMs = clock.nowMs() + PAUSE_MS
    this.stop()
  }

  #leave(): void {
    this.#socket?.server.close()
    this.#socket?.remove()
    this.#socket = undefined
  }

  /** Terminates the threads, and any remaining connections, once clients have their last responses. */
  async end(): Promise<void> {
    const { promise: isOver, resolve } = Promise.withResolvers<void>()
    const timer = this.#options.clock.after(FINISH_MS, resolve)
    const ends = [...this.#readers.values()].map(async (reader) => {
      await Promise.race([reader.tell({ kind: 'finish' }), isOver])
      await reader.end()
    })
    await Promise.all(ends)
    timer.cancel()
  }

  async #tell(message: ToReader & { readonly kind: 'tls' | 'close' }): Promise<void> {
    await Promise.all([...this.#readers.values()].map((reader) => reader.tell(message)))
  }

  #tellAge(): void {
    const { http, contact, clock, staleMs } = this.#options
    this.#marks.setAge(contact().knownLeader && http.isPlain ? staleMs() : Number.POSITIVE_INFINITY, clock)
  }

  async #startReader({ path, secret }: MainSocket, loans: Loans): Promise<void> {
    const { clock, log } = this.#options
    try {
      const id = ++this.#lastReader
      const reader = this.#makeReader(id, { path, secret }, loans)
      this.#readers.set(id, reader)
      void reader.ended.then(() => this.#ended(id))
      await reader.started.catch(async (thrown) => {
        await reader.end()
        throw thrown
      })
      void reader.ended.then(() => reader.isDraining || this.#replace())
    } catch (thrown) {
      log.warn('failed to start a worker thread', { error: messageOf(thrown) })
      this.#pausedUntilMs = clock.nowMs() + PAUSE_MS
    }
  }

  #replace(): void {
    const scalings = this.#scalings
    this.#options.clock.after(REPLACE_MS, () => scalings === this.#scalings && this.#add(1))
  }

  #makeReader(id: number, socket: MainSocket, loans: Loans): Reader {
    const { http, dns, log, handshakeTimeoutMs } = this.#options
    const options = {
      id,
      socket,
      marks: this.#marks.buffer,
      bodies: loans.bodies.buffer,
      unreadTimeoutMs: http.limits.unreadTimeoutMs,
      // Without its own timeout, a handshake gets the first request's timeout, as in the main thread.
      handshakeTimeoutMs: handshakeTimeoutMs || http.limits.headersTimeoutMs,
      http: http.sharedPorts,
      dns: dns.sharedPorts,
    }
    const reader: Reader = new Reader(options, log, (event) => this.#handle(reader, event))
    return reader
  }

  #handle(reader: Reader, event: ReaderEvent): void {
    const { log } = this.#options
    if (event.kind === 'datagram') void this.#answerDatagram(reader, event)
    else if (event.kind === 'rejected') {
      log.warn('a worker thread rejected a connection with status 503', { error: event.code })
    } else if (this.#isClosing || event.secret !== this.#socket?.secret) return
    else if (SOCKET_GONE.has(event.code)) {
      log.warn('the socket for worker threads is gone; creating it again', {
        path: this.#socket.path,
        error: event.code,
      })
      void this.#listen()
    } else this.#giveUp('a worker thread cannot forward a connection', event.code)
  }

  /** Accepts a connection that a worker forwards, once its preamble line has identified the client. */
  #introduce(socket: Socket, secret: string): void {
    const onEnd = () => socket.destroy()
    socket.on('error', () => {})
    socket.once('end', onEnd)
    socket.once('data', (chunk: Buffer) => {
      socket.off('end', onEnd)
      const end = chunk.indexOf('\n')
      const line = chunk.toString('latin1', 0, Math.max(0, end))
      const [id, connection, port, host, clientPort, ...clientHost] = line.split(' ')
      const reader = this.#readers.get(Number(id))
      if (reader === undefined) {
        socket.destroy()
        return
      }
      socket.pause()
      socket.write(secret)
      Object.defineProperties(socket, {
        remoteAddress: { value: clientHost.join(' ') || undefined },
        remotePort: { value: Number(clientPort) },
        // A connection is identified by both of its endpoints.
        localAddress: { value: host },
        localPort: { value: Number(port) },
      })
      this.#options.http.take(socket, Number(port), (answer) => {
        const lent = answer && !reader.isDraining ? this.#lend(answer) : undefined
        const read = socket.bytesRead - socket.readableLength
        const written = socket.bytesWritten - secret.length
        reader.post({ kind: 'answered', connection: Number(connection), read, written, lent })
      })
      this.#track(socket, reader)
      socket.resume()
    })
  }

  #track(socket: Socket, reader: Reader): void {
    const { http, fileLimit = Number.POSITIVE_INFINITY } = this.#options
    reader.connections.add(socket)
    this.#connections++
    socket.once('close', () => {
      reader.connections.delete(socket)
      this.#connections--
    })
    if (reader.isDraining) http.closeAfterResponse(socket)
    else if (this.#connections * FILES_PER_CONNECTION > fileLimit * FILE_SHARE) {
      this.#giveUp(
        'worker threads use too many file descriptors',
        `half of the limit of ${fileLimit} open files is in use`,
      )
    }
  }

  #lend({ answer, head, body, onOutdated, used }: LendableAnswer): LentAnswer | undefined {
    if (body.length > MAX_LENT_BODY_BYTES) return undefined
    const stored = this.#loans?.lend({ answer, body, onOutdated, used })
    return stored && { loan: stored.loan, head: inParts(head), offset: stored.offset, length: body.length }
  }

  async #answerDatagram(reader: Reader, asked: AskedDatagram): Promise<void> {
    const { dns } = this.#options
    const message = Buffer.from(asked.message.buffer)
    const found = dns.respond(message, 'udp', asked.address)
    const answer = found instanceof Promise ? await found.catch(() => undefined) : found
    if (reader.isDraining) {
      // The worker's socket may be closed by now.
      if (answer !== undefined) dns.send(answer, asked)
      reader.post({ kind: 'datagram', id: asked.id, answer: undefined, lent: undefined })
      return
    }
    const lendable = answer === undefined || found instanceof Promise ? undefined : dns.lend(message)
    const used = (times: number) => dns.answeredElsewhere(times)
    const stored = lendable && this.#loans?.lend({ answer: lendable.entry, onOutdated: lendable.onOutdated, used })
    const lent = stored && { loan: stored.loan, isBalanced: lendable.isBalanced }
    reader.post({ kind: 'datagram', id: asked.id, answer: answer && Uint8Array.from(answer), lent })
  }
}

/** Splits a response head at the value of the staleness header. */
function inParts(head: string): LentAnswer['head'] {
  const at = head.indexOf(AGE_HEADER)
  if (at === -1) return [head]
  const from = at + AGE_HEADER.length
  return [head.slice(0, from), head.slice(head.indexOf('\r', from))]
}
