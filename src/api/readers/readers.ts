/**
 * The main thread's end of readers: it starts them, takes the connections that they pass on, and lends them answers.
 */
import { createServer, type Server, type Socket } from 'node:net'
import { type Clock, type Logger, messageOf, type Timer } from '#base'
import type { Contact } from '#endpoints'
import type { DnsServer } from '../dns/server.ts'
import type { HttpServer, LendableAnswer } from '../http/server.ts'
import { Loans } from './loans.ts'
import { Marks } from './marks.ts'
import type { LentAnswer, ReaderOptions, ToReader } from './messages.ts'
import { listenPrivately, type PrivateSocket } from './private-socket.ts'
import { type AskedDatagram, Reader } from './reader.ts'

/** How often readers are told how old the data is, and what they have answered is counted. */
const TELL_EVERY_MS = 250
/** What an answer of DNS counts as in the memory for loans. */
const MAX_DATAGRAM_BYTES = 4096
/** A longer answer would take the place of too many others. */
const MAX_LENT_BODY_BYTES = 8 * 1024 * 1024
/** How soon a reader that has died is replaced. */
const REPLACE_MS = 1_000
/** How long clients have to take their last answers when the server ends. */
const FINISH_MS = 500
const AGE_HEADER = '\r\nX-Consul-Lastcontact: '

export interface ReadersOptions {
  readonly clock: Clock
  readonly log: Logger
  readonly http: HttpServer
  readonly dns: DnsServer
  /** Where readers pass connections on, while there are any. */
  readonly directory: string
  /** `limits.https_handshake_timeout`. */
  readonly handshakeTimeoutMs: number
  /** Whether a leader is known. */
  readonly contact: () => Pick<Contact, 'knownLeader'>
  /** How old the data is at this moment: 0 only where nobody else changes it, as else it grows older while this thread is busy. */
  readonly staleMs: () => number
}

/** Starts and ends readers, and gives them what they answer with. */
export class Readers {
  readonly #options: ReadersOptions
  readonly #marks = new Marks()
  readonly #loans = new Loans(this.#marks)
  readonly #server: Server
  #socket: PrivateSocket | undefined
  readonly #readers = new Map<number, Reader>()
  #lastReader = 0
  /** Bodies of what is lent, in memory that all readers share: a copy for each answer, or each reader, could take gigabytes. */
  readonly #bodies = new WeakMap<object, Uint8Array>()
  /**
   * The same by their bytes, which requests that differ in their headers have in common: a reader's collector does not count shared
   * memory, so copies would pile up there. Held weakly, because the value of a key outlives its answers.
   */
  readonly #copies = new WeakMap<Buffer, WeakRef<Uint8Array>>()
  #telling: Timer | undefined
  #isClosing = false

  constructor(options: ReadersOptions) {
    this.#options = options
    this.#server = createServer({ allowHalfOpen: true }, (socket) => this.#introduce(socket))
  }

  get count(): number {
    return this.#readers.size
  }

  /** How many answers they have given. */
  get answers(): number {
    this.#loans.countUses()
    return this.#loans.uses
  }

