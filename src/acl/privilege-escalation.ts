/**
 * Detects privilege escalation through policy removal: if one of a token's policies denies access that another grants,
 * removing the denying policy gives the token more permissions.
 *
 * All resource names that match the same rules get the same decision, so it is enough to test two names per rule. The
 * first is the name in the rule itself. The second is that name with a suffix appended, chosen so that no rule matches
 * the result exactly.
 */
import type { DefaultPolicy } from './authorizer.ts'
import { compileAuthorizer } from './compile-authorizer.ts'
import { NAMED_ACL_RESOURCES, type PolicyRules, UNNAMED_ACL_RESOURCES } from './rules.ts'

/**
 * A suffix that never appears in a rule's resource name. It is appended to a name to build a test name that only prefix
 * rules match.
 */
const PROBE_SUFFIX = '\0'

/**
 * Whether a token would gain any permission by losing some of its policies.
 *
 * @param lost - the rules of the policies to be removed
 * @param kept - the rules of the token's remaining policies
 */
export function policyRemovalGrantsAccess(
  lost: readonly PolicyRules[],
  kept: readonly PolicyRules[],
  defaultPolicy: DefaultPolicy,
): boolean {
  const before = compileAuthorizer([...kept, ...lost], { defaultPolicy })
  const after = compileAuthorizer(kept, { defaultPolicy })
  const isGained = (resource: string, access: string, name: string) =>
    after.allows(resource, access, name) && !before.allows(resource, access, name)
  if (UNNAMED_ACL_RESOURCES.some((resource) => ['read', 'write'].some((access) => isGained(resource, access, ''))))
    return true
  return NAMED_ACL_RESOURCES.some((named) => {
    const rules = [...kept, ...lost].flatMap((policy) => policy.named.filter(({ resource }) => resource === named))
    const names = new Set(['', ...rules.map(({ name }) => name)].flatMap((name) => [name, name + PROBE_SUFFIX]))
    const accesses = named === 'key' ? ['read', 'list', 'write'] : ['read', 'write']
    const resources = named === 'service' ? ['service', 'intention'] : [named]
    return resources.some((resource) =>
      accesses.some((access) => [...names].some((name) => isGained(resource, access, name))),
    )
  })
}
