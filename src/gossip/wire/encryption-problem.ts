/**
 * Diagnoses an encryption mismatch from an unreadable packet, so that the error can name the setting to change.
 */

import { gossipError } from '../errors.ts'
import { ENCRYPTION_OVERHEAD_BYTES } from './encryption.ts'
import { looksUnencrypted, type PacketFramingOptions } from './packet.ts'
import type { EncryptionMismatchKind } from './stream.ts'

export const ENCRYPTION_MISMATCH_MESSAGES: Readonly<Record<EncryptionMismatchKind, string>> = {
  'encryption-key': 'The peer encrypts gossip with a different key',
  'encryption-missing-here': 'The peer encrypts gossip, but this node does not',
  'encryption-missing-there': 'This node encrypts gossip, but the peer does not',
}

/** Returns the encryption mismatch that an unreadable packet indicates, if any. */
export function diagnoseEncryptionMismatch(
  bytes: Buffer,
  layers: PacketFramingOptions,
  thrown: unknown,
): EncryptionMismatchKind | undefined {
  if (layers.keyring) {
    if (looksUnencrypted(bytes)) return 'encryption-missing-there'
    return gossipError.is(thrown, 'GOSSIP_UNDECRYPTABLE') ? 'encryption-key' : undefined
  }
  const encryptedLook =
    bytes.length >= ENCRYPTION_OVERHEAD_BYTES && (bytes[0] === 0 || bytes[0] === 1) && !looksUnencrypted(bytes)
  return encryptedLook ? 'encryption-missing-here' : undefined
}
