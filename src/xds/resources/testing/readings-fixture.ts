/**
 * Test fixture: reduces RBAC rules to their meaning for an unambiguous request, for which request-reader.ts writes no
 * metadata. Consul's rules cover only that case, so the result can be compared with recordings.
 */
import { isDeepStrictEqual } from 'node:util'
import type { RbacPermission } from '../authorization/request-conditions.ts'
import { INTENTION_LUA_FILTER_NAME } from '../authorization/request-reader.ts'

export const withoutReadings = (resource: unknown): unknown =>
  JSON.parse(JSON.stringify(resource), (key, value) => {
    if (key === 'http_filters') return value.filter(({ name }: { name: string }) => name !== INTENTION_LUA_FILTER_NAME)
    return key === 'permissions' ? value.map(reduced).filter((each: Reduced) => each !== false) : value
  })

/** A boolean if the result does not depend on the request. */
type Reduced = RbacPermission | boolean

function reduced(permission: RbacPermission): Reduced {
  const { sourced_metadata: sourced, not_rule: negated, and_rules: all, or_rules: some } = permission
  if (sourced?.metadata_matcher?.filter === INTENTION_LUA_FILTER_NAME) return false
  if (negated) {
    const inner = reduced(negated)
    if (typeof inner === 'boolean') return !inner
    // Consul inverts the matcher, which then does not match an absent header.
    const isInverted = negated.or_rules && inner.header
    return isInverted ? { header: { ...inner.header, invert_match: true } } : { not_rule: inner }
  }
  const rules = (all ?? some)?.rules?.map(reduced)
  if (!rules) return permission
  if (rules.includes(!all)) return !all
  const rest = rules
    .filter((each) => typeof each !== 'boolean')
    .filter((each, index, others) => others.findIndex((other) => isDeepStrictEqual(other, each)) === index)
  if (rest.length <= 1) return rest[0] ?? Boolean(all)
  return all ? { and_rules: { rules: rest } } : { or_rules: { rules: rest } }
}
