/**
 * A minimal auto-encrypt client agent. Without a certificate, it connects with type byte 7 to request one; with a
 * certificate, it makes RPC calls with type byte 3. The wire format is implemented here so that the server is not
 * tested against its own code.
 *
 * Source: docs/protocol/rpc.md §1, §4, §5.
 */
import { once } from 'node:events'
import { connect } from 'node:net'
import { type ConnectionOptions, connect as connectTls, type TLSSocket } from 'node:tls'

const TIMEOUT_MS = 20_000

export type Value = string | number | boolean | null | readonly Value[] | { readonly [key: string]: Value }
type Fields = { readonly [key: string]: Value }

function encoded(value: Value): Buffer {
  if (typeof value === 'string') {
    const text = Buffer.from(value)
    const head = Buffer.from([0xdb, 0, 0, 0, 0])
    head.writeUInt32BE(text.length, 1)
    return Buffer.concat([text.length < 32 ? Buffer.from([0xa0 | text.length]) : head, text])
  }
  if (typeof value === 'number') return Buffer.from([value])
  const entries = Object.entries(value ?? {})
  return Buffer.concat([Buffer.from([0x80 | entries.length]), ...entries.flat().map(encoded)])
}

/** Decodes consecutive msgpack values. Throws a RangeError if the next value is incomplete. */
class Values {
  #at = 0
  readonly #bytes: Buffer

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  next(): Value {
    const head = this.#number(1)
    if (head < 0x80) return head
    if (head < 0x90) return this.#map(head & 0x0f)
    if (head < 0xa0) return this.#list(head & 0x0f)
    if (head < 0xc0) return this.#text(head & 0x1f)
    if (head === 0xc0) return null
    if (head === 0xc2 || head === 0xc3) return head === 0xc3
    const sizes: Readonly<Record<number, number>> = { 217: 1, 218: 2, 219: 4, 220: 2, 221: 4, 222: 2, 223: 4 }
    const size = sizes[head]
    if (size !== undefined) {
      const length = this.#number(size)
      return head < 0xdc ? this.#text(length) : head < 0xde ? this.#list(length) : this.#map(length)
    }
    // Unsigned and signed integers. Negative values do not occur here.
    if ((head & 0xfc) === 0xcc || (head & 0xfc) === 0xd0) return this.#number(1 << (head & 3))
    throw new Error(`unsupported msgpack type byte ${head}`)
  }

  #number(size: number): number {
    let value = 0
    for (let i = 0; i < size; i++) value = value * 256 + this.#bytes.readUInt8(this.#at++)
    return value
  }

  #text(length: number): string {
    const end = this.#at + length
    if (end > this.#bytes.length) throw new RangeError('truncated string')
    const text = this.#bytes.toString('latin1', this.#at, end)
    this.#at = end
    return text
  }

  #list(length: number): Value[] {
    return Array.from({ length }, () => this.next())
  }

  #map(length: number): Fields {
    return Object.fromEntries(Array.from({ length }, () => [String(this.next()), this.next()]))
  }
}

/**
 * Opens a TLS connection, optionally after a type byte, and completes the handshake. Rejects if the server closes the
 * connection first.
 */
export async function openTls(
  port: number,
  firstByte: number | undefined,
  options: ConnectionOptions = {},
): Promise<TLSSocket> {
  const socket = connect(port, '127.0.0.1')
  await once(socket, 'connect')
  if (firstByte !== undefined) socket.write(Buffer.from([firstByte]))
  const secure = connectTls({ socket, rejectUnauthorized: false, ...options })
  secure.setTimeout(TIMEOUT_MS, () => secure.destroy(new Error('timed out waiting for the server')))
  const closed = once(secure, 'close').then(() => Promise.reject(new Error('closed by the server')))
  await Promise.race([once(secure, 'secureConnect'), closed])
  closed.catch(() => undefined)
  return secure
}

/** Makes one RPC call. Returns the error text, the reply, or `closed` if the server closed the connection instead. */
export async function call(
  stream: TLSSocket,
  method: string,
  args: Fields,
  firstByte?: number,
): Promise<{ readonly error?: string; readonly reply?: Fields; readonly closed?: true }> {
  const header = encoded({ Seq: 1, ServiceMethod: method })
  stream.write(
    Buffer.concat([firstByte === undefined ? Buffer.alloc(0) : Buffer.from([firstByte]), header, encoded(args)]),
  )
  let received = Buffer.alloc(0)
  try {
    for await (const chunk of stream.iterator({ destroyOnReturn: false })) {
      received = Buffer.concat([received, chunk])
      const answer = answerIn(received)
      if (answer) return answer
    }
  } catch (error) {
    if (error instanceof Error && 'code' in error) return { closed: true }
    throw error
  }
  return { closed: true }
}

function answerIn(bytes: Buffer): { error?: string; reply?: Fields } | undefined {
  try {
    const values = new Values(bytes)
    const [header, reply] = [values.next() as Fields, values.next() as Fields]
    return header.Error === '' ? { reply } : { error: String(header.Error) }
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}
