/**
 * The hashes by which a server recognizes a secret without storing it.
 */
import { hash } from 'node:crypto'

/**
 * Returns the hash that identifies an ACL token. The fixed prefix provides domain separation from other hashes of the
 * same secret.
 */
export function tokenLookupHash(secret: string): string {
  return hash('sha256', `hanse token lookup 1\0${secret}`, 'base64url')
}

/**
 * Returns the hash of a datacenter's federation credential or replication token. The federation's trust record and the
 * datacenters' reports contain this hash instead of the secret.
 */
export function credentialHash(secret: string): string {
  return hash('sha256', secret, 'hex')
}
