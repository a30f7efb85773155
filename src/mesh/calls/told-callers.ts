/**
 * L4 access matrix of a service: groups all possible callers into the classes that its intentions distinguish, for data
 * planes that need the decision for every caller up front.
 * A caller with L7 permissions counts as denied at L4.
 */
import { foldCase } from '#base'
import { decisive } from '../intentions/view.ts'
import type { IntentionRule, PublicListener } from '../rulesets/ruleset.ts'

/** A service's intention rules and default policy. */
export type CallersSaid = Pick<PublicListener, 'Rules' | 'DefaultAllow'>

/** Placeholder for all callers that no rule names. It is not a valid service or datacenter name. */
export const OTHERS = ''

/** The L4 decision for each class of callers that the rules distinguish. Names are normalized with `foldCase()`. */
export class ToldCallers {
  readonly #byService = new Map<string, IntentionRule[]>()
  readonly #defaultAllow: boolean
  /** The services that rules name, plus OTHERS. */
  readonly services: ReadonlySet<string>
  readonly datacenters: ReadonlySet<string>

  constructor({ Rules, DefaultAllow }: CallersSaid) {
    this.#defaultAllow = DefaultAllow
    const nameOf = ({ Source }: IntentionRule) => (Source === '*' ? OTHERS : foldCase(Source))
    this.services = new Set([OTHERS, ...Rules.map(nameOf)])
    this.datacenters = new Set([OTHERS, ...Rules.map(({ SourceDatacenter }) => SourceDatacenter)])
    for (const rule of Rules) {
      // Preserves rule order: most specific first.
      for (const name of rule.Source === '*' ? this.services : [nameOf(rule)]) {
        const rules = this.#byService.get(name)
        if (rules) rules.push(rule)
        else this.#byService.set(name, [rule])
      }
    }
  }

  allows(service: string, datacenter: string): boolean {
    const rules = this.#byService.get(service) ?? this.#byService.get(OTHERS) ?? []
    const rule = decisive(
      rules.filter(({ SourceDatacenter }) => SourceDatacenter === '' || SourceDatacenter === datacenter),
    )
    return rule ? rule.Action === 'allow' : this.#defaultAllow
  }
}

/** Whether the change denies any caller that was allowed to connect before. */
export function losesCallers(before: CallersSaid, now: CallersSaid): boolean {
  const [old, next] = [new ToldCallers(before), new ToldCallers(now)]
  const datacenters = [...new Set([...old.datacenters, ...next.datacenters])]
  return [...new Set([...old.services, ...next.services])].some((service) =>
    datacenters.some((datacenter) => old.allows(service, datacenter) && !next.allows(service, datacenter)),
  )
}
