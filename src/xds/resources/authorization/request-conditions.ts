/**
 * Compiles the HTTP conditions of an intention's permission to RBAC permissions, with the semantics of
 * mesh/calls/authorize.ts.
 *
 * An unambiguous request is matched with Envoy's built-in matchers. A request that can be interpreted in several ways
 * is matched against the metadata that request-reader.ts writes.
 */
import { isDeepStrictEqual } from 'node:util'
import type { HttpPermission } from '#codec'
import { buildPathMatchers, resolveMethodMatch, resolveTextMatch, resolveValueMatch, type ValueMatch } from '#mesh'
import type { Message } from '../../messages.ts'
import { toHeaderMatcher, toStringMatcher } from '../routes/matches.ts'
import { INTENTION_LUA_FILTER_NAME, REQUEST_METADATA_KEYS } from './request-reader.ts'

export type RbacPermission = Message<'envoy.config.rbac.v3.Permission'>
type ValueMatcher = Message<'envoy.type.matcher.v3.ValueMatcher'>

export const allOfPermissions = (rules: readonly RbacPermission[]): RbacPermission =>
  rules.length === 1 ? rules[0]! : { and_rules: { rules } }
const anyRule = (rules: readonly RbacPermission[]): RbacPermission => ({ or_rules: { rules } })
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
    ...(http.Header ?? []).map((condition) => headerRule(resolveValueMatch(condition), grants)),
    ...(http.Methods?.length ? [{ header: toHeaderMatcher(resolveMethodMatch(http.Methods, !grants)) }] : []),
  ]
  return rules.length === 0 ? { any: true } : allOfPermissions(rules)
}

function pathRules(http: HttpPermission, grants: boolean, isNormalized: boolean): RbacPermission[] {
  const conditions = buildPathMatchers(http, grants)
  if (!conditions) return []
  const [literal = {}, exact = {}, generous = {}] = [conditions.literal, conditions.exact, conditions.generous]
    .map(resolveTextMatch)
    .map((text) => text && toStringMatcher(text))
  const plain = allOfPermissions([not(has(REQUEST_METADATA_KEYS.exact)), { url_path: { path: exact } }])
  const exactly = reading([REQUEST_METADATA_KEYS.exact], { string_match: exact })
  const generously = reading([REQUEST_METADATA_KEYS.generous], { string_match: generous })
  const literally = { url_path: { path: literal } }
  if (grants) {
    const rule = anyRule([
      plain,
      allOfPermissions([exactly, anyRule([not(has(REQUEST_METADATA_KEYS.generous)), generously])]),
    ])
    return [isNormalized ? rule : allOfPermissions([rule, literally])]
  }
  const decoded = conditions.deniesDecoded
    ? [
        allOfPermissions([not(has(REQUEST_METADATA_KEYS.exact)), { url_path: { path: generous } }]),
        reading([REQUEST_METADATA_KEYS.exact], { string_match: generous }),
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
  if (!string_match) return { header: toHeaderMatcher(condition) }
  const key = REQUEST_METADATA_KEYS.header(condition.name)
  const plain = allOfPermissions([
    not(has(key, REQUEST_METADATA_KEYS.some)),
    { header: toHeaderMatcher({ ...condition, invert: false }) },
  ])
  const ambiguous =
    grants === condition.invert
      ? reading([key, REQUEST_METADATA_KEYS.some], { list_match: { one_of: { string_match } } })
      : allOfPermissions(REQUEST_METADATA_KEYS.every.map((field) => reading([key, field], { string_match })))
  const matches = anyRule([plain, ambiguous])
  return condition.invert ? not(matches) : matches
}
