/**
 * The management tokens that a server's configuration defines: `acl.tokens.initial_management` and
 * `acl.tokens.local_management`.
 */
import { buildManagementToken, tokenHash } from '#acl'
import { type Random, tokenLookupHash, uuid } from '#base'
import type { ACLToken } from '#codec'
import type { WriteTx } from '#state'

export const LOCAL_MANAGEMENT_TOKEN_DESCRIPTION = 'Local Management Token'
const BARRED_PREFIX = 'barred-token/'

/**
 * Adds a revoked token to a denylist, so that a server whose configuration still contains the token's secret does not
 * recreate it.
 */
export function denylistConfiguredToken(tx: WriteTx, { AccessorID, SecretID, Verifier }: ACLToken): void {
  tx.putTrustSecret(BARRED_PREFIX + (Verifier?.LookupHash ?? tokenLookupHash(SecretID)), AccessorID)
}

/**
 * Creates a configured management token, unless its secret is empty, already in use, or on the denylist of revoked
 * tokens (`barred`).
 */
export function seedManagementToken(
  tx: WriteTx,
  token: { secret: string; description: string; createTime: string; local: boolean },
  random: Random,
): 'created' | 'barred' | 'unneeded' {
  const { secret, local: Local } = token
  if (secret === '' || tx.aclTokens.bySecret(secret) !== undefined) return 'unneeded'
  if (tx.trustSecrets.get(BARRED_PREFIX + tokenLookupHash(secret)) !== undefined) return 'barred'
  const made = { ...buildManagementToken({ ...token, accessor: uuid(random) }), Local }
  tx.claimAclSecret(secret)
  tx.putAclToken({ ...made, Hash: tokenHash(made) })
  return 'created'
}
