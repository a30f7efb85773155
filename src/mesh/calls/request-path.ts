/**
 * Path normalization for L7 intentions: the interpretations ("readings") of a request path that permissions are matched
 * against.
 *
 * `/public/..%2fadmin`, `//admin` and `/admin;x` differ from `/admin`, but some servers route them there. A path
 * therefore has two readings: `exact` (RFC 3986 normalization) and `generous` (as seen by a lenient server, which
 * decodes and merges as much as possible).
 *
 * xds/resources/authorization/request-reader.ts implements the same readings in Envoy. Change both together.
 */
import { ObjectIdentityMemo } from '#base'
import type { HttpPermission } from '#codec'
import { inAnyPathSpelling } from './path-spellings.ts'
import type { StringMatchCondition } from './text-match.ts'

/** Maximum number of times that a lenient server is assumed to percent-decode a path. */
export const MAX_PERCENT_DECODE_PASSES = 3
const UNRESERVED = /^[A-Za-z0-9._~-]$/
/**
 * Only printable characters are percent-decoded. Control characters stay encoded, because `.` in a regex does not match
 * a line break.
 */
const PRINTABLE = /^[ -~]$/
/** Fast path: a path without escapes, parameters, dot segments or empty segments has only one interpretation. */
const PLAIN = /^(?!.*\/[/.])\/[\w/.~-]*$/
/** Characters that clients should percent-encode and that Envoy may encode. */
const UNSAFE = /["<>^`{|}]/
const VALID = /^\/(?:[!"$&-~]|%(?!00)[0-9A-Fa-f]{2})*$/

/**
 * The distinct interpretations ("readings") of a request path. `exact` uses RFC 3986 normalization. `generous` lists
 * how a lenient server would decode the path, where that differs from `exact`.
 */
export interface PathInterpretations {
  /** The forms of the path that the application may receive. Deny permissions are matched against these too. */
  readonly literal: readonly string[]
  readonly exact: readonly string[]
  readonly generous: readonly string[]
}

/**
 * Returns the interpretations of a request target's path, ignoring the query. Returns undefined if the target is not a
 * path (`*`, `http://…`) or contains a malformed escape, `%00`, a fragment, a space or a non-ASCII character.
 *
 * Envoy normalizes a path first and forwards the result. The interpretations of the normalized path are included too,
 * so that the built-in sidecar denies every request that Envoy denies.
 */
export function computePathInterpretations(target: string): PathInterpretations | undefined {
  const [path = ''] = target.split('?', 1)
  if (PLAIN.test(path)) return { literal: [path], exact: [path], generous: [] }
  if (!VALID.test(path)) return undefined
  const [exact, generous] = [new Set<string>(), new Set<string>()]
  // Consider both ways to normalize `..;x`, because Envoy 1.40 treats it as a dot segment and Envoy 1.36 does not.
  const withoutDotParameters = path.replace(/([/\\](?:\.|%2e){1,2});[^/\\]*/gi, '$1')
  const forwarded = [normalizedPath(path), normalizedPath(withoutDotParameters)]
  for (const form of new Set([path, ...forwarded])) {
    const [strict, loose] = [exactReading(form), generousReading(form)]
    exact.add(strict)
    if (loose !== strict) generous.add(loose)
  }
  // Include the raw path if it has UNSAFE characters, because the built-in sidecar forwards them unescaped, even in
  // path segments that normalization would drop.
  const unescaped = UNSAFE.test(path) ? [path, decoded(path, UNRESERVED)] : []
  return { literal: [...new Set([...forwarded, ...unescaped])], exact: [...exact], generous: [...generous] }
}

/**
 * A permission's path condition, in one form for each interpretation of the request path (see PathInterpretations). Each
 * form is a list of alternatives.
 */
export interface PathMatchers<Condition = readonly StringMatchCondition[]> {
  /**
   * The condition for the path as the application receives it. Used for deny permissions, and when normalization is
   * disabled.
   */
  readonly literal: Condition
  readonly exact: Condition
  readonly generous: Condition
  /**
   * Whether the `generous` (leniently decoded) condition is also matched against the `exact` (RFC 3986) form of the
   * request path. For example, a permission that denies `/a%40b` must also deny `/a@b`, and that path has only an
   * `exact` form.
   */
  readonly deniesDecoded?: boolean
  /**
   * Whether the permission denies a path that contains a dot segment (`.` or `..`). Normalization removes dot segments,
   * so they occur only in the raw path.
   */
  readonly deniesDots?: boolean
}

/** Memoized because the built-in sidecar needs the conditions for every request. */
const cached = new ObjectIdentityMemo<readonly (PathMatchers | undefined)[]>()

/**
 * Returns a permission's path conditions, or undefined if it has none.
 *
 * @param grants - whether a match allows the request
 */
export function buildPathMatchers(http: HttpPermission, grants: boolean): PathMatchers | undefined {
  return cached.get([http], () => [matchersOf(http, false), matchersOf(http, true)])[Number(grants)]
}

function matchersOf(http: HttpPermission, grants: boolean): PathMatchers | undefined {
  const spellings = (condition: StringMatchCondition) => (grants ? [condition] : inAnyPathSpelling(condition))
  if (http.PathExact === '' && http.PathPrefix === '') {
    if (http.PathRegex === '') return undefined
    const regexes = spellings({ Regex: http.PathRegex })
    return { literal: regexes, exact: regexes, generous: regexes }
  }
  const { literal, exact, generous, ...flags } = conditionsOf(http, grants)
  return { literal: spellings(literal), exact: spellings(exact), generous: spellings(generous), ...flags }
}

function conditionsOf({ PathExact, PathPrefix }: HttpPermission, grants: boolean): PathMatchers<StringMatchCondition> {
  const path = PathExact || PathPrefix
  const condition = (reading: (path: string) => string): StringMatchCondition =>
    PathExact === '' ? { Prefix: prefixReading(path, reading) } : { Exact: reading(path) }
  const literal = PathExact === '' ? { Prefix: path } : { Exact: path }
  if (grants) return { literal, exact: condition(exactReading), generous: condition(generousReading) }
  // A permission that denies `/../`, `//` or `/a;` targets that exact spelling, not everything under `/` or `/a`.
  const plain = fullyDecoded(path)
  if (/\/\.\.?\/$/.test(PathExact === '' || plain.endsWith('/') ? plain : `${plain}/`)) {
    const spelled = condition((text) => decoded(escaped(text), UNRESERVED))
    return { literal, exact: spelled, generous: spelled, deniesDots: true }
  }
  const exact = condition(exactReading)
  if (/\/\/|[;\\]/.test(plain)) return { literal, exact, generous: exact }
  // Skip the decoded match if the path contains `%2F` or `%25`, so that denying `/a%2F` does not deny `/a/b`.
  const deniesDecoded = !/%2[f5]/i.test(path) && exactReading(path) !== generousReading(path)
  return { literal, exact, generous: condition(generousReading), deniesDecoded }
}

/**
 * Normalizes a path prefix with `reading`, treating the last segment as incomplete: `/.` is a prefix of `/.git`, not a
 * dot segment.
 */
function prefixReading(prefix: string, reading: (path: string) => string): string {
  const continued = reading(`${prefix}\u0001`)
  return continued.endsWith('%01') ? continued.slice(0, -3) : continued
}

/** Returns the path as Envoy forwards it with `normalize_path`. */
export const normalizedPath = (path: string): string =>
  withoutDots(decoded(escaped(path), UNRESERVED, (code) => code).replaceAll('\\', '/'))

const exactReading = (path: string): string => withoutDots(decoded(escaped(path), UNRESERVED))

function generousReading(path: string): string {
  const plain = fullyDecoded(path)
    .replaceAll('\\', '/')
    .replace(/;[^/]*/g, '')
    .replace(/\/{2,}/g, '/')
  return withoutDots(plain)
}

function fullyDecoded(path: string): string {
  let text = escaped(path)
  for (let times = 0; times < MAX_PERCENT_DECODE_PASSES; times++) text = decoded(text, PRINTABLE)
  return text
}

/** Percent-encodes the characters that a path must not contain. */
const escaped = (path: string): string => path.toWellFormed().replace(/[^!-~]|["<>^`{|}]/gu, encodeURIComponent)

/** Percent-decodes the characters that match `wanted`. `kept` formats the escapes that stay encoded. */
function decoded(path: string, wanted: RegExp, kept = (code: string) => code.toUpperCase()): string {
  return path.replace(/%[0-9A-Fa-f]{2}/g, (code) => {
    const character = String.fromCharCode(Number.parseInt(code.slice(1), 16))
    return wanted.test(character) ? character : kept(code)
  })
}

/** Resolves `.` and `..` segments (RFC 3986 §5.2.4). */
function withoutDots(path: string): string {
  const kept: string[] = []
  const segments = path.split('/').slice(1)
  for (const [index, segment] of segments.entries()) {
    const isLast = index === segments.length - 1
    if (segment === '..') kept.pop()
    if (segment !== '.' && segment !== '..') kept.push(segment)
    else if (isLast) kept.push('')
  }
  return `/${kept.join('/')}`
}
