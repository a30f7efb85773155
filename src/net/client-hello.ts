/**
 * Parses a TLS ClientHello without terminating TLS, to get the server name (SNI) and the offered protocols (ALPN). That
 * is all a gateway can see of a connection that it forwards.
 *
 * Pure and bounded: it takes the bytes received so far and returns either the result or "incomplete". A ClientHello may
 * be split across TCP segments and TLS records.
 *
 * Source: RFC 8446 §4.1.2, §5.1; RFC 6066 §3 (server_name); RFC 7301 §3.1 (ALPN).
 */
import { netError } from './errors.ts'

/** Maximum size of a ClientHello, including record headers. Real ones are 0.3 to 2 KiB. */
export const MAX_CLIENT_HELLO_BYTES = 16 * 1024

/**
 * Maximum number of TLS records in a ClientHello. A real ClientHello is usually one record, though some clients split
 * it into a few.
 */
const MAX_RECORDS = 64
const RECORD_HEADER_BYTES = 5
const HANDSHAKE_HEADER_BYTES = 4
const NO_BYTES = Buffer.alloc(0)
const HOST_NAME = /^[\x21-\x7e]{1,255}$/
const TYPE = { handshakeRecord: 22, clientHello: 1, serverName: 0, alpn: 16, hostName: 0 } as const

/** The parse result. `complete` is false while more bytes are needed. `sni` is in lower case. */
export type ClientHello =
  | { readonly complete: false }
  | { readonly complete: true; readonly sni: string | undefined; readonly alpn: readonly string[] }

function invalid(reason: string): never {
  throw netError('CLIENT_HELLO_INVALID', { reason })
}

/**
 * Parses a ClientHello from the first bytes of a connection.
 *
 * @param bytes - all bytes received so far
 * @throws CLIENT_HELLO_INVALID if they cannot be the start of a ClientHello, or exceed 16 KiB
 */
export function parseClientHello(bytes: Buffer): ClientHello {
  const handshake = joinRecords(bytes)
  if (handshake.length > 0 && handshake[0] !== TYPE.clientHello) invalid('the first message is not a ClientHello')
  if (handshake.length >= HANDSHAKE_HEADER_BYTES) {
    const length = handshake.readUIntBE(1, 3)
    if (length > MAX_CLIENT_HELLO_BYTES)
      invalid(`its declared length is ${length} bytes, but the limit is ${MAX_CLIENT_HELLO_BYTES}`)
    const end = HANDSHAKE_HEADER_BYTES + length
    if (handshake.length >= end) return readHello(handshake.subarray(HANDSHAKE_HEADER_BYTES, end))
  }
  if (bytes.length >= MAX_CLIENT_HELLO_BYTES) invalid(`it is longer than ${MAX_CLIENT_HELLO_BYTES} bytes`)
  return { complete: false }
}

/**
 * Concatenates the handshake bytes of the records received so far, the last of which may be incomplete. Records after
 * the ClientHello are ignored.
 */
function joinRecords(bytes: Buffer): Buffer {
  let handshake: Buffer = NO_BYTES
  let records = 0
  for (let at = 0; at < bytes.length; records++) {
    if (bytes[at] !== TYPE.handshakeRecord) invalid('it does not begin with a TLS handshake record')
    if ((bytes[at + 1] ?? 3) !== 3) invalid('its version is not TLS 1.x')
    if (records >= MAX_RECORDS) invalid(`it is split over more than ${MAX_RECORDS} records`)
    if (at + RECORD_HEADER_BYTES > bytes.length) break
    const length = bytes.readUInt16BE(at + 3)
    if (length === 0 || length > MAX_CLIENT_HELLO_BYTES) invalid(`it has a TLS record of ${length} bytes`)
    const content = bytes.subarray(at + RECORD_HEADER_BYTES, at + RECORD_HEADER_BYTES + length)
    handshake = records === 0 ? content : Buffer.concat([handshake, content])
    if (helloComplete(handshake)) break
    at += RECORD_HEADER_BYTES + length
  }
  return handshake
}

function helloComplete(handshake: Buffer): boolean {
  if (handshake.length < HANDSHAKE_HEADER_BYTES) return false
  return handshake.length >= HANDSHAKE_HEADER_BYTES + handshake.readUIntBE(1, 3)
}

/** Reads integers and length-prefixed vectors. Reading past the end is an error. */
class Fields {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get empty(): boolean {
    return this.#at >= this.#bytes.length
  }

  number(bytes: 1 | 2): number {
    const at = this.#at
    this.skip(bytes)
    return bytes === 1 ? (this.#bytes[at] ?? 0) : this.#bytes.readUInt16BE(at)
  }

  vector(lengthBytes: 1 | 2): Buffer {
    const length = this.number(lengthBytes)
    this.skip(length)
    return this.#bytes.subarray(this.#at - length, this.#at)
  }

  skip(bytes: number): void {
    if (this.#at + bytes > this.#bytes.length) invalid('a field extends past the end of the ClientHello')
    this.#at += bytes
  }

  skipVector(lengthBytes: 1 | 2): void {
    this.skip(this.number(lengthBytes))
  }
}

function readHello(hello: Buffer): ClientHello {
  const fields = new Fields(hello)
  fields.skip(2 + 32)
  fields.skipVector(1)
  fields.skipVector(2)
  fields.skipVector(1)
  let sni: string | undefined
  let alpn: readonly string[] = []
  const extensions = new Fields(fields.empty ? NO_BYTES : fields.vector(2))
  while (!extensions.empty) {
    const type = extensions.number(2)
    if (type === TYPE.serverName) sni = readServerName(extensions.vector(2))
    else if (type === TYPE.alpn) alpn = readAlpn(extensions.vector(2))
    else extensions.skipVector(2)
  }
  return { complete: true, sni, alpn }
}

function readServerName(content: Buffer): string | undefined {
  const names = new Fields(new Fields(content).vector(2))
  while (!names.empty) {
    const type = names.number(1)
    const name = names.vector(2).toString('latin1')
    if (type !== TYPE.hostName) continue
    if (!HOST_NAME.test(name)) invalid('its server name is not a valid host name')
    return name.toLowerCase()
  }
  return undefined
}

function readAlpn(content: Buffer): string[] {
  const list = new Fields(new Fields(content).vector(2))
  const protocols: string[] = []
  while (!list.empty) protocols.push(list.vector(1).toString('latin1'))
  return protocols
}
