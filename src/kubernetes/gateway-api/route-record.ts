/**
 * Translates the rules of a route to a KubernetesRoute record. An invalid rule does not affect the route's other rules.
 * No I/O.
 */
import { GatewayRule, KubernetesRoute } from '#codec'
import { findKubernetesRouteProblem, findRouteForEnvoyProblem, ROUTE_KIND_TRAITS, type RouteKind } from '#mesh'
import { type Condition, createCondition } from './objects.ts'
import { failingProtectedRule, hasAccessFilter, isAccessFilter, withFailingRules } from './route-access.ts'
import { unsupportedRouteFields, unsupportedRuleFields } from './route-fields.ts'
import type { Route, RouteRule } from './route-objects.ts'
import { buildGatewayRule, translateRuleMatches } from './route-rules.ts'
import { InvalidRuleError, type RuleBackendResolver } from './rule-references.ts'

export interface TranslatedRoute {
  /** The record without its parents. */
  readonly record: KubernetesRoute
  /** The `Accepted` condition if nothing of the route can be served. */
  readonly rejection: Condition | undefined
  /** What the gateways get in place of a rejected route that has checks. */
  readonly placeholder: KubernetesRoute | undefined
  /** The `PartiallyInvalid` condition if only some rules can be served. */
  readonly partial: Condition | undefined
  /** The indexes of the invalid rules. */
  readonly invalidRules: readonly number[]
  /** The fields that are set but have no effect. */
  readonly ignored: readonly string[]
}

/**
 * Caches each route's validation results. All routes are translated again on every change, and compiling regexes
 * is expensive.
 */
const checks = new WeakMap<Route, ReadonlyMap<string, string | undefined>>()

export function translateRoute(kind: RouteKind, route: Route, references: RuleBackendResolver): TranslatedRoute {
  const { name: Name, namespace: Namespace = '', creationTimestamp: CreatedAt = '' } = route.metadata
  const { hostnames: Hostnames = [], rules = kind === 'HTTPRoute' ? [{}] : [] } = route.spec
  const base = KubernetesRoute.of({ ID: `${kind}/${Namespace}/${Name}`, Kind: kind, Namespace, Name, CreatedAt })
  const [before, results] = [checks.get(route), new Map<string, string | undefined>()]
  checks.set(route, results)
  const problemOf = (part: Partial<KubernetesRoute>) => {
    const key = JSON.stringify(part)
    const record = { ...base, ...part }
    const problem = before?.has(key)
      ? before.get(key)
      : (findKubernetesRouteProblem(record) ?? findRouteForEnvoyProblem(record))
    results.set(key, problem)
    return problem
  }
  const { rejected, ignored } = unsupportedRouteFields(route)
  const translated = rules.map((rule, at) => {
    const path = `spec.rules[${at}]`
    const fields = unsupportedRuleFields(kind, rule, path)
    ignored.push(...fields.ignored)
    return { path, ...translateRule(kind, rule, path, fields.rejected, references, problemOf) }
  })
  const served = translated.flatMap(({ rule }) => rule ?? [])
  // L4 rules have no match conditions, so merge them into one rule that balances over all their backends.
  const Rules =
    ROUTE_KIND_TRAITS[kind].layer === 'L4'
      ? [GatewayRule.of({ Backends: served.flatMap(({ Backends }) => Backends ?? []) })]
      : served
  const faults = translated.flatMap(({ path, problem }) => (problem ? [{ path, problem }] : []))
  const whole = rejected[0] === undefined ? problemOf({ Hostnames, Rules }) : `${rejected[0]} is not supported`
  // A protected route keeps its failing rules, or another route could serve its requests unchecked.
  const isUseless = faults.length === rules.length && !(served.length > 0 && hasAccessFilter(route))
  const fatal = whole ? new InvalidRuleError(whole) : isUseless ? faults[0]?.problem : undefined
  const dropped = faults.map(({ path, problem }) => `${path}: ${problem.message}`).join('; ')
  const record = { ...base, Hostnames, Rules }
  const failing = fatal && served.length > 0 && hasAccessFilter(route) ? withFailingRules(record) : undefined
  return {
    record,
    placeholder: failing && problemOf({ Hostnames, Rules: failing.Rules }) === undefined ? failing : undefined,
    rejection: fatal && createCondition('Accepted', false, fatal.reason, fatal.message),
    partial:
      faults[0] && createCondition('PartiallyInvalid', true, faults[0].problem.reason, `Dropped Rule ${dropped}`),
    invalidRules: translated.flatMap(({ problem }, at) => (problem ? at : [])),
    ignored,
  }
}

/**
 * Translates one rule. If the rule is invalid but its matches are valid, the rule is retained without backends. Its
 * requests then fail instead of reaching a less specific rule, which may lack the filter that was meant to protect
 * them.
 */
function translateRule(
  kind: RouteKind,
  source: RouteRule,
  path: string,
  rejected: readonly string[],
  references: RuleBackendResolver,
  problemOf: (part: Partial<KubernetesRoute>) => string | undefined,
): { readonly rule: GatewayRule | undefined; readonly problem?: InvalidRuleError } {
  const check = (rule: GatewayRule, field: string | undefined) => {
    const problem = field === undefined ? problemOf({ Rules: [rule] }) : `${field} is not supported`
    // Strip the `Rules[0].` prefix: the rule was validated on its own, so 0 is not its real index.
    if (problem !== undefined) throw new InvalidRuleError(problem.replace(/^Rules\[0\]\./, ''))
    return rule
  }
  let failing: GatewayRule | undefined
  try {
    const Matches = translateRuleMatches(kind, source)
    const inMatches = rejected.find((field) => field.startsWith(`${path}.matches`))
    failing = check(GatewayRule.of({ Name: source.name ?? '', Matches }), inMatches)
    return { rule: check(buildGatewayRule(source, Matches, references), rejected[0]) }
  } catch (error) {
    if (!(error instanceof InvalidRuleError)) throw error
    const isProtected = [source, ...(source.backendRefs ?? [])].some(({ filters }) => filters?.some(isAccessFilter))
    if (!isProtected) return { rule: failing, problem: error }
    if (failing) return { rule: failingProtectedRule(failing), problem: error }
    // A protected rule keeps each valid match, and the path of each invalid one.
    const valid = (match: NonNullable<RouteRule['matches']>[number]) => {
      try {
        return check(GatewayRule.of({ Matches: translateRuleMatches(kind, { matches: [match] }) }), undefined).Matches
      } catch {
        return undefined
      }
    }
    const Matches = (source.matches ?? []).flatMap(
      (match) => valid(match) ?? valid({ ...match, headers: [], queryParams: [] }) ?? [],
    )
    return { rule: Matches.length > 0 ? failingProtectedRule({ Name: '', Matches }) : undefined, problem: error }
  }
}
