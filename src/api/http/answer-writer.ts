/**
 * Writes answers to the wire, with the headers that each of this server's has.
 */
import { type ServerResponse, STATUS_CODES, validateHeaderName, validateHeaderValue } from 'node:http'
import type { Socket } from 'node:net'
import { type Clock, type Logger, messageOf } from '#base'
import { type Answer, DEFAULT_POLICY_HEADER, type HeaderList, type Wire } from './answer.ts'
import { MAX_ONE_PIECE_BYTES, RawAnswers } from './raw-answer.ts'

/** The header of every answer of a secondary that does not reach its primary: what it serves may be behind. */
export const DEGRADED_HEADER = 'X-Hanse-Degraded'

/** Headers that node:http writes itself, in another way where the configuration has them. */
const OF_CONNECTION: ReadonlySet<string> = new Set(['date', 'connection', 'keep-alive'])

export interface AnswerWriterOptions {
  readonly clock: Clock
  readonly log: Logger
  readonly extraHeaders: HeaderList
  /** The default policy of access control; undefined without it. */
  readonly defaultPolicy: string | undefined
  /** What this server lacks now, in words. */
  readonly degraded: (() => string | undefined) | undefined
  /** Whether the server ends. */
  readonly ending: () => boolean
  /** Called with a response that its reader has not taken whole yet. */
  readonly onPending: (response: ServerResponse) => void
}

export class AnswerWriter {
  readonly #options: AnswerWriterOptions
  readonly #raw: RawAnswers
  /** Whether answers can be written without node:http. */
  readonly canWriteDirect: boolean

  constructor(options: AnswerWriterOptions) {
    this.#options = options
    this.#raw = new RawAnswers(options.clock)
    this.canWriteDirect = !options.extraHeaders.some(
      (text, at) => at % 2 === 0 && OF_CONNECTION.has(text.toLowerCase()),
    )
  }

  /** Whether answers say nothing now but what was asked. */
  get isPlain(): boolean {
    return this.canWriteDirect && !this.#options.ending() && this.#options.degraded?.() === undefined
  }

  /**
   * Writes an answer without node:http, with the same bytes, to a connection that will be kept.
   *
   * @returns false where this moment's answer says more
   */
  writeAgain(answer: Answer, socket: Socket): boolean {
    if (!this.isPlain) return false
    this.#raw.write(socket, this.headOf(answer), answer.body)
    return true
  }

  /**
   * Writes an answer to a request that node:http has not read, with the bytes that it would write.
   *
   * @returns whether the connection is kept
   */
  writeDirect(answer: Answer, socket: Socket): boolean {
    const degraded = this.#options.degraded?.()
    const isKept = !this.#options.ending()
    try {
      const head = this.headOf(answer)
      const whole = degraded === undefined ? head : head + headerLines([DEGRADED_HEADER, degraded])
      this.#raw.write(socket, whole, answer.body, isKept)
    } catch (thrown) {
      this.#options.log.error('an answer could not be written', { error: messageOf(thrown) })
      socket.destroy()
      return false
    }
    if (!isKept) socket.destroySoon()
    return isKept
  }

  /** The head of an answer but for the headers that node:http adds. */
  headOf(answer: Answer): string {
    const wire = this.#wireOf(answer)
    wire.head ??= headText(answer.status, wire.headers)
    return wire.head
  }

  write(answer: Answer, response: ServerResponse): void {
    const { headers } = this.#wireOf(answer)
    const degraded = this.#options.degraded?.()
    // Whoever keeps the connection is to ask the next question elsewhere.
    if (this.#options.ending()) response.shouldKeepAlive = false
    try {
      response.writeHead(answer.status, degraded === undefined ? headers : [...headers, DEGRADED_HEADER, degraded])
    } catch (thrown) {
      // node:http refuses a header: this connection is of no use any more, the server goes on.
      this.#options.log.error('an answer could not be written', { error: messageOf(thrown) })
      response.destroy()
      return
    }
    // As text it goes out with the headers in one piece; a large body is not copied for that.
    if (answer.body.length <= MAX_ONE_PIECE_BYTES) response.end(answer.body.toString('latin1'), 'latin1')
    else response.end(answer.body)
    if (response.writableLength > 0) this.#options.onPending(response)
  }

  #wireOf(answer: Answer): Wire {
    if (answer.wire?.by === this) return answer.wire
    answer.wire = { by: this, headers: this.#headersOf(answer), head: undefined }
    return answer.wire
  }

  #headersOf({ headers, body }: Answer): string[] {
    const { extraHeaders, defaultPolicy } = this.#options
    const wire = [...headers, ...extraHeaders, 'Content-Length', String(body.length)]
    const policy = wire.indexOf(DEFAULT_POLICY_HEADER)
    if (policy !== -1 && defaultPolicy !== undefined) wire[policy + 1] = defaultPolicy
    return wire
  }
}

function headText(status: number, headers: HeaderList): string {
  return `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? 'unknown'}\r\n${headerLines(headers)}`
}

/** @throws for what cannot stand in a header, as node:http does */
function headerLines(headers: HeaderList): string {
  let text = ''
  for (let at = 0; at < headers.length; at += 2) {
    const [name = '', value = ''] = [headers[at], headers[at + 1]]
    validateHeaderName(name)
    validateHeaderValue(name, value)
    text += `${name}: ${value}\r\n`
  }
  return text
}
