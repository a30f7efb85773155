/**
 * Parses an RE2 pattern with re2js and measures it before it is compiled. The size check is needed because re2js
 * accepts programs of a million instructions, which would block the process for seconds.
 */
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { lazy } from '#base'
import type { FilterEvaluationBudget } from '../bexpr/bexpr-budget.ts'
import type * as Engine from './re2-engine.ts'

/** A pattern that cannot be compiled. The message is RE2's: ``missing closing ]: `[a` ``. */
export class RegexCompileError extends Error {}

/** re2js, loaded synchronously at the first call. */
export const re2 = lazy((): typeof Engine =>
  createRequire(import.meta.url)(fileURLToPath(new URL('./re2-engine.ts', import.meta.url))),
)

/** The size of a pattern after `{n,m}` is expanded. */
export interface RegexSize {
  /** Number of re2js instructions. A character class counts as one. */
  readonly states: number
  /**
   * An upper bound on the number of instructions that C++ RE2 would generate. C++ RE2 compiles each character class to
   * ranges of UTF-8 bytes.
   */
  readonly byteStates: number
}

/** Upper bounds for a pattern. */
export interface RegexLimits extends RegexSize {
  readonly characters: number
}

/** A parsed pattern that is within its limits. */
export interface ParsedRegex extends RegexSize {
  /**
   * An RE2Set that contains only this pattern. Unlike the `RE2JS` class, RE2Set can parse without compiling, and
   * matches using only the DFA.
   */
  readonly set: Engine.RE2Set
}

interface ParseOptions {
  readonly limits: RegexLimits
  /** Budget charged for parsing and compiling. */
  readonly work: FilterEvaluationBudget
  /** Whether the pattern must match the entire text. */
  readonly whole?: boolean
  /** Size of the DFA state cache in bytes. */
  readonly cacheBytes?: number
}

/** Parses a pattern and checks its size, without compiling it. @throws RegexCompileError */
export function parseRegex(pattern: string, { limits, work, whole = false, cacheBytes }: ParseOptions): ParsedRegex {
  if (pattern.length > limits.characters) throw new RegexCompileError('expression too long')
  if (!work.tryTake(parseSteps(pattern))) throw new RegexCompileError('expression too large')
  const { RE2Set, RE2JSSyntaxException } = re2()
  const set = new RE2Set(whole ? RE2Set.ANCHOR_BOTH : RE2Set.UNANCHORED, 0, cacheBytes)
  try {
    set.add(pattern)
  } catch (thrown) {
    if (!(thrown instanceof RE2JSSyntaxException)) throw thrown
    throw new RegexCompileError(thrown.message.replace(/^error parsing regexp: /, ''))
  }
  const size = sizeOf(set.regexps[0], new Map())
  const fits = size.states <= limits.states && size.byteStates <= limits.byteStates
  if (!fits || !work.tryTake(size.byteStates)) throw new RegexCompileError('expression too large')
  return { set, ...size }
}

const STEPS_PER_PATTERN = 500
const STEPS_PER_CHARACTER = 30
/**
 * Cost of parser lookahead, in characters per budget step. For some pattern characters, the parser scans the entire
 * rest of the pattern.
 */
const SEARCHED_CHARACTERS_PER_STEP = 100
const STEPS_PER_UNICODE_CLASS = 10_000
const STEPS_PER_REPETITION = 100
const STEPS_PER_FOLDED_CHARACTER = 4
/** The highest code point with a case mapping. */
const MAX_FOLDED = 0x1e943

/**
 * An upper estimate of the parser's work. Three constructs cost far more than their length suggests: Unicode classes,
 * counted repetitions, and case-insensitive ranges, which the parser folds one code point at a time.
 */
function parseSteps(pattern: string): number {
  let steps = STEPS_PER_PATTERN + pattern.length * (STEPS_PER_CHARACTER + pattern.length / SEARCHED_CHARACTERS_PER_STEP)
  steps += (pattern.match(/\\p/gi)?.length ?? 0) * STEPS_PER_UNICODE_CLASS
  for (const [, count] of pattern.matchAll(/[{,](\d{1,4})(?=,?\})/g)) steps += Number(count) * STEPS_PER_REPETITION
  if (!/\(\?[msU]*i/.test(pattern)) return steps
  for (const [, hex, literal] of pattern.matchAll(/-(?:\\x\{([0-9a-fA-F]+)\}|([^\0-\x7f]))/gu)) {
    const last = hex === undefined ? (literal?.codePointAt(0) ?? 0) : Number.parseInt(hex, 16)
    steps += Math.min(last, MAX_FOLDED) * STEPS_PER_FOLDED_CHARACTER
  }
  return steps
}

/**
 * A node of the simplified syntax tree of re2js. When a repetition is expanded, all copies of the repeated expression
 * share one node.
 */
interface SyntaxNode {
  readonly op: number
  readonly subs: readonly SyntaxNode[]
  /** The characters of a literal, or the bounds of each range in a class. */
  readonly runes: ArrayLike<number>
}

const OP = { literal: 2, class: 3, anyButNewline: 4, any: 5, capture: 12, concat: 17 } as const
/**
 * Upper bound of the C++ RE2 instructions (`byteStates`) for one pattern character. The bound also holds for `.`, and
 * for a case-insensitive letter with all its case variants.
 */
const BYTE_STATES_PER_CHARACTER = 12

function sizeOf(node: SyntaxNode, known: Map<SyntaxNode, RegexSize>): RegexSize {
  // Iterate instead of recursing: `a{0,1000}` expands to a tree two thousand nodes deep, and groups can nest such
  // trees.
  for (const pending = [node]; pending.length > 0;) {
    const next = pending.at(-1) ?? node
    const unmeasured = known.has(next) ? [] : next.subs.filter((sub) => !known.has(sub))
    for (const sub of unmeasured) pending.push(sub)
    if (unmeasured.length > 0) continue
    pending.pop()
    if (known.has(next)) continue
    let { states, byteStates } = ownSize(next)
    for (const sub of next.subs) {
      states += known.get(sub)?.states ?? 0
      byteStates += known.get(sub)?.byteStates ?? 0
    }
    known.set(next, { states, byteStates })
  }
  return known.get(node) ?? ownSize(node)
}

function ownSize({ op, subs, runes }: SyntaxNode): RegexSize {
  if (op === OP.literal) return { states: runes.length, byteStates: runes.length * BYTE_STATES_PER_CHARACTER }
  if (op === OP.class) return { states: 1, byteStates: classByteStates(runes) }
  if (op === OP.any || op === OP.anyButNewline) return { states: 1, byteStates: BYTE_STATES_PER_CHARACTER }
  const states = op === OP.concat ? 0 : op === OP.capture ? 2 : Math.max(1, subs.length - 1)
  return { states, byteStates: states }
}

/**
 * Estimates the C++ RE2 instructions for a character class. Each range costs one byte-range instruction and one branch,
 * plus more for each UTF-8 prefix that the range starts or crosses.
 */
function classByteStates(ranges: ArrayLike<number>): number {
  let states = 1
  for (let at = 0; at < ranges.length; at += 2) {
    const [before = 0, first = 0, last = 0] = [ranges[at - 1], ranges[at], ranges[at + 1]]
    states += 2
    for (const bits of last < 0x80 ? [] : [6, 12, 18]) {
      if (before >> bits !== first >> bits) states += 1
      const crossed = (last >> bits) - (first >> bits)
      if (crossed > 0) states += crossed === 1 ? 3 : 6
    }
  }
  return states
}
