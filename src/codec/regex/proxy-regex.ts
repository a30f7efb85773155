/**
 * Validates and matches the RE2 patterns of config entries. Envoy compiles them with C++ RE2, and the built-in sidecar
 * compiles them with re2js, so a pattern is valid only if both engines accept it.
 */

import { BoundedMap } from '#base'
import { FilterEvaluationBudget } from '../bexpr/bexpr-budget.ts'
import { createCostLimitedMatcher } from '../bexpr/bexpr-regex.ts'
import { parseRegex, RegexCompileError, type RegexLimits } from './re2-parse.ts'

/**
 * Size limits for a pattern, chosen so that Envoy can compile it. With its default memory limit of 8 MiB, C++ RE2 fails
 * at about 700,000 instructions.
 */
const LIMITS: RegexLimits = { characters: 16_384, states: 50_000, byteStates: 650_000 }

/**
 * Unicode classes that re2js knows but C++ RE2 does not: properties, and scripts that are newer than the Unicode tables
 * of C++ RE2.
 */
const UNKNOWN_TO_ENVOY = new Set(
  `Cn LC Lc Ascii Assigned Unknown ASCII_Hex_Digit Alphabetic Dash Emoji Emoji_Component Emoji_Modifier Emoji_Modifier_Base
  Emoji_Presentation Extended_Pictographic Hex_Digit Lowercase Math Quotation_Mark Terminal_Punctuation Uppercase White_Space
  Beria_Erfe Garay Gurung_Khema Kirat_Rai Ol_Onal Sidetic Sunuwar Tai_Yo Todhri Tolong_Siki Tulu_Tigalari`.split(/\s+/),
)
/**
 * Matches one escape in a pattern: quoted text (`\Q…\E`), a Unicode class, a hexadecimal or octal code, or any other
 * escaped character.
 */
const ESCAPE = /\\(?:Q.*?(?:\\E|$)|[pP]\{\^?(\w+)\}|x\{([0-9a-fA-F]+)\}|([0-7]{3})|.)/gs
const MAX_BYTE = 0xff

/**
 * Checks that every supported Envoy and the built-in sidecar can compile a pattern.
 *
 * @param work - budget charged for the check; share one budget to bound the work across many patterns
 * @throws RegexCompileError
 */
export function checkProxyRegex(pattern: string, work = new FilterEvaluationBudget()): void {
  parseRegex(pattern, { limits: LIMITS, work })
  for (const [sequence, unicodeClass = '', hex = '0', octal = '0'] of pattern.matchAll(ESCAPE)) {
    if (UNKNOWN_TO_ENVOY.has(unicodeClass))
      throw new RegexCompileError(`invalid character class range: \`${sequence}\``)
    if (Number.parseInt(hex, 16) > MAX_BYTE || Number.parseInt(octal, 8) > MAX_BYTE) {
      throw new RegexCompileError(`invalid escape sequence (Envoy only matches byte values up to 255): \`${sequence}\``)
    }
  }
  // Parse the pattern again under the strictest interpretation: newer Envoy versions read it as Latin-1, and C++ RE2
  // applies its limit on nested repetition counts even inside `{0}`.
  const strictest = Buffer.from(pattern)
    .toString('latin1')
    .replace(/(?<!\\x)\{0(?:,0)?\}/g, '{1}')
  if (strictest !== pattern) parseRegex(strictest, { limits: { ...LIMITS, characters: strictest.length }, work })
}

/** Maximum bytes of DFA states per cached pattern. */
const DFA_CACHE_BYTES = 1024 * 1024
const MAX_CACHED_PATTERNS = 128
const MAX_CACHED_STATES = 200_000

interface CachedRegex {
  readonly matches: ReturnType<typeof createCostLimitedMatcher> | RegexCompileError
  readonly states: number
}

/** LRU cache, least recently used first. */
const cache = new BoundedMap<string, CachedRegex>({
  maxEntries: MAX_CACHED_PATTERNS,
  maxWeight: MAX_CACHED_STATES,
  weigh: ({ states }) => states,
})

/**
 * Whether a pattern matches the entire text. Compiled patterns are cached, because a proxy matches the same few
 * patterns against every request.
 *
 * @throws RegexCompileError
 * @throws HanseError FILTER_TOO_COSTLY
 */
export function proxyRegexMatches(pattern: string, text: string): boolean {
  const { matches } = cache.touchOrCreate(pattern, compileWhole)
  if (matches instanceof RegexCompileError) throw matches
  return matches(text, new FilterEvaluationBudget())
}

function compileWhole(pattern: string): CachedRegex {
  try {
    const parsed = parseRegex(pattern, {
      limits: LIMITS,
      work: new FilterEvaluationBudget(),
      whole: true,
      cacheBytes: DFA_CACHE_BYTES,
    })
    return { matches: createCostLimitedMatcher(parsed), states: parsed.states }
  } catch (thrown) {
    if (!(thrown instanceof RegexCompileError)) throw thrown
    return { matches: thrown, states: 0 }
  }
}
