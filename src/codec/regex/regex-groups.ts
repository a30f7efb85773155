/**
 * Capture groups of an RE2 pattern, with RE2's leftmost-first match semantics.
 *
 * Capturing cannot use the DFA, so the work is bounded by limiting the size of both pattern and text.
 */

import { FilterEvaluationBudget } from '../bexpr/bexpr-budget.ts'
import { FILTER_REGEX_LIMITS } from '../bexpr/bexpr-regex.ts'
import { parseRegex, re2 } from './re2-parse.ts'

/**
 * Maximum states of a capturing pattern. In the worst case, the captures of every state are copied for every character
 * of the text.
 */
export const MAX_CAPTURING_REGEX_STATES = 1000
/** Maximum length of a matched text, in characters. */
export const MAX_CAPTURING_REGEX_INPUT_LENGTH = 1024

/**
 * Compiles a pattern with capture groups.
 *
 * @returns a function that returns the full match and each group (empty if the group did not participate), or undefined
 *   if nothing matches or the text is longer than MAX_CAPTURING_REGEX_INPUT_LENGTH
 * @throws RegexCompileError
 */
export function compileCapturingRegex(pattern: string): (text: string) => readonly string[] | undefined {
  parseRegex(pattern, {
    limits: { ...FILTER_REGEX_LIMITS, states: MAX_CAPTURING_REGEX_STATES },
    work: new FilterEvaluationBudget(),
  })
  const regex = re2().RE2JS.compile(pattern)
  return (text) => {
    if (text.length > MAX_CAPTURING_REGEX_INPUT_LENGTH) return undefined
    const matcher = regex.matcher(text)
    if (!matcher.find()) return undefined
    return Array.from({ length: regex.groupCount() + 1 }, (_, group) => matcher.group(group) ?? '')
  }
}
