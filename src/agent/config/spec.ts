/**
 * The schema of the configuration key table. Each row has a key's type, default and description, and whether Hanse uses
 * the key.
 *
 * The table is the single source for decoding, warnings, key suggestions, reload and docs/reference/configuration.md.
 */

export type ConfigValueType =
  | 'string'
  | 'bool'
  | 'int'
  | 'float'
  | 'duration'
  | 'strings'
  | 'string map'
  | 'lists by name'
  | 'durations by name'
  | 'object'
  | 'objects'
  | 'objects by name'
  | 'any'

export interface ConfigKeySpec {
  readonly kind: ConfigValueType
  /**
   * `used`: the key has an effect. `known`: a Consul key that Hanse ignores with a warning. An ignored key is never
   * security-relevant.
   */
  readonly status: 'used' | 'known'
  /** Default value. Durations are in milliseconds. */
  readonly default?: string | number | boolean
  /** Description of the default for the documentation, used if the default is not a fixed value. */
  readonly unset?: string
  readonly about?: string
  /** Set if a reload applies changes to this key, without a restart. */
  readonly reload?: true
  /** The nested keys, if the value is an object, a list of objects or a map of objects. */
  readonly keys?: ConfigKeyTable
  /** Set if the key's value is a secret, which is redacted wherever values are printed. */
  readonly secret?: true
  /** For an ignored (`known`) key: the value that Hanse always uses. */
  readonly always?: FixedSetting
}

/** A Consul setting that has a fixed value in Hanse, regardless of the configuration. */
export interface FixedSetting {
  readonly value: string | number | boolean
  /**
   * If set, configuring any other value fails with this message instead of causing a warning. Used for settings that
   * would enable a security restriction that Hanse does not implement.
   */
  readonly refused?: string
}

export type ConfigKeyTable = Readonly<Record<string, ConfigKeySpec>>

type Extra = Partial<Pick<ConfigKeySpec, 'default' | 'unset' | 'reload' | 'secret'>>

/** Declares a key that has an effect. */
export function supportedKey(kind: ConfigValueType, about: string, extra: Extra = {}): ConfigKeySpec {
  return { kind, status: 'used', about, ...extra }
}

/** Declares a section in which at least some keys have an effect. */
export function supportedSection(
  about: string,
  keys: ConfigKeyTable,
  kind: 'object' | 'objects' | 'objects by name' = 'object',
  extra: Extra = {},
): ConfigKeySpec {
  return { kind, status: 'used', about, keys, ...extra }
}

const SHORT_KINDS: Readonly<Record<string, ConfigValueType>> = {
  s: 'string',
  b: 'bool',
  i: 'int',
  f: 'float',
  d: 'duration',
  l: 'strings',
  m: 'string map',
  lm: 'lists by name',
  dm: 'durations by name',
  any: 'any',
}

/**
 * Declares Consul keys that Hanse ignores, as `name:kind` pairs. The kinds are `s` (string), `b` (boolean), `i`
 * (integer), `f` (float), `d` (duration), `l` (list of strings), `m` (map of strings), `lm` (map of lists), `dm` (map
 * of durations) and `any`.
 */
export function ignoredKeys(pairs: string): Record<string, ConfigKeySpec> {
  const table: Record<string, ConfigKeySpec> = {}
  for (const pair of pairs.trim().split(/\s+/)) {
    const [name = '', short = ''] = pair.split(':')
    const kind = SHORT_KINDS[short]
    if (!kind) throw new RangeError(`key table: "${pair}" has no kind`)
    table[name] = { kind, status: 'known' }
  }
  return table
}

/**
 * Declares a Consul key that has a fixed value in Hanse. Configuring another value causes a warning. If `refused` is
 * given, another value causes a startup error instead, so that no one relies on a restriction that is not enforced.
 */
export function fixedValueKey(value: FixedSetting['value'], refused?: string): ConfigKeySpec {
  const kind = typeof value === 'boolean' ? 'bool' : typeof value === 'number' ? 'int' : 'string'
  return { kind, status: 'known', always: refused === undefined ? { value } : { value, refused } }
}

/** Declares a Consul section that Hanse ignores. */
export function ignoredSection(keys: ConfigKeyTable, kind: 'object' | 'objects' = 'object'): ConfigKeySpec {
  return { kind, status: 'known', keys }
}

/**
 * Finds a key's canonical name, trying an exact match and then a case-insensitive match. In service and check
 * definitions, underscores are ignored too, so `EnableTagOverride` matches `enable_tag_override`.
 */
export function findCanonicalConfigKey(table: ConfigKeyTable, key: string, camel: boolean): string | undefined {
  if (Object.hasOwn(table, key)) return key
  const fold = (text: string) => (camel ? text.toLowerCase().replaceAll('_', '') : text.toLowerCase())
  const folded = fold(key)
  return Object.keys(table).find((name) => fold(name) === folded)
}

/** Maximum edit distance that is still considered a typo. */
const MAX_NEAREST_DISTANCE = 5

/** Suggests the closest known key for an unknown key, or undefined if none is close. */
export function suggestSimilarKey(table: ConfigKeyTable, key: string): string | undefined {
  let best: string | undefined
  let bestDistance = Math.min(MAX_NEAREST_DISTANCE, Math.ceil(key.length / 2)) + 1
  for (const name of Object.keys(table)) {
    const distance = editDistance(key.slice(0, 80).toLowerCase(), name, bestDistance)
    if (distance < bestDistance) {
      best = name
      bestDistance = distance
    }
  }
  return best
}

/** Levenshtein distance, counting an adjacent transposition as one edit. Stops at `limit`. */
function editDistance(left: string, right: string, limit: number): number {
  if (Math.abs(left.length - right.length) >= limit) return limit
  let beforePrevious: number[] = []
  let previous = Array.from({ length: right.length + 1 }, (_, index) => index)
  for (let row = 1; row <= left.length; row++) {
    const current = [row]
    for (let column = 1; column <= right.length; column++) {
      const same = left[row - 1] === right[column - 1]
      let cost = Math.min(
        (previous[column] ?? 0) + 1,
        (current[column - 1] ?? 0) + 1,
        (previous[column - 1] ?? 0) + (same ? 0 : 1),
      )
      if (row > 1 && column > 1 && left[row - 1] === right[column - 2] && left[row - 2] === right[column - 1]) {
        cost = Math.min(cost, (beforePrevious[column - 2] ?? 0) + 1)
      }
      current.push(cost)
    }
    beforePrevious = previous
    previous = current
  }
  return previous[right.length] ?? limit
}
