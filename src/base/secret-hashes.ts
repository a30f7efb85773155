/**
 * The hashes by which a server recognizes a secret without storing it.
 */
import { hash } from 'node:crypto'

/** Returns the hash that identifies an ACL token. The prefix keeps it distinct from every other use of the secret. */
export function tokenLookupHash(secret: string): string {
  return hash('sha256', `hanse token lookup 1\0${secret}`, 'base64url')
}

/** Returns the hash of a member credential or replication token, as the trust record and the reports contain it. */
export function credentialHash(secret: string): string {
  return hash('sha256', secret, 'hex')
}
