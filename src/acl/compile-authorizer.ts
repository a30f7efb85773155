/**
 * Compiles the rules of all of a token's policies into one authorizer.
 *
 * Rules for the same name are merged across policies, with the precedence deny, write, list, read. The `intentions`
 * levels of service rules are merged separately. If no rule for a service sets `intentions`, that level is derived from
 * the service's access level.
 */
import { foldCase } from '#base'
import { Authorizer, type DefaultPolicy, type ResourceRuleTables, type RulesByResource } from './authorizer.ts'
import { higherPrecedenceLevel, RuleTable, type RuleTableEntry } from './rule-table.ts'
import {
  type AccessLevel,
  NAMED_ACL_RESOURCES,
  type NamedAclResource,
  type PolicyRules,
  type UnnamedAclResource,
} from './rules.ts'

/** Most policies have no rules for most resource types, so their authorizers share this table. */
const NO_RULES = new RuleTable([])
const tableOf = (entries: readonly RuleTableEntry[]) => (entries.length === 0 ? NO_RULES : new RuleTable(entries))

export interface AuthorizerOptions {
  readonly defaultPolicy: DefaultPolicy
  /** See `Authorizer.isCatalogOnly`. It applies only if ACLs deny by default. */
  readonly isCatalogOnly?: boolean
}

/**
 * Compiles the rules of all of a token's policies. Callers should cache the result per policy set, because it is used
 * often.
 */
export function compileAuthorizer(policies: readonly PolicyRules[], options: AuthorizerOptions): Authorizer {
  const byDefault = options.defaultPolicy === 'allow'
  const isCatalogOnly = !byDefault && options.isCatalogOnly === true
  return new Authorizer(mergedScalars(policies), tablesOf(policies), byDefault, false, isCatalogOnly)
}

/** Merges several policies for display, with one rule per name at its effective level. */
export function mergePolicyRules(policies: readonly PolicyRules[]): PolicyRules {
  const named = NAMED_ACL_RESOURCES.flatMap((resource) =>
    merged(policies, resource).map(({ entry: { name, prefix, level }, intentions }) => {
      const rule = { resource, name, prefix, policy: level }
      return resource === 'service' ? { ...rule, intentions } : rule
    }),
  )
  return { scalars: mergedScalars(policies), named }
}

function mergedScalars(policies: readonly PolicyRules[]): ReadonlyMap<UnnamedAclResource, AccessLevel> {
  const scalars = new Map<UnnamedAclResource, AccessLevel>()
  for (const policy of policies) {
    for (const [resource, level] of policy.scalars)
      scalars.set(resource, higherPrecedenceLevel(scalars.get(resource), level))
  }
  return scalars
}

/** Grants everything, including ACL access. Used when ACLs are disabled, and for a server's internal requests. */
export const allowAllAuthorizer = new Authorizer(new Map(), tablesOf([]), true, true)

function levels(merges: readonly Merged[]): readonly RuleTableEntry[] {
  return merges.map(({ entry }) => entry)
}

function intentionLevels(merges: readonly Merged[]): readonly RuleTableEntry[] {
  return merges.map(({ entry, intentions }) => ({ ...entry, level: intentions }))
}

function tablesOf(policies: readonly PolicyRules[]): RulesByResource {
  const written = (resource: NamedAclResource, entries = levels) => tableOf(entries(merged(policies, resource)))
  const allFolded = policies.every(({ named }) => named.every(({ name }) => name === foldCase(name)))
  const cased = (resource: NamedAclResource): ResourceRuleTables => ({ written: written(resource), folded: undefined })
  const uncased = (resource: NamedAclResource, entries = levels): ResourceRuleTables => {
    const table = written(resource, entries)
    return { written: table, folded: allFolded ? table : tableOf(entries(merged(policies, resource, foldCase))) }
  }
  return {
    agent: uncased('agent'),
    event: cased('event'),
    identity: uncased('identity'),
    intention: uncased('service', intentionLevels),
    key: cased('key'),
    node: uncased('node'),
    query: uncased('query'),
    service: uncased('service'),
    session: uncased('session'),
  }
}

interface Merged {
  readonly entry: RuleTableEntry
  /**
   * The access level for the service's intentions. If no rule for the service sets `intentions`, any access to the
   * service implies `read`.
   */
  readonly intentions: AccessLevel
}

/**
 * Merges the policies' rules for one resource type into one rule per name or prefix.
 * @param normalize - normalizes names, so that equivalent names are merged
 */
function merged(
  policies: readonly PolicyRules[],
  resource: NamedAclResource,
  normalize = (name: string) => name,
): Merged[] {
  const byName = new Map<string, { entry: RuleTableEntry; explicit: AccessLevel | undefined; implied: boolean }>()
  for (const rule of policies.flatMap((policy) => policy.named)) {
    if (rule.resource !== resource) continue
    const { prefix } = rule
    const name = normalize(rule.name)
    const key = `${prefix ? 'p' : 'e'}${name}`
    const before = byName.get(key)
    const level = higherPrecedenceLevel(before?.entry.level, rule.policy)
    const explicit =
      rule.intentions === undefined ? before?.explicit : higherPrecedenceLevel(before?.explicit, rule.intentions)
    const implied = before?.implied === true || rule.silentOnIntentions === undefined
    byName.set(key, { entry: { name, prefix, level }, explicit, implied })
  }
  return [...byName.values()].map(({ entry, explicit, implied }) => ({
    entry,
    intentions: explicit ?? (entry.level === 'deny' || !implied ? 'deny' : 'read'),
  }))
}
