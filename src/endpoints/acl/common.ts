/**
 * What the ACL operations share: who may use them, and the tables as checks of new objects see them.
 */

import { type Authorizer, aclError, isExpired, type StoredObjects } from '#acl'
import {
  type ACLAuthorizationRequest,
  ACLAuthorizationResponse,
  type ACLPolicy,
  type ACLRole,
  ACLTokenGetRequest,
  type KeptCopies,
} from '#codec'
import type { ReadTx } from '#state'
import { copiesTokens } from '../acl-port.ts'
import { endpointError } from '../errors.ts'
import type { CallContext } from '../operation.ts'
import type { Facts, Rights } from '../rights.ts'
import { linked } from '../token-resolver.ts'

/** Refuses callers that may not read access control. @throws HanseError ACL_DISABLED, PERMISSION_DENIED */
export function requireAclRead(rights: Rights, { acl }: Facts): void {
  if (!acl.enabled) throw aclError('ACL_DISABLED', {})
  rights.need(rights.allows.aclRead(), 'acl:read')
}

/** Refuses callers that may not change access control. @throws HanseError ACL_DISABLED, PERMISSION_DENIED */
export function requireAclWrite(rights: Rights, { acl }: Facts): void {
  if (!acl.enabled) throw aclError('ACL_DISABLED', {})
  rights.need(rights.allows.aclWrite(), 'acl:write')
}

/** The tables as the writing transaction sees them, so that check and write are one. */
export function storedObjects(tx: ReadTx): StoredObjects {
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
 * The tables as a token that is written sees them. After the decision to follow a primary, the datacenter's own policies and roles
 * stay until the first copying deletes them. A link to one goes to its copy instead: else the token would lose what it denies.
 */
export function objectsForToken(tx: ReadTx, { datacenter, primaryDatacenter }: CallContext): StoredObjects {
  const stored = storedObjects(tx)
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
  copies: KeptCopies['Policies'],
  byId: (id: string) => T | undefined,
): T | undefined {
  const id = own && copies?.[own.ID]
  return id === undefined ? own : (byId(id) ?? own)
}

/** An auth method's name as it is stored, and as its rules and tokens have it. */
export function methodName(tx: ReadTx, name: string): string {
  return tx.aclAuthMethods.get(name)?.Name ?? name
}

/** The most decisions that one call may ask for. */
export const MAX_AUTHORIZATIONS = 64

/** Answers whether each of these is allowed. @throws HanseError PERMISSION_REFUSED, RESOURCE_UNKNOWN, ACCESS_UNKNOWN */
export function decisions(
  authorizer: Authorizer,
  requests: readonly ACLAuthorizationRequest[] | null,
): ACLAuthorizationResponse[] {
  if (requests !== null && requests.length > MAX_AUTHORIZATIONS) {
    throw aclError('PERMISSION_REFUSED', { reason: `more than ${MAX_AUTHORIZATIONS} questions at a time` })
  }
  return (requests ?? []).map((request) => {
    const Allow = authorizer.allows(request.Resource, request.Access, request.Segment)
    return ACLAuthorizationResponse.of({ ...request, Allow })
  })
}

export function byName<T extends { readonly Name: string }>(items: readonly T[]): T[] {
  return [...items].sort((a, b) => (a.Name < b.Name ? -1 : 1))
}

/** Logins make tokens, and local ones need copies of the global ones. @throws HanseError ACL_DISABLED, INVALID_REQUEST */
export function requireTokens(context: CallContext): void {
  if (!context.acl.enabled) throw aclError('ACL_DISABLED', {})
  if (keepsTokens(context)) return
  throw endpointError('INVALID_REQUEST', { text: 'Token replication is required for auth methods to function' })
}

/** Where local tokens and logins are possible: the primary, and a secondary that copies tokens. */
export function keepsTokens({ datacenter, primaryDatacenter, acl }: CallContext): boolean {
  return datacenter === primaryDatacenter || copiesTokens(acl)
}

/** Facts about an answer that is made for one caller alone. */
interface OwnAnswer<T> {
  readonly value: T
  readonly Index: number
  readonly KnownLeader: true
}

/** The policies and roles of a token, for its bearer. @throws HanseError ACL_NOT_FOUND; what the primary refuses with */
export async function linkedTo(
  { state, clock, acl, datacenter, primaryDatacenter, readToken }: CallContext,
  secret: string,
): Promise<OwnAnswer<{ readonly policies: readonly ACLPolicy[]; readonly roles: readonly ACLRole[] }>> {
  const { value, index } = state.read((tx) => {
    const token = tx.aclTokens.bySecret(secret)
    return token === undefined || isExpired(token, clock.wallMs()) ? undefined : linked(tx, token)
  })
  const meta = { Index: Math.max(1, index), KnownLeader: true } as const
  if (datacenter === primaryDatacenter || !acl.enabled || acl.replicatesTokens) {
    if (value === undefined) throw aclError('ACL_NOT_FOUND', { subject: '' })
    return { value, ...meta }
  }
  // The bearer has the token from the primary, and its policies may not be here yet.
  const told = await readToken(ACLTokenGetRequest.of({ TokenID: secret, TokenIDType: 'secret', Expanded: true }))
  return { value: { policies: told.ExpandedPolicies ?? [], roles: told.ExpandedRoles ?? [] }, ...meta }
}
