/**
 * RE2 regular expressions, matched by re2js in linear time and within a work budget.
 *
 * Linear time is not cheap enough for a client-supplied pattern: one character can cost as many steps as the pattern
 * has states. re2js has no budget, so this file charges a `FilterEvaluationBudget` for each DFA state that re2js
 * builds. A character that follows a cached transition costs one step. For capture groups, see regex-groups.ts.
 */

import { type ParsedRegex, parseRegex, RegexCompileError, type RegexLimits } from '../regex/re2-parse.ts'
import { FilterEvaluationBudget } from './bexpr-budget.ts'

/** Size limits for the regular expressions in filters, user events, prepared queries and templates. */
export const FILTER_REGEX_LIMITS: RegexLimits = { characters: 1000, states: 5000, byteStates: 1_000_000 }

/** Base cost of building a DFA state. Each instruction in the state adds to it. */
const STEPS_PER_DFA_STATE = 40
const STEPS_PER_INSTRUCTION = 6

/**
 * Compiles a pattern.
 *
 * @param work - budget that is charged for the pattern's states and for the steps of each match
 * @returns a function that tests whether the pattern matches anywhere in a text, and throws FILTER_TOO_COSTLY when the
 *   budget is exhausted
 * @throws RegexCompileError
 */
export function compileRegex(pattern: string, work = new FilterEvaluationBudget()): (text: string) => boolean {
  const parsed = parseRegex(pattern, { limits: FILTER_REGEX_LIMITS, work })
  if (!work.addStates(parsed.states + 1)) throw new RegexCompileError('expression too large')
  const matches = createCostLimitedMatcher(parsed)
  return (text) => matches(text, work)
}

/**
 * Compiles a parsed pattern into a match function. That function charges the `work` budget passed to it, and throws
 * FILTER_TOO_COSTLY when the budget is exhausted.
 */
export function createCostLimitedMatcher({
  set,
  states,
}: ParsedRegex): (text: string, work: FilterEvaluationBudget) => boolean {
  set.compile()
  const { dfa } = set
  let charged = new FilterEvaluationBudget()
  let characters = 0
  const closure = dfa.closure.bind(dfa)
  dfa.closure = (from, flags) => {
    const reached = closure(from, flags)
    charged.take(STEPS_PER_DFA_STATE + reached.pcs.length * STEPS_PER_INSTRUCTION)
    return reached
  }
  const allocTable = dfa.allocTable.bind(dfa)
  dfa.allocTable = (state, anchor) => {
    charged.take(dfa.numClasses)
    return allocTable(state, anchor)
  }
  const matchSet = dfa.matchSet.bind(dfa)
  dfa.matchSet = (input, position, anchor) => {
    const found = matchSet(input, position, anchor)
    // re2js gave up on its DFA because the state cache is thrashing, and will match the whole text again with its NFA.
    // Charge the budget for that second pass.
    if (found === null) charged.take(characters * states)
    return found
  }
  return (text, work) => {
    charged = work
    characters = text.length
    work.take(characters)
    return set.match(text).length > 0
  }
}
