/**
 * The encryption envelope: version, nonce, AES-GCM ciphertext, tag.
 *
 * Version 1 is written; version 0 (padded plaintext, from very old peers) is only read. The additional authenticated
 * data differs between packets and streams, so the caller passes it in.
 *
 * Source: docs/protocol/gossip.md §5.
 */
import { createCipheriv, createDecipheriv } from 'node:crypto'
import type { Random } from '#base'
import { gossipError } from '../errors.ts'
import type { GossipKey, Keyring } from './keyring.ts'

const NONCE_BYTES = 12
const TAG_BYTES = 16
const HEADER_BYTES = 1 + NONCE_BYTES
const BLOCK_BYTES = 16

/** Size overhead of a version 1 envelope. */
export const ENCRYPTION_OVERHEAD_BYTES = HEADER_BYTES + TAG_BYTES
const MIN_BYTES_V0 = ENCRYPTION_OVERHEAD_BYTES + BLOCK_BYTES

const NO_AAD = Buffer.alloc(0)

/** Encrypts with the primary key. */
export function encryptEnvelope(plain: Uint8Array, keyring: Keyring, random: Random, aad: Uint8Array = NO_AAD): Buffer {
  const key = keyring.primary
  const nonce = random.bytes(NONCE_BYTES)
  const cipher = createCipheriv(key.cipher, key.object, nonce)
  if (aad.length > 0) cipher.setAAD(aad)
  const body = cipher.update(plain)
  cipher.final()
  const out = Buffer.allocUnsafe(ENCRYPTION_OVERHEAD_BYTES + body.length)
  out[0] = 1
  nonce.copy(out, 1)
  body.copy(out, HEADER_BYTES)
  cipher.getAuthTag().copy(out, HEADER_BYTES + body.length)
  return out
}

function decryptWith(key: GossipKey, envelope: Buffer, aad: Uint8Array): Buffer | undefined {
  const end = envelope.length - TAG_BYTES
  const decipher = createDecipheriv(key.cipher, key.object, envelope.subarray(1, HEADER_BYTES), {
    authTagLength: TAG_BYTES,
  })
  decipher.setAuthTag(envelope.subarray(end))
  if (aad.length > 0) decipher.setAAD(aad)
  const plain = decipher.update(envelope.subarray(HEADER_BYTES, end))
  try {
    decipher.final()
    return plain
  } catch {
    return undefined
  }
}

/** The number of leading envelope bytes needed to test whether a key might match. */
export const TRIAL_DECRYPTION_BYTES = HEADER_BYTES + BLOCK_BYTES

/**
 * Whether any key decrypts the envelope's first block to a plausible message start. This lets the reader reject a
 * sender that has no valid key before buffering megabytes. It is not authentication: only the final tag authenticates
 * the message.
 *
 * @param begin - the first TRIAL_DECRYPTION_BYTES
 * @param isPlausible - tests the first decrypted bytes
 */
export function passesTrialDecryption(
  begin: Buffer,
  keyring: Keyring,
  isPlausible: (plain: Buffer) => boolean,
): boolean {
  const nonce = begin.subarray(1, HEADER_BYTES)
  return keyring.keys.some((key) => {
    const decipher = createDecipheriv(key.cipher, key.object, nonce, { authTagLength: TAG_BYTES })
    return isPlausible(decipher.update(begin.subarray(HEADER_BYTES, TRIAL_DECRYPTION_BYTES)))
  })
}

function unpad(plain: Buffer): Buffer {
  const padding = plain[plain.length - 1] ?? 0
  if (padding < 1 || padding > BLOCK_BYTES || padding > plain.length) {
    throw gossipError('GOSSIP_PACKET', { reason: 'invalid padding in an encrypted message' })
  }
  return plain.subarray(0, plain.length - padding)
}

/**
 * Decrypts with the first key that matches.
 *
 * @throws HanseError GOSSIP_PACKET for a malformed envelope, GOSSIP_UNDECRYPTABLE if no key matches
 */
export function decryptEnvelope(envelope: Buffer, keyring: Keyring, aad: Uint8Array = NO_AAD): Buffer {
  const version = envelope[0]
  if (version !== 0 && version !== 1)
    throw gossipError('GOSSIP_PACKET', { reason: `unknown encryption version ${version}` })
  if (envelope.length < (version === 0 ? MIN_BYTES_V0 : ENCRYPTION_OVERHEAD_BYTES)) {
    throw gossipError('GOSSIP_PACKET', { reason: 'encrypted message is too short' })
  }
  for (const key of keyring.keys) {
    const plain = decryptWith(key, envelope, aad)
    if (plain) return version === 0 ? unpad(plain) : plain
  }
  throw gossipError('GOSSIP_UNDECRYPTABLE', {})
}
