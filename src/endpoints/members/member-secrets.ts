/**
 * The stored credentials with which a secondary datacenter authenticates to the primary.
 */
import type { ReadTx } from '#state'

/** The key of this datacenter's member credential in the trust secrets table. */
export const MEMBER_CREDENTIAL = 'member-credential'
/**
 * The key of this datacenter's replication token in the trust secrets table. Set only after the token has been rotated.
 */
export const REPLICATION_TOKEN = 'replication-token'

/** Returns the stored secret that overrides the configured replication token. */
export function storedReplicationSecret(tx: ReadTx): string | undefined {
  return tx.trustSecrets.get(MEMBER_CREDENTIAL) ?? tx.trustSecrets.get(REPLICATION_TOKEN)
}
