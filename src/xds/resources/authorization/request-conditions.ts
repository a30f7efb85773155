/**
 * Compiles the HTTP conditions of an intention's permission to RBAC permissions, with the semantics of
 * mesh/calls/authorize.ts.
 *
 * An unambiguous request is matched with Envoy's built-in matchers. A request that can be interpreted in several ways
 * is matched against the metadata that request-reader.ts writes.
 */
import { isDeepStrictEqual } from 'node:util'
import type { HttpPermission } from '#codec'
import {
  buildPathMatchers,
  hasOtherHeaderSpellings,
  inAnyHeaderCase,
  resolveMethodMatch,
  resolveTextMatch,
  resolveValueMatch,
  type StringMatchCondition,
  type ValueMatch,
} from '#mesh'
import type { Message } from '../../messages.ts'
import { toHeaderMatcher, toStringMatcher } from '../routes/matches.ts'
import { INTENTION_LUA_FILTER_NAME, REQUEST_METADATA_KEYS } from './request-reader.ts'

export type RbacPermission = Message<'envoy.config.rbac.v3.Permission'>
type ValueMatcher = Message<'envoy.type.matcher.v3.ValueMatcher'>

export const allOfPermissions = (rules: readonly RbacPermission[]): RbacPermission =>
  rules.length === 1 ? rules[0]! : { and_rules: { rules } }
const anyRule = (rules: readonly RbacPermission[]): RbacPermission => ({ or_rules: { rules } })
export const anyOfPermissions = (rules: readonly RbacPermission[]): RbacPermission =>
  rules.length === 1 ? rules[0]! : anyRule(rules)
const not = (not_rule: RbacPermission): RbacPermission => ({ not_rule })

const reading = (keys: readonly string[], value: ValueMatcher): RbacPermission => ({
  sourced_metadata: {
    metadata_matcher: { filter: INTENTION_LUA_FILTER_NAME, path: keys.map((key) => ({ key })), value },
  },
})
const has = (...keys: readonly string[]): RbacPermission => reading(keys, { present_match: true })

/** An RBAC permission that matches requests with a malformed path. */
export const MALFORMED_PATH_MATCHER = has(REQUEST_METADATA_KEYS.invalid)

/**
 * Returns the RBAC permission for the requests that an HTTP permission matches.
 *
 * @param grants - whether a match allows the request. If so, every interpretation of an ambiguous request must match;
 *   otherwise one is enough.
 * @param isNormalized - whether Envoy normalizes paths. If not, the application gets the raw path, which counts as one
 *   more interpretation.
 */
export function toRbacPermission(http: HttpPermission | null, grants: boolean, isNormalized: boolean): RbacPermission {
  if (http === null) return { any: true }
  const rules = [
    ...pathRules(http, grants, isNormalized),
    ...(http.Header ?? []).map((condition) =>
      headerRule(resolveValueMatch(grants === condition.Invert ? inAnyHeaderCase(condition) : condition), grants),
    ),
    ...(http.Methods?.length ? [{ header: toHeaderMatcher(resolveMethodMatch(http.Methods, !grants)) }] : []),
  ]
  return rules.length === 0 ? { any: true } : allOfPermissions(rules)
}

/** Returns Envoy's matchers for the alternatives of a path condition. */
export const toPathMatchers = (alternatives: readonly StringMatchCondition[]) =>
  alternatives.map(resolveTextMatch).map((text) => (text ? toStringMatcher(text) : {}))

const isSentAs = (alternatives: readonly StringMatchCondition[]) =>
  anyOfPermissions(toPathMatchers(alternatives).map((path) => ({ url_path: { path } })))
const readsAs = (key: string, alternatives: readonly StringMatchCondition[]) =>
  anyOfPermissions(toPathMatchers(alternatives).map((string_match) => reading([key], { string_match })))

function pathRules(http: HttpPermission, grants: boolean, isNormalized: boolean): RbacPermission[] {
  const conditions = buildPathMatchers(http, grants)
  if (!conditions) return []
  const { literal, exact, generous } = conditions
  const plain = allOfPermissions([not(has(REQUEST_METADATA_KEYS.exact)), isSentAs(exact)])
  const exactly = readsAs(REQUEST_METADATA_KEYS.exact, exact)
  const generously = readsAs(REQUEST_METADATA_KEYS.generous, generous)
  const literally = isSentAs(literal)
  if (grants) {
    const rule = anyRule([
      plain,
      allOfPermissions([exactly, anyRule([not(has(REQUEST_METADATA_KEYS.generous)), generously])]),
    ])
    return [isNormalized ? rule : allOfPermissions([rule, literally])]
  }
  const decoded = conditions.deniesDecoded
    ? [
        allOfPermissions([not(has(REQUEST_METADATA_KEYS.exact)), isSentAs(generous)]),
        readsAs(REQUEST_METADATA_KEYS.exact, generous),
      ]
    : []
  return [anyRule([literally, ...(isDeepStrictEqual(literal, exact) ? [] : [plain]), exactly, generously, ...decoded])]
}

/**
 * Builds the RBAC permission for a header condition. A request without the header must match an inverted condition, so
 * Envoy's `invert_match`, which does not match such a request, is not sufficient.
 */
function headerRule(condition: ValueMatch, grants: boolean): RbacPermission {
  const string_match = condition.text && toStringMatcher(condition.text)
  const denies = grants === condition.invert
  const respelled = hasOtherHeaderSpellings(condition.name) ? [REQUEST_METADATA_KEYS.respelled(condition.name)] : []
  const own = { header: toHeaderMatcher({ ...condition, invert: false }) }
  const inverted = (rule: RbacPermission) => (condition.invert ? not(rule) : rule)
  if (!string_match) {
    if (!denies || respelled.length === 0) return { header: toHeaderMatcher(condition) }
    return inverted(anyRule([own, ...respelled.map((key) => has(key, REQUEST_METADATA_KEYS.some))]))
  }
  const key = REQUEST_METADATA_KEYS.header(condition.name)
  const plain = allOfPermissions([not(has(key, REQUEST_METADATA_KEYS.some)), own])
  if (denies) {
    const some = (each: string) =>
      reading([each, REQUEST_METADATA_KEYS.some], { list_match: { one_of: { string_match } } })
    return inverted(anyRule([plain, ...[key, ...respelled].map(some)]))
  }
  const every = allOfPermissions(REQUEST_METADATA_KEYS.every.map((field) => reading([key, field], { string_match })))
  const isAlone = respelled.map((each) => not(has(each, REQUEST_METADATA_KEYS.some)))
  return inverted(allOfPermissions([anyRule([plain, every]), ...isAlone]))
}
