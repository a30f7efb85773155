/**
 * Fast-path HTTP parser for simple requests that arrive in a single socket read, as nearly all requests do. It takes a
 * fraction of node:http's time.
 *
 * Any request that it accepts is parsed identically by node:http, down to the last byte (fast-path-parser.test.ts
 * compares them). Anything rare or known to be ambiguous between parsers is left to node:http: chunked bodies, folded
 * lines and duplicate headers.
 */
import { MAX_UNAUTHORIZED_BODY_BYTES } from './incoming.ts'

/** Maximum size of a request head that this parser accepts. */
export const MAX_FAST_PATH_HEAD_BYTES = 4_096
const MAX_WHOLE_BYTES = MAX_FAST_PATH_HEAD_BYTES + MAX_UNAUTHORIZED_BODY_BYTES

const HEAD =
  /^(GET|PUT|POST|DELETE) (\/[\w\-.~%!$&'()*+,;=:@/?]*) HTTP\/1\.1\r\n(?:[\w!#$%&'*+\-.^`|~]+: ?(?:[!-~](?:[ -~]*[!-~])?)?\r\n)+\r\n/
const LENGTH = /^(?:0|[1-9]\d{0,8})$/
const LINE_END = '\r\n'

/**
 * Headers that force a request onto the slow path (node:http). They either affect framing or the connection's protocol,
 * or get special treatment in node:http, which returns them as a list or drops them.
 */
const SLOW_PATH_HEADERS: ReadonlySet<string> = new Set([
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

export interface FastPathRequest {
  readonly method: string
  readonly target: string
  /** Keyed by lower-case name. */
  readonly headers: ReadonlyMap<string, string>
  readonly body: Buffer
}

/**
 * Parses a complete request.
 *
 * @param chunk - all bytes received on the connection since the previous request
 * @param maxHeadBytes - longer heads are left to node:http
 * @returns undefined if node:http must parse the request
 */
export function parseFastPathRequest(
  chunk: Buffer,
  maxHeadBytes = MAX_FAST_PATH_HEAD_BYTES,
): FastPathRequest | undefined {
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
  // Leave a large body to the slow path, because an ACL check must pass before such a body is read.
  if (Number(length) > MAX_UNAUTHORIZED_BODY_BYTES) return undefined
  return { method, target, headers, body: chunk.subarray(bodyAt) }
}

/** Parses the header lines. @returns undefined if any header requires the slow path */
function readHeaders(text: string, from: number, end: number): Map<string, string> | undefined {
  const headers = new Map<string, string>()
  for (let at = from; at < end;) {
    const colon = text.indexOf(':', at)
    const lineEnd = text.indexOf(LINE_END, colon)
    const name = text.slice(at, colon).toLowerCase()
    if (headers.has(name) || SLOW_PATH_HEADERS.has(name)) return undefined
    const valueAt = text[colon + 1] === ' ' ? colon + 2 : colon + 1
    headers.set(name, text.slice(valueAt, lineEnd))
    at = lineEnd + LINE_END.length
  }
  return headers
}
