/**
 * Reads a request that has come whole and is as plain as nearly all are, in a fraction of the time that node:http takes.
 *
 * What is read here, node:http would read alike, to the same last byte (whole-request.test.ts compares them). All that is
 * rare, or that programs are known to disagree about, is left to it: chunked bodies, folded lines, headers that come twice.
 */
import { MAX_UNASKED_BODY_BYTES } from './incoming.ts'

/** The longest head that is read here. */
export const MAX_WHOLE_HEAD_BYTES = 4_096
const MAX_WHOLE_BYTES = MAX_WHOLE_HEAD_BYTES + MAX_UNASKED_BODY_BYTES

const HEAD =
  /^(GET|PUT|POST|DELETE) (\/[\w\-.~%!$&'()*+,;=:@/?]*) HTTP\/1\.1\r\n(?:[\w!#$%&'*+\-.^`|~]+: ?(?:[!-~](?:[ -~]*[!-~])?)?\r\n)+\r\n/
const LENGTH = /^(?:0|[1-9]\d{0,8})$/
const LINE_END = '\r\n'

/** Headers that say where a request ends or what follows it, and those that node:http gives as a list or not at all. */
const NOT_FOR_HERE: ReadonlySet<string> = new Set([
  'transfer-encoding',
  'trailer',
  'te',
  'upgrade',
  'expect',
  'keep-alive',
  'proxy-connection',
  'set-cookie',
  '__proto__',
])

export interface WholeRequest {
  readonly method: string
  readonly target: string
  /** By their names in small letters. */
  readonly headers: ReadonlyMap<string, string>
  readonly body: Buffer
}

/**
 * @param chunk - all that has come on a connection since the request before
 * @param maxHeadBytes - longer heads are not read here
 * @returns undefined where node:http is to read it
 */
export function readWhole(chunk: Buffer, maxHeadBytes = MAX_WHOLE_HEAD_BYTES): WholeRequest | undefined {
  if (chunk.length > MAX_WHOLE_BYTES) return undefined
  const text = chunk.toString('latin1', 0, Math.min(chunk.length, maxHeadBytes))
  const head = HEAD.exec(text)
  if (head === null) return undefined
  const [{ length: bodyAt }, method = '', target = ''] = head
  const headers = readHeaders(text, text.indexOf(LINE_END) + LINE_END.length, bodyAt - LINE_END.length)
  if (headers === undefined || !headers.get('host')) return undefined
  const connection = headers.get('connection')
  if (connection !== undefined && connection.toLowerCase() !== 'keep-alive') return undefined
  const length = headers.get('content-length') ?? '0'
  if (!LENGTH.test(length) || bodyAt + Number(length) !== chunk.length) return undefined
  // Before more is taken, somebody has to be asked.
  if (Number(length) > MAX_UNASKED_BODY_BYTES) return undefined
  return { method, target, headers, body: chunk.subarray(bodyAt) }
}

/** @returns undefined where one of them is not for here */
function readHeaders(text: string, from: number, end: number): Map<string, string> | undefined {
  const headers = new Map<string, string>()
  for (let at = from; at < end; ) {
    const colon = text.indexOf(':', at)
    const lineEnd = text.indexOf(LINE_END, colon)
    const name = text.slice(at, colon).toLowerCase()
    if (headers.has(name) || NOT_FOR_HERE.has(name)) return undefined
    const valueAt = text[colon + 1] === ' ' ? colon + 2 : colon + 1
    headers.set(name, text.slice(valueAt, lineEnd))
    at = lineEnd + LINE_END.length
  }
  return headers
}
