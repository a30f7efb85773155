/**
 * Sets Content-Length explicitly. Node.js omits it for GET and DELETE, and the server would then parse the body as the
 * start of the next request.
 */

/** Headers of a request by name; a header that is sent more than once has a list of values. */
export type RequestHeaders = Readonly<Record<string, string | string[]>>

/** Message framing headers. */
const FRAMING = new Set(['content-length', 'transfer-encoding'])

/**
 * Returns the headers with the correct Content-Length. User-supplied framing headers are dropped, because they may be
 * wrong.
 */
export function withContentLength(headers: RequestHeaders, body: string): Record<string, string | string[]> {
  const others = Object.entries(headers).filter(([name]) => !FRAMING.has(name.toLowerCase()))
  const all: Record<string, string | string[]> = Object.fromEntries(others)
  if (body !== '') all['content-length'] = String(Buffer.byteLength(body))
  return all
}
