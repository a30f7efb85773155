/**
 * Authorizes the RPCs that a member sends to the primary on its own behalf.
 *
 * A member needs both a server certificate of its datacenter and its credential. A member without a credential presents
 * its replication token instead; with ACLs disabled, its certificate is enough.
 */
import { credentialHash } from '#base'
import { findActiveFederationMember, isFormerFederationMember } from '#ca'
import type { FederationMember, FederationTrust, Kind, Struct } from '#codec'
import type { CallContext, CallOperation } from '#endpoints'
import { membershipError } from './errors.ts'
import { isDatacenterName, withRegisteredMember } from './registration.ts'

/** The arguments that `federationMemberAuthFields` (codec/shapes/trust-members.ts) declares. */
export interface MemberAuthArgs {
  readonly Datacenter: string
  readonly Member: string
  readonly Token: string
}

/**
 * Checks the caller's credential, and registers a datacenter that has joined with the federation secret. The dispatcher
 * must already have checked that the caller's certificate belongs to `Member`, as it does for every RPC declared with
 * defineMemberOperation().
 *
 * @throws MEMBER_REFUSED, TRUST_NOT_READY, PERMISSION_DENIED, ACL_NOT_FOUND
 */
export async function authorizeMember(
  context: CallContext,
  { Member, Token }: MemberAuthArgs,
): Promise<FederationMember> {
  const refused = (reason: string) => membershipError('MEMBER_REFUSED', { datacenter: Member.slice(0, 64), reason })
  if (!isDatacenterName(Member) || Member === context.datacenter) throw refused('is not the name of a secondary')
  const read = (): FederationTrust => {
    const trust = context.state.read((tx) => tx.federationTrust()).value
    if (trust?.Primary !== context.datacenter) throw membershipError('TRUST_NOT_READY', context)
    if (isFormerFederationMember(trust, Member)) throw refused('is no longer a member of the federation')
    return trust
  }
  const known = findActiveFederationMember(read(), Member)
  if (known && (known.JoinedBy === 'invitation' || known.CredentialHashes?.length)) {
    if (known.CredentialHashes?.includes(credentialHash(Token))) return known
    // A member that is converting from the federation secret to an invitation uses its replication token until it has
    // stored its credential.
    if (known.JoinedBy === 'invitation') throw refused('did not present its member credential')
  }
  const permissions = await context.permissionsOf(Token)
  permissions.need(permissions.allows.operatorWrite(), 'operator:write')
  const register = (trust: FederationTrust) => withRegisteredMember(trust, Member, context, permissions.accessor)
  if (register(read()) !== read()) await context.state.write((tx) => tx.updateFederationTrust(register))
  // Read the trust record again: the datacenter may have been evicted, or have redeemed an invitation, in the meantime.
  const member = findActiveFederationMember(read(), Member)
  if (!member) throw refused('cannot be registered: the federation has too many members')
  if (member.JoinedBy === 'invitation') throw refused('did not present its member credential')
  return member
}

/** Declares an RPC that a member sends to the primary. `run` receives the authenticated member. */
export function defineMemberOperation<A extends MemberAuthArgs, R>(operation: {
  readonly name: string
  readonly args: Struct<A>
  readonly reply: Kind<R>
  readonly access?: 'write' | 'call'
  readonly onLeader?: boolean
  run(context: CallContext, args: A, member: FederationMember): Promise<R>
}): CallOperation<A, R> {
  return {
    access: 'call',
    ...operation,
    scope: 'primary',
    // Replace an invalid name with "-", because an empty string would allow callers from any datacenter.
    callers: ({ Member }) => (isDatacenterName(Member) ? Member : '-'),
    publicReason: 'authorizeMember() checks the credential, which is not an ACL token',
    run: async (context, args) => operation.run(context, args, await authorizeMember(context, args)),
  }
}
