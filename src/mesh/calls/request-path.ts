/**
 * The readings of a request path that intentions are matched against.
 *
 * `/public/..%2fadmin`, `//admin` and `/admin;x` are not the string `/admin`, but some servers route them there. So a path has two
 * readings: the exact one (RFC 3986 normalisation), and the generous one of a server that decodes and merges all it can.
 *
 * Envoy computes the same readings in xds/resources/request-reader.ts. Change both together.
 */
import { MadeOnce } from '#base'
import type { HttpPermission } from '#codec'
import type { TextCondition } from './text-match.ts'

/** How often a generous server percent-decodes a path at most. */
export const MAX_DECODINGS = 3
const UNRESERVED = /^[A-Za-z0-9._~-]$/
/** Control characters stay encoded: `.` in a regex does not match a line break. */
const PRINTABLE = /^[ -~]$/
/** Most paths: without escapes, parameters, dot segments and empty segments they have one reading. */
const PLAIN = /^(?!.*\/[/.])\/[\w/.~-]*$/
/** Characters that clients should encode, and Envoy may. */
const UNSAFE = /["<>^`{|}]/
const VALID = /^\/(?:[!"$&-~]|%(?!00)[0-9A-Fa-f]{2})*$/

/** The readings of a path, without duplicates. `generous` has only those that differ from the exact reading. */
export interface PathReadings {
  /** The text that an application may receive, which a deny has to match too. */
  readonly literal: readonly string[]
  readonly exact: readonly string[]
  readonly generous: readonly string[]
}

/**
 * The readings of a request target without its query; undefined if it is no path (`*`, `http://…`), has a malformed escape, `%00`, a
 * fragment, a space or a character outside ASCII.
 *
 * Envoy normalises a path first and forwards the result. That result is read here too, so nothing passes that Envoy would deny.
 */
export function readPath(target: string): PathReadings | undefined {
  const [path = ''] = target.split('?', 1)
  if (PLAIN.test(path)) return { literal: [path], exact: [path], generous: [] }
  if (!VALID.test(path)) return undefined
  const [exact, generous] = [new Set<string>(), new Set<string>()]
  // Envoy 1.40 takes `..;x` for a dot segment, and 1.36 does not.
  const withoutDotParameters = path.replace(/([/\\](?:\.|%2e){1,2});[^/\\]*/gi, '$1')
  const forwarded = [normalizedPath(path), normalizedPath(withoutDotParameters)]
  for (const form of new Set([path, ...forwarded])) {
    const [strict, loose] = [exactReading(form), generousReading(form)]
    exact.add(strict)
    if (loose !== strict) generous.add(loose)
  }
  // The built-in sidecar forwards these characters unescaped, also in parts of a path that the other readings drop.
  const unescaped = UNSAFE.test(path) ? [path, decoded(path, UNRESERVED)] : []
  return { literal: [...new Set([...forwarded, ...unescaped])], exact: [...exact], generous: [...generous] }
}

/** What the path of a permission requires of each reading. */
export interface PathConditions {
  /** For the path as the application receives it: in a deny, and where normalisation is turned off. */
  readonly literal: TextCondition
  readonly exact: TextCondition
  readonly generous: TextCondition
  /** Whether `generous` also applies to the exact reading: a deny of `/a%40b` denies `/a@b`, which has no other reading. */
  readonly deniesDecoded?: boolean
  /** Whether this is a deny of a dot segment, which only the path as it was sent can have. */
  readonly deniesDots?: boolean
}

/** The built-in sidecar needs them for every request. */
const cached = new MadeOnce<readonly (PathConditions | undefined)[]>()

/**
 * The conditions of a permission on the path; undefined if it has none.
 *
 * @param grants - whether a match lets the request in
 */
export function pathConditions(http: HttpPermission, grants: boolean): PathConditions | undefined {
  return cached.get([http], () => [conditionsOf(http, false), conditionsOf(http, true)])[Number(grants)]
}

function conditionsOf(http: HttpPermission, grants: boolean): PathConditions | undefined {
  const { PathExact, PathPrefix, PathRegex: Regex } = http
  const path = PathExact || PathPrefix
  if (path === '') return Regex === '' ? undefined : { literal: { Regex }, exact: { Regex }, generous: { Regex } }
  const condition = (reading: (path: string) => string): TextCondition =>
    PathExact === '' ? { Prefix: prefixReading(path, reading) } : { Exact: reading(path) }
  const literal = PathExact === '' ? { Prefix: path } : { Exact: path }
  if (grants) return { literal, exact: condition(exactReading), generous: condition(generousReading) }
  // A deny of `/../`, `//` or `/a;` is about that spelling, and not about all of `/` or `/a`.
  const plain = fullyDecoded(path)
  if (/\/\.\.?\/$/.test(PathExact === '' || plain.endsWith('/') ? plain : `${plain}/`)) {
    const spelled = condition((text) => decoded(escaped(text), UNRESERVED))
    return { literal, exact: spelled, generous: spelled, deniesDots: true }
  }
  const exact = condition(exactReading)
  if (/\/\/|[;\\]/.test(plain)) return { literal, exact, generous: exact }
  // A deny of `/a%2F` leaves `/a/b` alone.
  const deniesDecoded = !/%2[f5]/i.test(path) && exactReading(path) !== generousReading(path)
  return { literal, exact, generous: condition(generousReading), deniesDecoded }
}

/** The last segment of a prefix is incomplete: `/.` stands for `/.git`, and is no dot segment. */
function prefixReading(prefix: string, reading: (path: string) => string): string {
  const continued = reading(`${prefix}\u0001`)
  return continued.endsWith('%01') ? continued.slice(0, -3) : continued
}

/** The path as Envoy's `normalize_path` forwards it. */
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
  for (let times = 0; times < MAX_DECODINGS; times++) text = decoded(text, PRINTABLE)
  return text
}

/** Percent-encodes the characters that a path must not contain. */
const escaped = (path: string): string => path.toWellFormed().replace(/[^!-~]|["<>^`{|}]/gu, encodeURIComponent)

/** @param kept - how an escape is written that stays encoded */
function decoded(path: string, wanted: RegExp, kept = (code: string) => code.toUpperCase()): string {
  return path.replace(/%[0-9A-Fa-f]{2}/g, (code) => {
    const character = String.fromCharCode(Number.parseInt(code.slice(1), 16))
    return wanted.test(character) ? character : kept(code)
  })
}

/** Removes `.` and `..` with what they stand for (RFC 3986 §5.2.4). */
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
