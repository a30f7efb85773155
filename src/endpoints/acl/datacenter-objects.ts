/**
 * Recognizes the ACL objects that the primary stores for one other datacenter.
 */
import { ANONYMOUS_ACCESSOR } from '#acl'
import type { ACLPolicy, ACLRole, ACLToken } from '#codec'
import type { ReadTx } from '#state'

/** The controller of a secondary creates this auth method in the primary (kubernetes/controller/acl/acl-objects.ts). */
const AUTH_METHOD_PREFIX = 'consul-k8s-component-auth-method-'

type Links = Pick<ACLRole, 'Policies' | 'ServiceIdentities' | 'NodeIdentities' | 'TemplatedPolicies'>

/**
 * Returns the datacenters in which each linked policy or identity applies; an empty list means all. Deleted policies
 * are left out.
 */
function scopesOf(tx: ReadTx, links: Links): readonly (readonly string[])[] {
  const policies = (links.Policies ?? []).flatMap(({ ID }) => tx.aclPolicies.get(ID) ?? [])
  return [
    ...[...policies, ...(links.ServiceIdentities ?? []), ...(links.TemplatedPolicies ?? [])].map(
      ({ Datacenters }) => Datacenters ?? [],
    ),
    ...(links.NodeIdentities ?? []).map(({ Datacenter }) => [Datacenter]),
  ]
}

/** Returns the name of a datacenter's auth method, and predicates for the objects that apply only there. */
export function aclObjectsOfDatacenter(tx: ReadTx, datacenter: string) {
  const isOnlyThere = (scopes: readonly (readonly string[])[]) =>
    scopes.length > 0 && scopes.every((scope) => scope.length > 0 && scope.every((name) => name === datacenter))
  const authMethod = `${AUTH_METHOD_PREFIX}${datacenter}`
  return {
    authMethod,
    hasPolicy: ({ Datacenters }: ACLPolicy) => isOnlyThere([Datacenters ?? []]),
    hasRole: (role: ACLRole) => isOnlyThere(scopesOf(tx, role)),
    hasToken(token: ACLToken) {
      const roles = (token.Roles ?? []).flatMap(({ ID }) => tx.aclRoles.get(ID) ?? [])
      const isScoped = isOnlyThere([token, ...roles].flatMap((links) => scopesOf(tx, links)))
      return token.AccessorID !== ANONYMOUS_ACCESSOR && (isScoped || token.AuthMethod === authMethod)
    },
  }
}
