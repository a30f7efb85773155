/**
 * The ACL token with which the primary changes the gossip keys of other datacenters. Consul datacenters require a
 * global token for this operation. The token has only keyring:write, and exists only during a rotation.
 */
import { formatGoTimestamp, policyHash, tokenHash } from '#acl'
import { type Clock, type Random, uuid } from '#base'
import { ACLPolicy, ACLToken } from '#codec'
import type { ReadTx, WriteTx } from '#state'

const POLICY_ID = '00000000-0000-0000-6861-6e7365000001'
const DESCRIPTION = 'Used by hanse federation rotate gossip, and deleted when the rotation ends'
const RULES = 'keyring = "write"'

const ownTokens = (tx: Pick<ReadTx, 'aclTokens'>) =>
  tx.aclTokens.ofPolicy(POLICY_ID).filter(({ Description }) => Description === DESCRIPTION)

/** Whether the token with this secret exists and still has its policy. */
export function hasKeyringToken(tx: ReadTx, secret: string): boolean {
  return ownTokens(tx).some(({ SecretID }) => SecretID === secret) && tx.aclPolicies.get(POLICY_ID)?.Rules === RULES
}

/** Replaces any earlier token with a new one. @returns the new token's secret */
export function createKeyringToken(tx: WriteTx, { clock, random }: { clock: Clock; random: Random }): string {
  for (const { AccessorID } of ownTokens(tx)) tx.deleteAclToken(AccessorID)
  const policy = ACLPolicy.of({ ID: POLICY_ID, Name: 'hanse-gossip-rotation', Description: DESCRIPTION, Rules: RULES })
  tx.putAclPolicy({ ...policy, Hash: policyHash(policy) })
  const token = ACLToken.of({
    AccessorID: uuid(random),
    SecretID: uuid(random),
    Description: DESCRIPTION,
    Policies: [{ ID: policy.ID, Name: policy.Name }],
    CreateTime: formatGoTimestamp(clock.wallMs()),
  })
  tx.claimAclSecret(token.SecretID)
  tx.putAclToken({ ...token, Hash: tokenHash(token) })
  return token.SecretID
}

export function deleteKeyringToken(tx: WriteTx): void {
  for (const { AccessorID } of ownTokens(tx)) tx.deleteAclToken(AccessorID)
  tx.deleteAclPolicy(POLICY_ID)
}
