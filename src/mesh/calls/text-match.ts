/**
 * Conditions on a text, as intentions and routes have them for paths, headers and query parameters.
 */
import { proxyRegexMatches } from '#codec'

/** A condition. Entries set one field; with none, every text matches. */
export interface TextCondition {
  readonly Present?: boolean
  readonly Exact?: string
  readonly Prefix?: string
  readonly Suffix?: string
  readonly Contains?: string
  readonly Regex?: string
  readonly IgnoreCase?: boolean
}

/**
 * Whether a text fulfils a condition.
 *
 * @param ifTooCostly - what a pattern counts as that takes too long to match
 */
export function textFits(condition: TextCondition, text: string, ifTooCostly: boolean): boolean {
  const { Exact, Prefix, Suffix, Contains, Regex, IgnoreCase } = condition
  // Envoy ignores the case of ASCII letters only.
  const folded = (either: string) => (IgnoreCase ? either.replace(/[A-Z]+/g, (upper) => upper.toLowerCase()) : either)
  const found = folded(text)
  if (Exact) return found === folded(Exact)
  if (Regex) return matchesWhole(Regex, text, ifTooCostly)
  if (Prefix) return found.startsWith(folded(Prefix))
  if (Suffix) return found.endsWith(folded(Suffix))
  return !Contains || found.includes(folded(Contains))
}

/** Whether a condition asks only for presence. */
export const isAboutPresence = ({ Exact, Prefix, Suffix, Contains, Regex }: TextCondition): boolean =>
  !(Exact || Prefix || Suffix || Contains || Regex)

/**
 * Whether a pattern matches a text from its beginning to its end.
 *
 * @param ifTooCostly - also the result for an invalid pattern, which only an entry of an earlier release can have
 */
export function matchesWhole(pattern: string, text: string, ifTooCostly: boolean): boolean {
  try {
    return proxyRegexMatches(pattern, text)
  } catch {
    return ifTooCostly
  }
}
