/**
 * L4 access matrix of a service, for data planes that need every connection decision up front. Groups all possible
 * callers (downstream services) into classes that the service's intentions treat alike. A caller whose intention has L7
 * permissions counts as denied at L4.
 */
import { foldCase, matchingIntentionPatterns } from '#base'
import { pickHighestPrecedenceRule } from '../intentions/view.ts'
import type { IntentionRule, PublicListener } from '../proxy-config/types.ts'

/** A service's intention rules and default policy. */
export type InboundIntentionPolicy = Pick<PublicListener, 'Rules' | 'DefaultAllow' | 'IsAudited'>

/**
 * Placeholder for all source services or datacenters that appear in no intention rule. The value cannot collide with a
 * valid service or datacenter name.
 */
export const UNLISTED_SOURCE_PLACEHOLDER = ''

/**
 * Returns the caller classes that a source belongs to, most specific first: the source itself, its namespace wildcard
 * if any, then UNLISTED_SOURCE_PLACEHOLDER.
 */
const classesOf = (name: string): readonly string[] =>
  name === UNLISTED_SOURCE_PLACEHOLDER
    ? [name]
    : matchingIntentionPatterns(name).map((each) => (each === '*' ? UNLISTED_SOURCE_PLACEHOLDER : each))

/**
 * The L4 decision for each class of downstream services that the intention rules distinguish. Names are normalized with
 * `foldCase()`.
 */
export class IntentionDecisionTable {
  readonly #rules: readonly IntentionRule[]
  /** The positions of the rules, by their source and then their datacenter. */
  readonly #positions = new Map<string, Map<string, number[]>>()
  readonly #defaultAllow: boolean
  /**
   * The sources named in intention rules, plus UNLISTED_SOURCE_PLACEHOLDER. A namespace wildcard represents the
   * services in that namespace that have no rule of their own.
   */
  readonly services: ReadonlySet<string>
  readonly datacenters: ReadonlySet<string>

  constructor({ Rules, DefaultAllow }: InboundIntentionPolicy) {
    this.#rules = Rules
    this.#defaultAllow = DefaultAllow
    const nameOf = ({ Source }: IntentionRule) => (Source === '*' ? UNLISTED_SOURCE_PLACEHOLDER : foldCase(Source))
    this.services = new Set([UNLISTED_SOURCE_PLACEHOLDER, ...Rules.map(nameOf)])
    this.datacenters = new Set([UNLISTED_SOURCE_PLACEHOLDER, ...Rules.map(({ SourceDatacenter }) => SourceDatacenter)])
    for (const [position, rule] of Rules.entries()) {
      const byDatacenter = this.#positions.getOrInsertComputed(nameOf(rule), () => new Map())
      byDatacenter.getOrInsert(rule.SourceDatacenter, []).push(position)
    }
  }

  allows(service: string, datacenter: string): boolean {
    const rule = this.ruleFor(service, datacenter)
    return rule ? rule.Action === 'allow' : this.#defaultAllow
  }

  /** Returns the rule that decides about a caller; undefined if the default policy does. */
  ruleFor(service: string, datacenter: string): IntentionRule | undefined {
    const positions: number[] = []
    for (const name of classesOf(service)) {
      const byDatacenter = this.#positions.get(name)
      if (byDatacenter)
        positions.push(...(byDatacenter.get('') ?? []), ...((datacenter && byDatacenter.get(datacenter)) || []))
    }
    return pickHighestPrecedenceRule(positions.sort((a, b) => a - b).map((position) => this.#rules[position]!))
  }
}

/** Whether the policy `now` denies any downstream service that the policy `before` allowed to connect. */
export function deniesPreviouslyAllowedCaller(before: InboundIntentionPolicy, now: InboundIntentionPolicy): boolean {
  const [old, next] = [new IntentionDecisionTable(before), new IntentionDecisionTable(now)]
  const datacenters = [...new Set([...old.datacenters, ...next.datacenters])]
  return [...new Set([...old.services, ...next.services])].some((service) =>
    datacenters.some((datacenter) => old.allows(service, datacenter) && !next.allows(service, datacenter)),
  )
}
