/**
 * How intentions and routes read a request header that is absent, repeated or a list.
 *
 * Envoy computes the same readings for intentions in xds/resources/request-reader.ts. Change both together.
 */

/** An HTTP request, as far as intentions and routes look at it. */
export interface CallRequest {
  readonly method: string
  /** Path and query, as they were sent. */
  readonly target: string
  /** The values of each header, by its name in lower case. */
  readonly headers: ReadonlyMap<string, readonly string[]>
}

/** A header with more distinct values than this lets no request in. Envoy needs one matcher for each value. */
export const MAX_HEADER_VALUES = 3

/** The values of a header; undefined if it is absent. As in Envoy, HTTP/1.1 requests have pseudo-headers too. */
export function valuesOf({ method, target, headers }: CallRequest, name: string): readonly string[] | undefined {
  const key = name.toLowerCase()
  return key === ':method' ? [method] : key === ':path' ? [target] : headers.get(key)
}

/** Whether all values match, each by itself and all joined: an application may read any of these. */
export function matchesEveryReading(values: readonly string[], matches: (value: string) => boolean): boolean {
  return new Set(values).size <= MAX_HEADER_VALUES && [...values, values.join(',')].every(matches)
}

/** Whether a value matches, the joined values, or an element of that list: any proxy on the way may join repeated headers. */
export function matchesSomeReading(values: readonly string[], matches: (value: string) => boolean): boolean {
  const joined = values.join(',')
  const elements = joined.split(',').flatMap((element) => /[^ \t](?:.*[^ \t])?/s.exec(element)?.[0] ?? [])
  return [...new Set([...values, joined, ...elements])].some(matches)
}

/** Envoy joins the values of these headers when it parses a request (its "inline" headers). */
const JOINED: ReadonlySet<string> = new Set([
  ...['accept', 'accept-encoding', 'authentication', 'authorization', 'cache-control', 'cdn-loop', 'content-encoding'],
  ...['access-control-request-headers', 'access-control-request-method', 'access-control-request-private-network'],
  ...['content-type', 'grpc-accept-encoding', 'grpc-timeout', 'origin', 'pragma', 'referer', 'user-agent', 'via'],
  ...['if-match', 'if-modified-since', 'if-none-match', 'if-range', 'if-unmodified-since', 'x-client-trace-id'],
  ...['x-forwarded-for', 'x-forwarded-host', 'x-forwarded-port', 'x-forwarded-proto', 'x-request-id'],
])

/** The values that a route is matched against, one by one, as in Envoy 1.40. */
export function routedValues(request: CallRequest, name: string): readonly string[] | undefined {
  const values = valuesOf(request, name)
  return values && JOINED.has(name.toLowerCase()) ? [values.filter((value) => value !== '').join(',')] : values
}
