/**
 * Widens a path condition to the spellings that many applications route alike: Express and ASP.NET Core ignore case and
 * a final slash. Denies, a gateway's protected routes and rate limits match these too.
 *
 * The condition changes, and not the request, so Envoy's own matchers suffice.
 */
import { escapeRegex } from '#base'
import { checkProxyRegex, RegexCompileError } from '#codec'
import type { RateLimit } from '../proxy-config/types.ts'
import type { StringMatchCondition } from './text-match.ts'

/** Returns the conditions, one of which a path meets if it meets `condition` in any case, with or without a final slash. */
export function inAnyPathSpelling(condition: StringMatchCondition): readonly StringMatchCondition[] {
  const { Exact, Prefix, Regex } = condition
  if (Regex) {
    const widened = widenedRegex(Regex, '/')
    // The original stays, because a class such as `[^a-z]` matches less if case is ignored.
    return isUsable(widened) ? [condition, { Regex: widened }] : [condition]
  }
  const path = Exact || Prefix || ''
  const anyCase = /[a-z]/i.test(path) && { IgnoreCase: true }
  const other = /[^/]\/$/.test(path) ? path.slice(0, -1) : Exact && !path.endsWith('/') && `${path}/`
  return [{ ...condition, ...anyCase }, ...(other ? [{ Exact: other, ...anyCase }] : [])]
}

/** The parts of an RE2 pattern in which `/` and `$` can occur: quoted text, a class, an escape, or themselves. */
const REGEX_TOKEN = /\\Q.*?(?:\\E|$)|\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]\\])*\]|\\.|[/$]/gs

/** Ends a final `\Q`, which would quote whatever is appended to the pattern. */
const withClosedQuote = (pattern: string): string =>
  pattern.replace(REGEX_TOKEN, (token) => (token.startsWith('\\Q') && !token.endsWith('\\E') ? `${token}\\E` : token))

/** @param slash - the pattern for each slash */
function widenedRegex(pattern: string, slash: string): string {
  const body = withClosedQuote(pattern).replace(REGEX_TOKEN, (token, at: number) => {
    if (token === '$' || token === '\\z') return `(?:${slash}?${token})`
    if (token !== '/' && token !== '\\/') return token
    // `.*/` and `.*//.*` are about slashes, and would match every path without them.
    const isMeant = /(?:\/|\.[*+]\??\)?)$/.test(pattern.slice(Math.max(0, at - 4), at))
    return isMeant ? `(?:${slash})` : `(?:${slash}|$)`
  })
  return `(?i:${body})${slash}?`
}

/** A widened pattern can exceed Envoy's size limit, although the original does not. */
function isUsable(pattern: string): boolean {
  try {
    checkProxyRegex(pattern)
    return true
  } catch (thrown) {
    if (thrown instanceof RegexCompileError) return false
    throw thrown
  }
}

/** The end of a path segment for a lenient server: any parameters, and then slashes in any encoding. */
const SEPARATOR = '(?:(?:(?:;[^/?]*)?(?:/|%2f|%5c))+)'

/**
 * Returns one regex for the spellings of a rate limit's path, because they must share a bucket. Envoy has resolved dot
 * segments and decoded letters by then. Undefined if the limit has no path, or the regex would be too large.
 */
export function rateLimitPathRegex({ PathExact, PathPrefix, PathRegex }: RateLimit): string | undefined {
  const path = PathExact || PathPrefix
  if (path === '' && PathRegex === '') return undefined
  const segments = path.replace(/\/$/, '').split('/').map(escapeRegex).join(SEPARATOR)
  const rest = PathExact ? `${SEPARATOR}?(?:;[^/?]*)?` : path.endsWith('/') ? `(?:${SEPARATOR}.*|;[^/?]*)?` : '.*'
  const regex =
    path === '' ? `(?:${withClosedQuote(PathRegex)})|${widenedRegex(PathRegex, SEPARATOR)}` : `(?i:${segments}${rest})`
  return isUsable(regex) ? regex : undefined
}