  /** Starts readers. Where they cannot start, the log says so: the others, and the main thread, answer all the same. */
  async start(count: number): Promise<void> {
    const { clock, log, http, directory } = this.#options
    try {
      this.#socket = await listenPrivately(this.#server, directory)
    } catch (thrown) {
      log.warn('threads for reads cannot start', { error: messageOf(thrown) })
      return
    }
    this.#server.on('error', (error) => log.warn('a thread for reads was not heard', { error: messageOf(error) }))
    if (this.#isClosing) {
      this.#leave()
      return
    }
    http.onTlsRenewed(() => this.#tell({ kind: 'tls', http: http.sharedPorts }))
    this.#tellAge()
    this.#telling = clock.every(TELL_EVERY_MS, () => {
      this.#tellAge()
      this.#loans.countUses()
    })
    await Promise.all(Array.from({ length: count }, () => this.#startReader(this.#socket?.path ?? '')))
    if (this.count > 0) http.spread(this.count / (this.count + 1))
  }

  /** Ends all loans, because what somebody without a token may see has changed. */
  endLoans(): void {
    this.#loans.endAll()
  }

  /** Has readers take no connection and answer nothing any more. What is open goes on until the HTTP server closes it. */
  async close(): Promise<void> {
    this.#isClosing = true
    this.#telling?.cancel()
    this.#marks.setAge(Number.POSITIVE_INFINITY, this.#options.clock)
    await this.#tell({ kind: 'close' })
    this.#leave()
  }

  #leave(): void {
    if (this.#server.listening) this.#server.close()
    this.#socket?.remove()
    this.#socket = undefined
  }

  /** Ends the threads once clients have their last answers, and with them what connections they still have. */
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

  async #startReader(socket: string): Promise<void> {
    const { clock, log } = this.#options
    if (this.#isClosing) return
    try {
      const id = ++this.#lastReader
      const reader = this.#makeReader(id, socket)
      this.#readers.set(id, reader)
      void reader.ended.then(() => this.#readers.delete(id))
      await reader.started.catch(async (thrown) => {
        await reader.end()
        throw thrown
      })
      void reader.ended.then(() => clock.after(REPLACE_MS, () => this.#startReader(socket)))
    } catch (thrown) {
      log.warn('a thread for reads did not start', { error: messageOf(thrown) })
    }
  }

  #makeReader(id: number, socket: string): Reader {
    const { http, dns, log, handshakeTimeoutMs } = this.#options
    const options: ReaderOptions = {
      id,
      socket,
      marks: this.#marks.buffer,
      unreadTimeoutMs: http.limits.unreadTimeoutMs,
      // Without a time of its own a handshake has that of the first request, as in this thread.
      handshakeTimeoutMs: handshakeTimeoutMs || http.limits.headersTimeoutMs,
      http: http.sharedPorts,
      dns: dns.sharedPorts,
    }
    const reader: Reader = new Reader(options, log, (asked) => void this.#answerDatagram(reader, asked))
    return reader
  }

  /** Takes a connection that a reader passes on, once its first line has said whose it is. */
  #introduce(socket: Socket): void {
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
      if (end + 1 < chunk.length) socket.unshift(chunk.subarray(end + 1))
      Object.defineProperties(socket, {
        remoteAddress: { value: clientHost.join(' ') || undefined },
        remotePort: { value: Number(clientPort) },
        // Connections are told apart by both their ends.
        localAddress: { value: host },
        localPort: { value: Number(port) },
      })
      this.#options.http.take(socket, Number(port), (answer) => {
        const { bytesRead, readableLength, bytesWritten: written } = socket
        const lent = answer && this.#lend(answer)
        const read = bytesRead - readableLength
        reader.post({ kind: 'answered', connection: Number(connection), read, written, lent })
      })
      socket.resume()
    })
  }

  #lend({ answer, head, body, onOutdated, used }: LendableAnswer): LentAnswer | undefined {
    if (body.length > MAX_LENT_BODY_BYTES) return undefined
    const loan = this.#loans.lend({ answer, bytes: head.length + body.length, onOutdated, used })
    const shared = this.#bodies.get(answer) ?? this.#copyOf(body)
    this.#bodies.set(answer, shared)
    return { loan, head: inParts(head), body: shared }
  }

  #copyOf(body: Buffer): Uint8Array {
    const known = this.#copies.get(body)?.deref()
    if (known !== undefined) return known
    const copy = new Uint8Array(new SharedArrayBuffer(body.length))
    copy.set(body)
    this.#copies.set(body, new WeakRef(copy))
    return copy
  }

  async #answerDatagram(reader: Reader, asked: AskedDatagram): Promise<void> {
    const { dns } = this.#options
    const message = Buffer.from(asked.message.buffer)
    const found = dns.respond(message, 'udp', asked.address)
    const answer = found instanceof Promise ? await found.catch(() => undefined) : found
    const lendable = answer === undefined || found instanceof Promise ? undefined : dns.lend(message)
    const lent = lendable && {
      loan: this.#loans.lend({
        answer: lendable.entry,
        bytes: MAX_DATAGRAM_BYTES,
        onOutdated: lendable.onOutdated,
        used: (times) => dns.answeredElsewhere(times),
      }),
      isBalanced: lendable.isBalanced,
    }
    reader.post({ kind: 'datagram', id: asked.id, answer: answer && Uint8Array.from(answer), lent })
  }
}

/** Cuts a head where the age of the data stands. */
function inParts(head: string): LentAnswer['head'] {
  const at = head.indexOf(AGE_HEADER)
  if (at === -1) return [head]
  const from = at + AGE_HEADER.length
  return [head.slice(0, from), head.slice(head.indexOf('\r', from))]
}
