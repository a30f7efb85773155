/**
 * Unkeyed BLAKE2b-256 (RFC 7693), the hash that Consul stores in ACL objects to detect changes during replication.
 *
 * node:crypto has only BLAKE2b-512. Truncating that digest does not work, because the digest length is an input of the
 * hash.
 */
import { blake2b } from '@noble/hashes/blake2.js'

const DIGEST_BYTES = 32

/** Returns the 32-byte BLAKE2b digest of `data`. */
export function blake2b256(data: Uint8Array): Buffer {
  // Buffer.from() would keep a slab of Node's buffer pool in memory for as long as the hash.
  return Buffer.alloc(DIGEST_BYTES, blake2b(data, { dkLen: DIGEST_BYTES }))
}
