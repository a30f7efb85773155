/**
 * Formats the HTTP/1.1 request of a check as Consul sends it, because simple servers compare its text. No I/O.
 */
import { type RequestHeaders, withContentLength } from '#client'

const TOKEN = /^[\w!#$%&'*+.^`|~-]+$/
const METHODS_WITHOUT_BODY = new Set(['GET', 'HEAD', 'DELETE', 'OPTIONS', 'TRACE', 'CONNECT'])

/**
 * @param headers - with lower-case names, which are capitalized unless `spellings` has them
 * @throws for an invalid method or header, without quoting a value
 */
export function formatRequest(
  method: string,
  target: string,
  headers: RequestHeaders,
  body = '',
  spellings: readonly string[] = [],
): string {
  const spelled = new Map(spellings.map((name) => [name.toLowerCase(), name]))
  if (!TOKEN.test(method)) throw new Error('invalid method')
  const all = withContentLength(headers, body)
  if (!METHODS_WITHOUT_BODY.has(method)) all['content-length'] ??= '0'
  const lines = Object.entries(all).flatMap(([name, values]) =>
    [values].flat().map((value) => {
      if (!TOKEN.test(spelled.get(name) ?? name) || /[^\t -~\x80-\uffff]/.test(value))
        throw new Error(`invalid header ${JSON.stringify(name)}`)
      return `${spelled.get(name) ?? name.replace(/(?:^|-)[a-z]/g, (start) => start.toUpperCase())}: ${value}`
    }),
  )
  return [`${method} ${target} HTTP/1.1`, ...lines, '', body].join('\r\n')
}
