/**
 * Authorizes the RPC calls that a datacenter makes on its own behalf, such as replicating the trust record.
 */
import { aclError } from '#acl'
import { activeMember, isFormerMember } from '#ca'
import type { AclPermissions, AuthorizationContext } from '../permissions.ts'

/**
 * Requires a server certificate of another datacenter, and that datacenter's member credential. A datacenter that has
 * no credential, or is not registered yet, needs a token with `operator:write` instead, such as its replication token.
 *
 * Call it in `authorize()`. The operation must not be `onLeader`, because the leader does not see the certificate of a
 * call that another server passes on.
 *
 * @returns the caller's datacenter
 * @throws HanseError PERMISSION_REFUSED, PERMISSION_DENIED
 */
export function requireMember(
  permissions: AclPermissions,
  { readState }: Pick<AuthorizationContext, 'readState'>,
): string {
  const { member, callerDatacenter: datacenter } = permissions
  if (member !== undefined) return member
  const refusal = (reason: string) => aclError('PERMISSION_REFUSED', { reason })
  if (datacenter === undefined) throw refusal("only another datacenter's servers may make this call")
  const trust = readState((tx) => tx.federationTrust())
  if (isFormerMember(trust, datacenter)) throw refusal(`"${datacenter}" is no longer a member of the federation`)
  const known = activeMember(trust, datacenter)
  if (known?.JoinedBy === 'invitation' || known?.CredentialHashes?.length) {
    throw refusal(`this call requires the member credential of "${datacenter}"`)
  }
  permissions.need(permissions.allows.operatorWrite(), 'operator:write')
  return datacenter
}
