/**
 * What the groups of an RE2 pattern matched: the leftmost match, and of these the one that RE2 prefers.
 *
 * Capturing cannot use the DFA, so the work is bounded by the sizes of pattern and text.
 */
import { FILTER_REGEX_LIMITS } from './bexpr-regex.ts'
import { FilterWork } from './bexpr-work.ts'
import { parseRegex, re2 } from './re2-parse.ts'

/** Most states of such a pattern: each may carry its own captures over each character. */
export const MAX_GROUP_STATES = 1000
/** Longest text that is matched, in characters. */
export const MAX_GROUP_TEXT = 1024

/**
 * Compiles a pattern.
 *
 * @returns the texts of the whole match and of each group, empty where one took no part; undefined where nothing matches
 *   or the text is longer than MAX_GROUP_TEXT
 * @throws RegexProblem
 */
export function compileGroups(pattern: string): (text: string) => readonly string[] | undefined {
  parseRegex(pattern, { limits: { ...FILTER_REGEX_LIMITS, states: MAX_GROUP_STATES }, work: new FilterWork() })
  const regex = re2().RE2JS.compile(pattern)
  return (text) => {
    if (text.length > MAX_GROUP_TEXT) return undefined
    const matcher = regex.matcher(text)
    if (!matcher.find()) return undefined
    return Array.from({ length: regex.groupCount() + 1 }, (_, group) => matcher.group(group) ?? '')
  }
}
