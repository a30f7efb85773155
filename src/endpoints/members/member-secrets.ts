/**
 * The stored credentials with which a secondary datacenter authenticates to the primary.
 */
import type { ReadTx } from '#state'

/** The key of this datacenter's member credential in the trust secrets table. */
export const MEMBER_CREDENTIAL_SECRET_NAME = 'member-credential'
/**
 * The key of this datacenter's replication token in the trust secrets table. Set only after the token has been rotated.
 */
export const REPLICATION_TOKEN_SECRET_NAME = 'replication-token'

/** Returns the stored secret that overrides the configured replication token. */
export function readStoredReplicationSecret(tx: ReadTx): string | undefined {
  return tx.trustSecrets.get(MEMBER_CREDENTIAL_SECRET_NAME) ?? tx.trustSecrets.get(REPLICATION_TOKEN_SECRET_NAME)
}
