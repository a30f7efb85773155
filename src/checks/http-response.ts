/**
 * Reads the HTTP/1 response to a check. The status line and the headers must be complete, and the body is only output.
 *
 * Many health endpoints are shell scripts with bare line feeds or a wrong Content-Length. Consul accepts them, and
 * Node's parser rejects some even in its lenient mode. Leniency is safe here, because no connection is reused.
 */

/** Maximum size of everything in a response but its content. */
const MAX_FRAMING_BYTES = 1024 * 1024
const MAX_LINES = 10_000
const MAX_REASON_CHARACTERS = 1_024

export interface ResponseHead {
  readonly code: number
  readonly reason: string
  readonly location: string | undefined
  /** Infinite if the body ends with the connection. */
  readonly length: number | 'chunked'
}

export class ResponseReader {
  readonly #chunks: AsyncIterator<Buffer>
  #unread: Buffer = Buffer.alloc(0)
  #framingBytes = 0
  #lines = 0

  constructor(chunks: AsyncIterator<Buffer>) {
    this.#chunks = chunks
  }

  /** Skips informational responses. @throws if the response is incomplete, too large or no HTTP */
  async head(): Promise<ResponseHead> {
    for (;;) {
      const line = await this.#line()
      if (line === '') continue
      const [, digits, reason = ''] = /^HTTP\/\d\.\d +(\d{3})(?: (.*))?$/s.exec(line) ?? []
      if (digits === undefined) throw new Error('malformed HTTP response')
      const code = Number(digits)
      const headers = await this.#headers()
      if (code >= 100 && code < 200 && code !== 101) continue
      const length = code < 200 || code === 204 || code === 304 ? 0 : bodyLength(headers)
      return { code, reason: reason.slice(0, MAX_REASON_CHARACTERS), location: headers.get('location')?.[0], length }
    }
  }

  /** Returns the start of the body, as far as it arrives. */
  async body({ length }: ResponseHead, maxBytes: number): Promise<string> {
    const body = Buffer.alloc(maxBytes)
    let filled = 0
    const read = async (bytes: number) => {
      const end = Math.min(maxBytes, filled + bytes)
      while (filled < end) {
        await this.#fill()
        filled += this.#take(end - filled).copy(body, filled)
      }
    }
    try {
      if (length !== 'chunked') await read(length)
      while (length === 'chunked' && filled < maxBytes) {
        const size = Number.parseInt((await this.#line()) || (await this.#line()), 16)
        if (!(size > 0)) break
        await read(size)
      }
    } catch {
      // The status code has already decided the result.
    }
    return body.toString('utf8', 0, filled)
  }

  async #headers(): Promise<Map<string, string[]>> {
    const headers = new Map<string, string[]>()
    for (let line = await this.#line(); line !== ''; line = await this.#line()) {
      const isContinuation = /^[ \t]/.test(line)
      if (isContinuation && headers.size > 0) continue
      const colon = line.indexOf(':')
      if (isContinuation || colon < 0) throw new Error('malformed HTTP response header')
      const name = line.slice(0, colon).toLowerCase()
      const values = headers.get(name) ?? []
      values.push(line.slice(colon + 1).trim())
      headers.set(name, values)
    }
    return headers
  }

  async #line(): Promise<string> {
    for (let line = ''; ;) {
      await this.#fill()
      const end = this.#unread.indexOf('\n') + 1
      const part = this.#take(end || this.#unread.length)
      this.#framingBytes += part.length
      if (this.#framingBytes > MAX_FRAMING_BYTES) throw new Error(`response headers exceed ${MAX_FRAMING_BYTES} bytes`)
      line += part.toString('latin1')
      if (end === 0) continue
      if (++this.#lines > MAX_LINES) throw new Error(`response headers exceed ${MAX_LINES} lines`)
      return Buffer.from(line.replace(/\r?\n$/, ''), 'latin1').toString()
    }
  }

  async #fill(): Promise<void> {
    if (this.#unread.length > 0) return
    const { done, value } = await this.#chunks.next()
    if (done) throw new Error('EOF')
    this.#unread = value
  }

  #take(bytes: number): Buffer {
    const taken = this.#unread.subarray(0, bytes)
    this.#unread = this.#unread.subarray(bytes)
    return taken
  }
}

function bodyLength(headers: ReadonlyMap<string, readonly string[]>): ResponseHead['length'] {
  if (headers.get('transfer-encoding')?.some((value) => /chunked$/i.test(value))) return 'chunked'
  const [length = '', ...others] = new Set(headers.get('content-length'))
  if (others.length > 0 || !/^\+?\d*$/.test(length)) throw new Error('bad Content-Length in the response')
  return length === '' ? Number.POSITIVE_INFINITY : Number(length)
}
