/**
 * Tokens of a datacenter alone that would lose a denial once it copies a primary. There is one rule: what the policies of a token keep
 * it from now, they keep it from afterwards, or the token goes. What the primary allows besides is for the primary to decide.
 */
import {
  allowsMoreWithout,
  builtinPolicyById,
  expandToken,
  type LinkedObjects,
  parseRules,
  policiesInForce,
} from '#acl'
import type { ACLPolicy, ACLRole, ACLToken } from '#codec'
import type { ReadTx } from '#state'
import type { CallContext } from '../operation.ts'

/** What the primary has, by its IDs. */
export interface InPrimary {
  readonly policies: ReadonlyMap<string, ACLPolicy>
  readonly roles: ReadonlyMap<string, ACLRole>
}

/** Links with each copy in the place of its original. */
export function relinked(links: ACLToken['Policies'], copies: ReadonlyMap<string, string>): ACLToken['Policies'] {
  return links?.map((link) => ({ ...link, ID: copies.get(link.ID) ?? link.ID })) ?? null
}

/**
 * Returns the question whether a token loses a denial.
 *
 * @param copies - maps policies and roles to those that take their place
 * @param there - what the primary has of all that tokens link to; undefined where it does not show it: then any of it may be there
 */
export function losesDenial(
  { acl, datacenter }: Pick<CallContext, 'acl' | 'datacenter'>,
  copies: ReadonlyMap<string, string>,
  there: InPrimary | undefined,
): (tx: ReadTx, token: ACLToken) => boolean {
  // Logins make many tokens with the same rights.
  const known = new Map<string, boolean>()
  const rulesOf = (token: ACLToken, stored: LinkedObjects) =>
    new Set(policiesInForce(expandToken(token, stored).policies, datacenter).map(({ Rules }) => Rules))
  const ofCopies = new Set(copies.values())
  const later = (id: string) => copies.get(id) ?? id
  const inPrimary: LinkedObjects = {
    policy: (id) => there?.policies.get(later(id)) ?? builtinPolicyById(id),
    role: (id) => there?.roles.get(later(id)),
  }
  const isLosing = (tx: ReadTx, token: ACLToken): boolean => {
    const here: LinkedObjects = {
      policy: (id) => tx.aclPolicies.get(id) ?? builtinPolicyById(id),
      role: (id) => tx.aclRoles.get(id),
    }
    const before = rulesOf(token, here)
    // Until the first copying it has what is here: the copies as an earlier attempt may have got them, and as the decision renews them.
    const renewed: LinkedObjects = {
      policy: (id) => (ofCopies.has(id) ? there?.policies.get(id) : undefined) ?? here.policy(id),
      role: (id) => (ofCopies.has(id) ? there?.roles.get(id) : undefined) ?? here.role(id),
    }
    const linked = { ...token, Policies: relinked(token.Policies, copies), Roles: relinked(token.Roles, copies) }
    const after = rulesOf(token, inPrimary)
    const isLost = (kept: ReadonlySet<string>) => {
      const lost = [...before].filter((rules) => !kept.has(rules))
      try {
        return lost.length > 0 && allowsMoreWithout(lost.map(parseRules), [...kept].map(parseRules), acl.defaultPolicy)
      } catch {
        // Rules that cannot be read allow nothing: without them a token would be good again.
        return true
      }
    }
    if (isLost(rulesOf(linked, here)) || isLost(rulesOf(linked, renewed))) return true
    // What several policies allow, one of them allows by itself.
    return isLost(after) || (there === undefined && [...before].some((rules) => isLost(new Set([...after, rules]))))
  }
  return (tx, token) => {
    if (!acl.enabled || !token.Local) return false
    const { Policies, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies } = token
    const rights = JSON.stringify([Policies, Roles, ServiceIdentities, NodeIdentities, TemplatedPolicies])
    const answer = known.get(rights) ?? isLosing(tx, token)
    known.set(rights, answer)
    return answer
  }
}
