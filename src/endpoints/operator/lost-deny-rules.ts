/**
 * Finds the local tokens that would lose a deny rule when the datacenter starts to replicate from a primary. Whatever a
 * token's policies deny now must still be denied afterwards, or the token is deleted. Permissions that the primary's
 * policies add are accepted, because granting them is up to the primary.
 */
import {
  builtinPolicyById,
  expandToken,
  type PolicyAndRoleLookup,
  parsePolicyRules,
  policiesForDatacenter,
  policyRemovalGrantsAccess,
} from '#acl'
import type { ACLPolicy, ACLRole, ACLToken } from '#codec'
import type { ReadTx } from '#state'
import type { CallContext } from '../operation.ts'

/** The primary's policies and roles, by ID. */
export interface PrimaryAclObjects {
  readonly policies: ReadonlyMap<string, ACLPolicy>
  readonly roles: ReadonlyMap<string, ACLRole>
}

/** Replaces each link to a migrated policy or role with a link to that object's copy from the primary. */
export function withLinksToPrimaryObjects(
  links: ACLToken['Policies'],
  copies: ReadonlyMap<string, string>,
): ACLToken['Policies'] {
  return links?.map((link) => ({ ...link, ID: copies.get(link.ID) ?? link.ID })) ?? null
}

/**
 * Returns a predicate that tests whether a token would lose a deny rule.
 *
 * @param copies - maps policies and roles to their replacements
 * @param primaryObjects - the primary's version of every policy and role that tokens link to. Undefined if the
 *   primary's objects cannot be read; any of the linked policies and roles may then exist in the primary.
 */
export function createDenyRuleLossDetector(
  { acl, datacenter }: Pick<CallContext, 'acl' | 'datacenter'>,
  copies: ReadonlyMap<string, string>,
  primaryObjects: PrimaryAclObjects | undefined,
): (tx: ReadTx, token: ACLToken) => boolean {
  // Memoized, because logins create many tokens with the same links.
  const known = new Map<string, boolean>()
  const rulesOf = (token: ACLToken, stored: PolicyAndRoleLookup) =>
    new Set(policiesForDatacenter(expandToken(token, stored).policies, datacenter).map(({ Rules }) => Rules))
  const ofCopies = new Set(copies.values())
  const later = (id: string) => copies.get(id) ?? id
  const inPrimary: PolicyAndRoleLookup = {
    policy: (id) => primaryObjects?.policies.get(later(id)) ?? builtinPolicyById(id),
    role: (id) => primaryObjects?.roles.get(later(id)),
  }
  const isLosing = (tx: ReadTx, token: ACLToken): boolean => {
    const here: PolicyAndRoleLookup = {
      policy: (id) => tx.aclPolicies.get(id) ?? builtinPolicyById(id),
      role: (id) => tx.aclRoles.get(id),
    }
    const before = rulesOf(token, here)
    // Until the first replication round, the token uses locally stored policies and roles. Check both versions of the
    // objects copied from the primary: the version that an earlier attempt stored (`here`), and the version that the
    // switch to the new primary will store (`renewed`).
    const renewed: PolicyAndRoleLookup = {
      policy: (id) => (ofCopies.has(id) ? primaryObjects?.policies.get(id) : undefined) ?? here.policy(id),
      role: (id) => (ofCopies.has(id) ? primaryObjects?.roles.get(id) : undefined) ?? here.role(id),
    }
    const linked = {
      ...token,
      Policies: withLinksToPrimaryObjects(token.Policies, copies),
      Roles: withLinksToPrimaryObjects(token.Roles, copies),
    }
    const after = rulesOf(token, inPrimary)
    const isLost = (kept: ReadonlySet<string>) => {
      const lost = [...before].filter((rules) => !kept.has(rules))
      try {
        return (
          lost.length > 0 &&
          policyRemovalGrantsAccess(lost.map(parsePolicyRules), [...kept].map(parsePolicyRules), acl.defaultPolicy)
        )
      } catch {
        // A token with unparsable rules is denied everything, so losing those rules would make the token usable again.
        return true
      }
    }
    if (isLost(rulesOf(linked, here)) || isLost(rulesOf(linked, renewed))) return true
    // If the primary's objects cannot be read, any combination of the token's current policies may still exist there.
    // It is enough to test each policy by itself, because anything that several policies allow together is allowed by
    // one of them alone.
    return (
      isLost(after) || (primaryObjects === undefined && [...before].some((rules) => isLost(new Set([...after, rules]))))
    )
  }
  return (tx, token) => {
    if (!acl.enabled || !token.Local) return false
    const { Policies, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies } = token
    const permissions = JSON.stringify([Policies, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies])
    const result = known.get(permissions) ?? isLosing(tx, token)
    known.set(permissions, result)
    return result
  }
}
