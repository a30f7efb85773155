/**
 * RE2 regular expressions, matched by re2js in time linear in the text and within a budget of work.
 *
 * Linear is not cheap enough for a pattern from a client: a character can cost as much as the pattern has states. re2js
 * has no budget, so this file charges a `FilterWork` for each DFA state that re2js builds. A character that follows a
 * cached transition costs one step. regex-groups.ts returns what groups matched.
 */
import { FilterWork } from './bexpr-work.ts'
import { type ParsedRegex, parseRegex, type RegexLimits, RegexProblem } from './re2-parse.ts'

/** Limits for the patterns of filters, events, queries and templates. */
export const FILTER_REGEX_LIMITS: RegexLimits = { characters: 1000, states: 5000, byteStates: 1_000_000 }

/** Building a DFA state costs this much, and more for each instruction in it. */
const STEPS_PER_DFA_STATE = 40
const STEPS_PER_INSTRUCTION = 6

/**
 * Compiles a pattern.
 *
 * @param work - counts the pattern's states, and the steps of each match
 * @returns whether the pattern matches anywhere in a text; it throws FILTER_TOO_COSTLY when `work` is used up
 * @throws RegexProblem
 */
export function compileRegex(pattern: string, work = new FilterWork()): (text: string) => boolean {
  const parsed = parseRegex(pattern, { limits: FILTER_REGEX_LIMITS, work })
  if (!work.addStates(parsed.states + 1)) throw new RegexProblem('expression too large')
  const matches = meteredMatcher(parsed)
  return (text) => matches(text, work)
}

/** Compiles a parsed pattern. Each match is charged to its `work`, and throws FILTER_TOO_COSTLY when that is used up. */
export function meteredMatcher({ set, states }: ParsedRegex): (text: string, work: FilterWork) => boolean {
  set.compile()
  const { dfa } = set
  let charged = new FilterWork()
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
    // The state cache thrashes, and re2js is about to match the whole text again with its NFA.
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
