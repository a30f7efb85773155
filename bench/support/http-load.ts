/**
 * HTTP load generator: keep-alive connections on raw sockets, with one request at a time per connection.
 *
 * Parses only enough of a response to find its end, so that the client's work does not mask the server's.
 */
import { connect, type Socket } from 'node:net'

const HEAD_END = Buffer.from('\r\n\r\n')
const LENGTH = Buffer.from('\r\nContent-Length: ')
/** Envoy writes header names in lower case. */
const LENGTH_SMALL = Buffer.from('\r\ncontent-length: ')
const [ZERO = 0, NINE = 0] = Buffer.from('09')

/** A fixed request, or a function that returns a new request each time. */
export type Question = Buffer | (() => Buffer)

const ended = () => new Error('the server closed a connection that is still in use')

export class Connection {
  readonly #socket: Socket
  readonly #question: Question
  #received: Buffer = Buffer.alloc(0)
  #missing = -1
  #done: (() => void) | undefined
  #fail: ((error: Error) => void) | undefined

  constructor(socket: Socket, question: Question) {
    this.#socket = socket
    this.#question = question
    socket.on('data', (chunk: Buffer) => this.#read(chunk))
    socket.once('end', () => this.#fail?.(ended()))
  }

  /** Sends the request. Resolves when the response is complete; rejects if the server closes the connection first. */
  ask(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#socket.readableEnded) throw ended()
      this.#done = resolve
      this.#fail = reject
      this.#socket.write(typeof this.#question === 'function' ? this.#question() : this.#question)
    })
  }

  close(): void {
    this.#socket.destroy()
  }

  #read(chunk: Buffer): void {
    if (this.#missing >= 0) this.#missing -= chunk.length
    else {
      this.#received = this.#received.length === 0 ? chunk : Buffer.concat([this.#received, chunk])
      const end = this.#received.indexOf(HEAD_END)
      if (end === -1) return
      this.#missing = lengthIn(this.#received) - (this.#received.length - end - HEAD_END.length)
      this.#received = Buffer.alloc(0)
    }
    if (this.#missing > 0) return
    this.#missing = -1
    const done = this.#done
    this.#done = undefined
    done?.()
  }
}

/** Parses the Content-Length header. */
function lengthIn(received: Buffer): number {
  let at = received.indexOf(LENGTH)
  if (at === -1) at = received.indexOf(LENGTH_SMALL)
  if (at === -1) throw new Error(`response without Content-Length: ${received.toString('latin1', 0, 200)}`)
  let length = 0
  for (at += LENGTH.length; ; at++) {
    const digit = received[at] ?? 0
    if (digit < ZERO || digit > NINE) return length
    length = length * 10 + digit - ZERO
  }
}

/** Serializes a request with an optional body. */
export function requestBytes(method: string, path: string, body: Buffer = Buffer.alloc(0)): Buffer {
  const length = body.length === 0 ? '' : `Content-Length: ${body.length}\r\n`
  const head = `${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nUser-Agent: bench\r\n${length}\r\n`
  return Buffer.concat([Buffer.from(head), body])
}

/** The size of the values that writers put. */
export const PUT_BYTES = 300

/** Generates PUTs to a writer's own key. Each has a new value, because the server skips writes that change nothing. */
export function putOf(writer: number): () => Buffer {
  const request = requestBytes('PUT', `/v1/kv/key/${writer}`, Buffer.alloc(PUT_BYTES, 'x'))
  const at = request.length - PUT_BYTES
  let count = 0
  return () => {
    request.writeUInt32BE(count++, at)
    return request
  }
}

/** Opens loopback connections that all send GET requests for `path`. */
export function open(port: number, path: string, count: number): Promise<Connection[]> {
  const request = requestBytes('GET', path)
  return openFor(
    port,
    Array.from({ length: count }, () => request),
  )
}

/** Opens one connection per request, in batches. */
export async function openFor(port: number, requests: readonly Question[]): Promise<Connection[]> {
  const connections: Connection[] = []
  while (connections.length < requests.length) {
    const opened = requests.slice(connections.length, connections.length + 200).map(async (request) => {
      const socket = connect({ port, host: '127.0.0.1', noDelay: true })
      await new Promise((resolve, reject) => {
        socket.once('connect', resolve)
        socket.once('error', reject)
      })
      return new Connection(socket, request)
    })
    connections.push(...(await Promise.all(opened)))
  }
  return connections
}

/**
 * Sends requests on every connection for `runMs`.
 * @returns the number of responses
 */
export async function load(connections: readonly Connection[], runMs: number): Promise<number> {
  const end = performance.now() + runMs
  let answers = 0
  await Promise.all(
    connections.map(async (connection) => {
      while (performance.now() < end) {
        await connection.ask()
        answers++
      }
    }),
  )
  return answers
}
