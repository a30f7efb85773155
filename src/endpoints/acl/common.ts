/**
 * Helpers shared by the ACL operations: permission checks, and the table lookups used to validate new objects.
 */

import { type AclObjectLookup, type Authorizer, aclError, isTokenExpired } from '#acl'
import {
  type ACLAuthorizationRequest,
  ACLAuthorizationResponse,
  type ACLPolicy,
  type ACLRole,
  ACLTokenGetRequest,
  type AclIdMapping,
} from '#codec'
import type { ReadTx } from '#state'
import { hasTokenReplication } from '../acl-settings.ts'
import { endpointError } from '../errors.ts'
import type { CallContext } from '../operation.ts'
import type { AclPermissions, AuthorizationContext } from '../permissions.ts'
import { expandTokenLinks } from '../token-resolver.ts'
import { findTokenByCredential } from './presented-token.ts'

/** Requires `acl:read`. @throws HanseError ACL_DISABLED, PERMISSION_DENIED */
export function requireAclRead(permissions: AclPermissions, { acl }: AuthorizationContext): void {
  if (!acl.enabled) throw aclError('ACL_DISABLED', {})
  permissions.need(permissions.allows.aclRead(), 'acl:read')
}

/** Requires `acl:write`. @throws HanseError ACL_DISABLED, PERMISSION_DENIED */
export function requireAclWrite(permissions: AclPermissions, { acl }: AuthorizationContext): void {
  if (!acl.enabled) throw aclError('ACL_DISABLED', {})
  permissions.need(permissions.allows.aclWrite(), 'acl:write')
}

/** Returns ACL lookups bound to the write transaction, so that validation and write are atomic. */
export function createAclLookups(tx: ReadTx): AclObjectLookup {
  return {
    policyById: (id) => tx.aclPolicies.get(id),
    policyByName: (name) => tx.aclPolicies.byName(name),
    roleById: (id) => tx.aclRoles.get(id),
    roleByName: (name) => tx.aclRoles.byName(name),
    tokenByAccessor: (accessor) => tx.aclTokens.get(accessor),
    tokenBySecret: (secret) => tx.aclTokens.bySecret(secret),
    authMethodByName: (name) => tx.aclAuthMethods.get(name),
    bindingRuleById: (id) => tx.aclBindingRules.get(id),
  }
}

/**
 * Returns the policy and role lookups for writing a token. If a policy or role has been migrated to the primary, the
 * lookups return the primary's copy in place of the original.
 *
 * `federation follow-primary` copies this datacenter's policies and roles to the new primary, and the first replication
 * round then deletes the originals. A token that still linked to an original would lose that original's deny rules.
 */
export function aclLookupsForTokenWrite(tx: ReadTx, { datacenter, primaryDatacenter }: CallContext): AclObjectLookup {
  const stored = createAclLookups(tx)
  const followed = datacenter === primaryDatacenter ? undefined : tx.followedPrimary()
  if (followed?.Offered !== '' || followed.Copies === null) return stored
  const { Policies, Roles } = followed.Copies
  const policy = (own: ACLPolicy | undefined) => copyOf(own, Policies, (id) => stored.policyById(id))
  const role = (own: ACLRole | undefined) => copyOf(own, Roles, (id) => stored.roleById(id))
  return {
    ...stored,
    policyById: (id) => policy(stored.policyById(id)),
    policyByName: (name) => policy(stored.policyByName(name)),
    roleById: (id) => role(stored.roleById(id)),
    roleByName: (name) => role(stored.roleByName(name)),
  }
}

function copyOf<T extends { readonly ID: string }>(
  own: T | undefined,
  copies: AclIdMapping['Policies'],
  byId: (id: string) => T | undefined,
): T | undefined {
  const id = own && copies?.[own.ID]
  return id === undefined ? own : (byId(id) ?? own)
}

/**
 * Returns an auth method's name in the letter case in which it is stored. Binding rules and tokens refer to the auth
 * method by that exact name.
 */
export function storedAuthMethodName(tx: ReadTx, name: string): string {
  return tx.aclAuthMethods.get(name)?.Name ?? name
}

/** Maximum number of authorization checks in one request. */
export const MAX_AUTHORIZATIONS_PER_REQUEST = 64

/**
 * Evaluates a batch of authorization checks. @throws HanseError PERMISSION_REFUSED, RESOURCE_UNKNOWN, ACCESS_UNKNOWN
 */
export function evaluateAuthorizations(
  authorizer: Authorizer,
  requests: readonly ACLAuthorizationRequest[] | null,
): ACLAuthorizationResponse[] {
  if (requests !== null && requests.length > MAX_AUTHORIZATIONS_PER_REQUEST) {
    throw aclError('PERMISSION_REFUSED', {
      reason: `more than ${MAX_AUTHORIZATIONS_PER_REQUEST} authorization checks in one request`,
    })
  }
  return (requests ?? []).map((request) => {
    const Allow = authorizer.allows(request.Resource, request.Access, request.Segment)
    return ACLAuthorizationResponse.of({ ...request, Allow })
  })
}

export function sortedByName<T extends { readonly Name: string }>(items: readonly T[]): T[] {
  return [...items].sort((a, b) => (a.Name < b.Name ? -1 : 1))
}

/**
 * Requires support for local tokens, because logins create them. A secondary supports local tokens only with token
 * replication.
 * @throws HanseError ACL_DISABLED, INVALID_REQUEST
 */
export function requireLocalTokenSupport(context: CallContext): void {
  if (!context.acl.enabled) throw aclError('ACL_DISABLED', {})
  if (supportsLocalTokens(context)) return
  throw endpointError('INVALID_REQUEST', { text: 'Token replication is required for auth methods to function' })
}

/**
 * Returns whether local tokens and logins are supported: in the primary, or in a secondary that has token replication
 * or `acl.tokens.local_management` configured.
 */
export function supportsLocalTokens({ datacenter, primaryDatacenter, acl }: CallContext): boolean {
  return datacenter === primaryDatacenter || hasTokenReplication(acl) || acl.hasLocalManagement === true
}

/** A result that is computed for a single token, with its query metadata. */
interface PerTokenResult<T> {
  readonly value: T
  readonly Index: number
  readonly KnownLeader: true
}

/**
 * Returns the policies and roles of the token with this secret. @throws HanseError ACL_NOT_FOUND, or the primary's
 * error
 */
export async function resolveTokenLinks(
  { state, clock, acl, datacenter, primaryDatacenter, readToken }: CallContext,
  secret: string,
): Promise<PerTokenResult<{ readonly policies: readonly ACLPolicy[]; readonly roles: readonly ACLRole[] }>> {
  const { value, index } = state.read((tx) => {
    const token = findTokenByCredential(tx, secret, clock.wallMs())
    return token === undefined || isTokenExpired(token, clock.wallMs()) ? undefined : expandTokenLinks(tx, token)
  })
  const meta = { Index: Math.max(1, index), KnownLeader: true } as const
  if (datacenter === primaryDatacenter || !acl.enabled || acl.replicatesTokens) {
    if (value === undefined) throw aclError('ACL_NOT_FOUND', { subject: '' })
    return { value, ...meta }
  }
  // Without token replication, the token is read from the primary. Fetch its policies and roles in the same request,
  // because they may not have been replicated yet.
  const remote = await readToken(ACLTokenGetRequest.of({ TokenID: secret, TokenIDType: 'secret', Expanded: true }))
  return { value: { policies: remote.ExpandedPolicies ?? [], roles: remote.ExpandedRoles ?? [] }, ...meta }
}
