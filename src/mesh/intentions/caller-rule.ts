/**
 * Evaluates the intentions of one destination for all sources at once.
 */
import { foldCase, matchingIntentionPatterns, ObjectIdentityMemo } from '#base'
import type { ServiceIntentions } from '#codec'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { evaluateIntentions, type IntentionQuery, intentionsFromConfigEntry } from './view.ts'

/** Decides who may call one destination. */
export interface CallerRule {
  /** The case-folded names and wildcards that may be treated differently from the next wider wildcard. */
  sources(): readonly string[]
  /** @param patterns - the result of `matchingIntentionPatterns()` for the source */
  admits(patterns: readonly string[]): boolean
}

/** The inputs of a decision, other than its source and destination. */
export type CallerRuleQuery = Omit<IntentionQuery, 'source'>

/** The entries for wildcards apply to many destinations. */
const known = new ObjectIdentityMemo<Map<string, ReadonlyMap<string, boolean>>>()

function decisionsOf(entry: ServiceIntentions, query: CallerRuleQuery): ReadonlyMap<string, boolean> {
  const [byQuery, key] = [known.get([entry], () => new Map()), `${query.allowsRequests} ${query.datacenter}`]
  const cached = byQuery.get(key)
  if (cached) return cached
  const bySource = Map.groupBy(intentionsFromConfigEntry(entry), ({ SourceName }) => foldCase(SourceName))
  const decisions = new Map<string, boolean>()
  for (const source of bySource.keys()) {
    const matching = matchingIntentionPatterns(source).flatMap((pattern) => bySource.get(pattern) ?? [])
    const { allowed, intention } = evaluateIntentions(matching, { ...query, source })
    if (intention) decisions.set(source, allowed)
  }
  byQuery.set(key, decisions)
  return decisions
}

/** Returns the rule that a destination's intentions make. It reads only the entries that match the destination. */
export function intentionCallerRule(
  entries: ConfigEntrySource,
  destination: string,
  query: CallerRuleQuery,
): CallerRule {
  const levels = matchingIntentionPatterns(destination)
    .flatMap((name) => entries.get('service-intentions', name) ?? [])
    .map((entry) => decisionsOf(entry, query))
  return {
    sources: () => levels.flatMap((decisions) => [...decisions.keys()]),
    admits(patterns) {
      for (const decisions of levels) {
        const source = patterns.find((pattern) => decisions.has(pattern))
        if (source !== undefined) return decisions.get(source) === true
      }
      return query.defaultAllow
    },
  }
}
