/**
 * A lookup table for exact and prefix ACL rules: finds the rule for a name, and checks all rules under a prefix.
 *
 * An exact match beats any prefix, and the longest prefix wins. Prefixes are sorted and each points to its longest
 * enclosing prefix, so a check is one hash lookup and one binary search, regardless of the number of rules.
 */
import type { AccessLevel } from './rules.ts'

/**
 * Access levels in ascending precedence, for when two of a token's policies have a rule for the same name. Deny wins
 * over write, write over list, and list over read.
 */
const PRECEDENCE: readonly AccessLevel[] = ['read', 'list', 'write', 'deny']

/** Returns the level with the higher precedence. */
export function higherPrecedenceLevel(left: AccessLevel | undefined, right: AccessLevel): AccessLevel {
  if (left === undefined) return right
  return PRECEDENCE.indexOf(right) > PRECEDENCE.indexOf(left) ? right : left
}

/** One name's rule, merged over all policies. */
export interface RuleTableEntry {
  readonly name: string
  readonly prefix: boolean
  readonly level: AccessLevel
}

/** The exact and prefix rules of one resource type, merged and sorted for fast checks. */
export class RuleTable {
  readonly #exact = new Map<string, AccessLevel>()
  /**
   * Parallel arrays: the sorted prefixes, the access level of each prefix, and the index of each prefix's longest
   * enclosing prefix (-1 for none).
   */
  readonly #prefixes: readonly string[]
  readonly #levels: readonly AccessLevel[]
  readonly #parents: readonly number[]

  constructor(entries: Iterable<RuleTableEntry>) {
    const prefixes = new Map<string, AccessLevel>()
    for (const { name, prefix, level } of entries) {
      const into = prefix ? prefixes : this.#exact
      into.set(name, higherPrecedenceLevel(into.get(name), level))
    }
    const sorted = [...prefixes].sort(([left], [right]) => (left < right ? -1 : 1))
    this.#prefixes = sorted.map(([name]) => name)
    this.#levels = sorted.map(([, level]) => level)
    this.#parents = parentIndexes(this.#prefixes)
  }

  /** Returns the effective level for `name`, or undefined if no rule matches. */
  level(name: string): AccessLevel | undefined {
    return this.#exact.get(name) ?? this.prefixLevel(name)
  }

  exactLevel(name: string): AccessLevel | undefined {
    return this.#exact.get(name)
  }

  /** Returns the access level of the longest prefix rule that matches `name`. */
  prefixLevel(name: string): AccessLevel | undefined {
    let low = 0
    let high = this.#prefixes.length
    while (low < high) {
      const middle = (low + high) >> 1
      if (at(this.#prefixes, middle, '') <= name) low = middle + 1
      else high = middle
    }
    // Every matching prefix is either the last entry that sorts at or before `name`, or one of that entry's enclosing
    // prefixes.
    let index = low - 1
    while (index >= 0 && !name.startsWith(at(this.#prefixes, index, ''))) index = at(this.#parents, index, -1)
    return index < 0 ? undefined : this.#levels[index]
  }

  /**
   * Whether `passes` accepts the level of every rule under `prefix`. The caller must check the level of `prefix`
   * itself.
   */
  everyBelow(prefix: string, passes: (level: AccessLevel) => boolean): boolean {
    for (const [name, level] of this.#exact) if (name.startsWith(prefix) && !passes(level)) return false
    return this.#prefixes.every((name, index) => !name.startsWith(prefix) || passes(at(this.#levels, index, 'deny')))
  }

  someBelow(prefix: string, passes: (level: AccessLevel) => boolean): boolean {
    return !this.everyBelow(prefix, (level) => !passes(level))
  }

  /** Returns, for each rule, a name that the rule matches. */
  sampleNames(): readonly string[] {
    return [...this.#exact.keys(), ...this.#prefixes.map((prefix) => `${prefix}*`)]
  }

  some(passes: (level: AccessLevel) => boolean): boolean {
    for (const level of this.#exact.values()) if (passes(level)) return true
    return this.#levels.some(passes)
  }
}

function parentIndexes(sorted: readonly string[]): number[] {
  const out: number[] = []
  for (const [index, name] of sorted.entries()) {
    let parent = index - 1
    while (parent >= 0 && !name.startsWith(at(sorted, parent, ''))) parent = at(out, parent, -1)
    out.push(parent)
  }
  return out
}

function at<T>(list: readonly T[], index: number, missing: T): T {
  return list[index] ?? missing
}
