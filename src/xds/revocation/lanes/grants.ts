/**
 * Reduces a service's intentions to what one caller may do, in a form that a later server can compare with new
 * intentions.
 */
import { hash } from 'node:crypto'
import { foldCase, ObjectIdentityMemo } from '#base'
import type { IntentionPermission } from '#codec'
import { type InboundIntentionPolicy, IntentionDecisionTable, type IntentionRule } from '#mesh'
import { isDefaultRule } from '../graceful-default-deny.ts'

/** The name that stands for all services or datacenters that are not listed beside it. */
export const OTHERS = '*'

/**
 * One L7 permission. `path` is a prefix, and an exact path ends in a space. `methods` is empty for all methods.
 * `conditions` has a hash of each further condition.
 */
export type Clause = readonly [allows: boolean, path: string, methods: readonly string[], conditions: readonly string[]]

/**
 * The kinds of rule that admit a caller: an intention, a migration alias, the default policy, or audit mode. `moved` is
 * audit mode in a shared lane, for a caller that got its own lane when its first pod registered. `renamed` is a
 * removed alias, whose caller is allowed under another name.
 */
export const GRANT_BASES = ['rule', 'alias', 'default', 'audit', 'moved', 'renamed'] as const

/** A caller's access. The first matching clause decides, and a request that matches none is denied. */
export type Grant = readonly [basis: (typeof GRANT_BASES)[number], clauses: readonly Clause[]]

const EVERYTHING: Clause = [true, '', [], []]
const byRules = new ObjectIdentityMemo<Map<string, Grants>>()

/** Returns the grants of a port. The pods of a service have the same rules, and so share the result. */
export function grantsOf({ Rules, DefaultAllow, IsAudited }: InboundIntentionPolicy, isL7: boolean): Grants {
  const flags: Required<Omit<InboundIntentionPolicy, 'Rules'>> = { DefaultAllow, IsAudited: IsAudited === true }
  const variants = byRules.get([Rules], () => new Map())
  const key = [isL7, ...Object.values(flags)].join()
  const grants = variants.get(key) ?? new Grants({ Rules, ...flags }, isL7)
  variants.set(key, grants)
  return grants
}

/** The grants of all callers of one port. */
export class Grants {
  readonly #table: IntentionDecisionTable
  readonly #defaultAllow: boolean
  readonly #isL7: boolean
  /** Rules with equal permissions share their array. */
  readonly #byPermissions = new Map<IntentionRule['Permissions'], readonly Clause[]>()
  readonly #byRule = new Map<IntentionRule | undefined, Grant | null>()
  readonly isAudited: boolean
  /** Whether the intentions list a caller under two names, for a name migration. */
  readonly hasAliases: boolean
  /** The services and namespace wildcards that the intentions name. */
  readonly sources: readonly string[]
  /** The datacenters that the intentions name. */
  readonly datacenters: readonly string[]

  constructor(policy: InboundIntentionPolicy, isL7: boolean) {
    this.#table = new IntentionDecisionTable(policy)
    this.#defaultAllow = policy.DefaultAllow
    this.#isL7 = isL7
    this.isAudited = policy.IsAudited === true
    this.hasAliases = policy.Rules.some(({ IsAlias }) => IsAlias)
    this.sources = [...this.#table.services].filter(Boolean)
    this.datacenters = [...this.#table.datacenters].filter(Boolean)
  }

  /** Returns a caller's grant, or null if the caller is denied. */
  of(datacenter: string, source: string): Grant | null {
    const rule = this.#table.ruleFor(source, datacenter)
    if (!this.#byRule.has(rule)) {
      const clauses = this.#clausesOf(rule)
      // The rule's precedence says nothing, because the services that share a port merge their rules.
      const isByAudit = this.isAudited && (!rule || (rule.Source === OTHERS && rule.Action === 'allow'))
      this.#byRule.set(rule, clauses.some(([allows]) => allows) ? [isByAudit ? 'audit' : basisOf(rule), clauses] : null)
    }
    return this.#byRule.get(rule) ?? null
  }

  /** Whether the default policy decides about a caller. */
  isByDefault(datacenter: string, source: string): boolean {
    return basisOf(this.#table.ruleFor(source, datacenter)) === 'default'
  }

  /** Whether the rule that decides about a caller names that caller or its datacenter. */
  isByName(datacenter: string, source: string): boolean {
    const rule = this.#table.ruleFor(source, datacenter)
    return rule !== undefined && (foldCase(rule.Source) === source || rule.SourceDatacenter !== '')
  }

  #clausesOf(rule: IntentionRule | undefined): readonly Clause[] {
    const byDefault = this.#defaultAllow ? [EVERYTHING] : []
    if (!rule) return byDefault
    if (rule.Permissions.length === 0) return rule.Action === 'allow' ? [EVERYTHING] : []
    if (!this.#isL7) return []
    return this.#byPermissions.getOrInsertComputed(rule.Permissions, (permissions) => [
      ...permissions.flatMap((each) => clausesOf(rule, each)),
      ...byDefault,
    ])
  }
}

const basisOf = (rule: IntentionRule | undefined): Grant[0] =>
  !rule || isDefaultRule(rule) ? 'default' : rule.IsAlias ? 'alias' : 'rule'

/** Returns a short hash of a JSON value. */
export const digest = (value: unknown): string => hash('sha256', JSON.stringify(value), 'base64url').slice(0, 16)

function clausesOf(rule: IntentionRule, { Action, HTTP, JWT }: IntentionPermission): readonly Clause[] {
  const prefix = HTTP?.PathPrefix === '/' ? '' : (HTTP?.PathPrefix ?? '')
  const path = HTTP?.PathExact ? `${HTTP.PathExact} ` : prefix
  const methods = HTTP?.Methods ?? []
  const conditions = [HTTP?.PathRegex, ...(HTTP?.Header ?? [])].filter(Boolean).map(digest)
  const denial: Clause = [false, path, methods, conditions]
  if (Action !== 'allow') return [denial]
  const tokens = [rule.JWT, JWT].filter(Boolean).map(digest)
  // A request without the required JWT is denied, and does not reach later permissions.
  return [[true, path, methods, [...conditions, ...tokens]], ...(tokens.length > 0 ? [denial] : [])]
}

/** Whether the first clause certainly matches every request that the second matches. */
const includes = ([, path, methods, conditions]: Clause, [, subpath, fewer, more]: Clause): boolean =>
  subpath.startsWith(path) &&
  (methods.length === 0 || (fewer.length > 0 && fewer.every((each) => methods.includes(each)))) &&
  conditions.every((each) => more.includes(each))

/** The callers with equal permissions, and the pods of a service, compare the same lists. */
const comparisons = new ObjectIdentityMemo<boolean>()

/** Whether `now` certainly allows every request that `before` allowed. */
export const coversGrant = ([, now]: Grant, [, before]: Grant): boolean =>
  now[0] === EVERYTHING || now === before || comparisons.get([now, before], () => coversClauses(now, before))

function coversClauses(now: readonly Clause[], before: readonly Clause[]): boolean {
  if (JSON.stringify(now) === JSON.stringify(before)) return true
  /** For each new clause, the position of the old clause from which on its requests were already decided. */
  const decidedAt = now.map((clause) => before.findIndex((old) => includes(old, clause)))
  return before.every((old, position) => {
    if (!old[0] || before.findIndex((each) => includes(each, old)) < position) return true
    const isDecided = (index: number) => decidedAt[index]! >= 0 && decidedAt[index]! < position
    return now.find((clause, index) => (clause[0] ? includes(clause, old) : !isDecided(index)))?.[0] === true
  })
}
