/**
 * Resolves a token to its effective policies and roles.
 *
 * Links to deleted objects grant nothing. A policy with a datacenter list applies only there, so one token can have
 * different permissions in different datacenters.
 */
import type { ACLLink, ACLPolicy, ACLRole, ACLToken } from '#codec'
import { identityPolicies } from './identities.ts'

/** Looks up stored policies and roles by ID. */
export interface PolicyAndRoleLookup {
  policy(id: string): ACLPolicy | undefined
  role(id: string): ACLRole | undefined
}

/**
 * A token's roles and deduplicated policies. The policies include those granted through roles and identities, and are
 * not yet filtered by datacenter.
 */
export interface ExpandedToken {
  readonly policies: readonly ACLPolicy[]
  readonly roles: readonly ACLRole[]
}

/** Resolves the links of a token and its roles, and generates the policies of their identities. */
export function expandToken(token: ACLToken, stored: PolicyAndRoleLookup): ExpandedToken {
  const roles = linked(token.Roles, (id) => stored.role(id))
  const policyLinks = [token, ...roles].flatMap((holder) => holder.Policies ?? [])
  const policies = linked(policyLinks, (id) => stored.policy(id))
  return { policies: [...policies, ...identityPolicies([token, ...roles])], roles }
}

/** Returns the policies that apply in this datacenter. */
export function policiesForDatacenter(policies: readonly ACLPolicy[], datacenter: string): ACLPolicy[] {
  return policies.filter(({ Datacenters }) => {
    return Datacenters === null || Datacenters.length === 0 || Datacenters.includes(datacenter)
  })
}

/**
 * Returns a token's or role's links for an API response. Names are updated to the linked objects' current names, and
 * links to deleted objects are dropped.
 */
export function refreshAclLinks(
  links: readonly ACLLink[] | null,
  find: (id: string) => { readonly Name: string } | undefined,
): readonly ACLLink[] | null {
  if (links === null) return null
  const current = links.flatMap(({ ID }) => {
    const target = find(ID)
    return target === undefined ? [] : [{ ID, Name: target.Name }]
  })
  return current.length === 0 ? null : current
}

/** Whether a token has expired. */
export function isTokenExpired(token: Pick<ACLToken, 'ExpirationTime'>, wallMs: number): boolean {
  return token.ExpirationTime !== null && Date.parse(token.ExpirationTime) <= wallMs
}

/** The placeholder that responses show for a redacted secret. */
export const HIDDEN_SECRET = '<hidden>'

function linked<T>(links: readonly ACLLink[] | null, find: (id: string) => T | undefined): T[] {
  const ids = new Set((links ?? []).map(({ ID }) => ID))
  return [...ids].flatMap((id) => find(id) ?? [])
}
