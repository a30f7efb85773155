/**
 * The trust secrets with which a secondary authenticates to the primary.
 */
import type { ReadTx } from '#state'

/** The name of the trust secret that holds a member's credential. */
export const MEMBER_CREDENTIAL = 'member-credential'
/** The name of the trust secret that holds the replication token of a datacenter, once it has been rotated. */
export const REPLICATION_TOKEN = 'replication-token'

/** Returns the stored secret that overrides the configured replication token. */
export function storedReplicationSecret(tx: ReadTx): string | undefined {
  return tx.trustSecrets.get(MEMBER_CREDENTIAL) ?? tx.trustSecrets.get(REPLICATION_TOKEN)
}
