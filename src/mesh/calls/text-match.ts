/**
 * String matchers that intentions and routes use for paths, headers and query parameters.
 */
import { proxyRegexMatches } from '#codec'

/** A string matcher. Config entries set one field; if none is set, every string matches. */
export interface StringMatchCondition {
  readonly Present?: boolean
  readonly Exact?: string
  readonly Prefix?: string
  readonly Suffix?: string
  readonly Contains?: string
  readonly Regex?: string
  readonly IgnoreCase?: boolean
}

/** A single comparison of a string. Unlike in a StringMatchCondition, the value may be empty. */
export interface TextMatch {
  readonly type: 'exact' | 'regex' | 'prefix' | 'suffix' | 'contains'
  readonly value: string
  readonly ignoreCase?: boolean
}

/** Returns the comparison that a condition selects; undefined if the value only has to be present. */
export function resolveTextMatch(condition: StringMatchCondition): TextMatch | undefined {
  const { Exact, Prefix, Suffix, Contains, Regex, IgnoreCase: ignoreCase } = condition
  if (Exact) return { type: 'exact', value: Exact, ignoreCase }
  if (Regex) return { type: 'regex', value: Regex }
  if (Prefix) return { type: 'prefix', value: Prefix, ignoreCase }
  if (Suffix) return { type: 'suffix', value: Suffix, ignoreCase }
  return Contains ? { type: 'contains', value: Contains, ignoreCase } : undefined
}

/**
 * Whether a string matches a condition.
 *
 * @param ifTooCostly - the result for a regex that exceeds the matching budget
 */
export function matchesStringCondition(condition: StringMatchCondition, text: string, ifTooCostly: boolean): boolean {
  const { Exact, Prefix, Suffix, Contains, Regex, IgnoreCase } = condition
  // Lower-case only ASCII letters, as Envoy does.
  const folded = (either: string) => (IgnoreCase ? either.replace(/[A-Z]+/g, (upper) => upper.toLowerCase()) : either)
  const found = folded(text)
  if (Exact) return found === folded(Exact)
  if (Regex) return isFullRegexMatch(Regex, text, ifTooCostly)
  if (Prefix) return found.startsWith(folded(Prefix))
  if (Suffix) return found.endsWith(folded(Suffix))
  return !Contains || found.includes(folded(Contains))
}

/** Whether a condition only tests for presence. */
export const isPresenceOnly = ({ Exact, Prefix, Suffix, Contains, Regex }: StringMatchCondition): boolean =>
  !(Exact || Prefix || Suffix || Contains || Regex)

/**
 * Whether a regex matches the entire string.
 *
 * @param ifTooCostly - the result for a regex that exceeds the matching budget or is invalid. Only a config entry
 *   written by an earlier Hanse version can contain an invalid regex.
 */
export function isFullRegexMatch(pattern: string, text: string, ifTooCostly: boolean): boolean {
  try {
    return proxyRegexMatches(pattern, text)
  } catch {
    return ifTooCostly
  }
}
