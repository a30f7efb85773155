/**
 * How intentions and routes interpret a request header that is missing, repeated or a comma-separated list.
 *
 * xds/resources/authorization/request-reader.ts implements the same interpretations for intentions in Envoy. Change both together.
 */

/** The parts of an HTTP request that intentions and routes match on. */
export interface MatchableRequest {
  readonly method: string
  /** Path and query, as sent by the client. */
  readonly target: string
  /** Header values by lower-case header name. */
  readonly headers: ReadonlyMap<string, readonly string[]>
}

/**
 * A header with more distinct values than this never matches an allow permission. The limit exists because Envoy needs
 * one matcher per value.
 */
export const MAX_HEADER_VALUES = 3

/** Returns a header's values, or undefined if it is missing. As in Envoy, HTTP/1.1 requests have pseudo-headers too. */
export function headerValues(
  { method, target, headers }: MatchableRequest,
  name: string,
): readonly string[] | undefined {
  const key = name.toLowerCase()
  return key === ':method' ? [method] : key === ':path' ? [target] : headers.get(key)
}

/** Returns the name under which CGI and WSGI applications see a header: they cannot distinguish `_` from `-`. */
export const dashedHeaderName = (name: string): string => name.toLowerCase().replaceAll('_', '-')

/** Whether a header's name has other spellings that an application may read as the same. */
export const hasOtherHeaderSpellings = (name: string): boolean => /[-_]/.test(name)

/** Returns the values of the headers whose names differ from `name` only in dashes and underscores. */
export function respelledHeaderValues({ headers }: MatchableRequest, name: string): readonly string[] {
  if (!hasOtherHeaderSpellings(name)) return []
  const [own, dashed] = [name.toLowerCase(), dashedHeaderName(name)]
  return [...headers].flatMap(([other, values]) => (other !== own && dashedHeaderName(other) === dashed ? values : []))
}

/** Returns a header condition as it applies where a match denies. Host names are case-insensitive. */
export const inAnyHeaderCase = <T extends { readonly Name: string; readonly IgnoreCase: boolean }>(condition: T): T =>
  /^(?:host|:authority)$/i.test(condition.Name) ? { ...condition, IgnoreCase: true } : condition

/**
 * Whether every value of a repeated header matches, both individually and joined with commas. All forms are checked,
 * because the application may read any of them.
 */
export function matchesAllHeaderForms(values: readonly string[], matches: (value: string) => boolean): boolean {
  return new Set(values).size <= MAX_HEADER_VALUES && [...values, values.join(',')].every(matches)
}

/**
 * Whether a match is found in any single value, in the comma-joined values, or in any comma-separated element of the
 * joined values. An intermediate proxy may join repeated headers.
 */
export function matchesAnyHeaderForm(values: readonly string[], matches: (value: string) => boolean): boolean {
  const joined = values.join(',')
  const elements = joined.split(',').flatMap((element) => /[^ \t](?:.*[^ \t])?/s.exec(element)?.[0] ?? [])
  return [...new Set([...values, joined, ...elements])].some(matches)
}

/** Envoy's "inline" headers. If one of them is repeated in a request, Envoy joins its values while parsing. */
const INLINE_HEADERS: ReadonlySet<string> = new Set([
  ...['accept', 'accept-encoding', 'authentication', 'authorization', 'cache-control', 'cdn-loop', 'content-encoding'],
  ...['access-control-request-headers', 'access-control-request-method', 'access-control-request-private-network'],
  ...['content-type', 'grpc-accept-encoding', 'grpc-timeout', 'origin', 'pragma', 'referer', 'user-agent', 'via'],
  ...['if-match', 'if-modified-since', 'if-none-match', 'if-range', 'if-unmodified-since', 'x-client-trace-id'],
  ...['x-forwarded-for', 'x-forwarded-host', 'x-forwarded-port', 'x-forwarded-proto', 'x-request-id'],
])

/**
 * Returns a header's values as Envoy 1.40 sees them when matching a route. Each returned value is matched separately.
 */
export function routeHeaderValues(request: MatchableRequest, name: string): readonly string[] | undefined {
  const values = headerValues(request, name)
  return values && INLINE_HEADERS.has(name.toLowerCase()) ? [values.filter((value) => value !== '').join(',')] : values
}
