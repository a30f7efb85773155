/**
 * Encrypts backups in the age format (https://age-encryption.org/v1), so that servers need only a public key and the
 * `age` tool can also decrypt a backup.
 */
import { errorMessageOf } from '#base'
import { backupError } from './errors.ts'

const BECH32 = 'qpzry9x8gf2tvdw0s3jn54khce6mua7l'
const BECH32_GENERATOR = [0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3]
const RECIPIENT_PREFIX = 'age'
const RECIPIENT = new RegExp(`^${RECIPIENT_PREFIX}1([${BECH32}]{58})$`)

/** A key pair for `age` encryption: `identity` is the private key, and `recipient` is the public key. */
export interface BackupKeyPair {
  readonly identity: string
  readonly recipient: string
}

/**
 * Whether a string is an `age` X25519 public key with a valid Bech32 checksum (BIP 173). The check is implemented here
 * because configuration validation is synchronous, whereas the `age` library is imported asynchronously.
 */
export function isValidAgePublicKey(text: string): boolean {
  const data = RECIPIENT.exec(text)?.[1]
  if (data === undefined) return false
  const prefix = [...Buffer.from(RECIPIENT_PREFIX)]
  const digits = [...data].map((digit) => BECH32.indexOf(digit))
  const words = [...prefix.map((byte) => byte >> 5), 0, ...prefix.map((byte) => byte & 31), ...digits]
  const step = (sum: number, word: number) =>
    BECH32_GENERATOR.reduce(
      (next, term, bit) => ((sum >> (25 + bit)) & 1 ? next ^ term : next),
      ((sum & 0x1ffffff) << 5) ^ word,
    )
  return words.reduce(step, 1) === 1
}

/** Generates a new key pair. */
export async function generateBackupKey(): Promise<BackupKeyPair> {
  const { generateX25519Identity, identityToRecipient } = await import('age-encryption')
  const identity = await generateX25519Identity()
  return { identity, recipient: await identityToRecipient(identity) }
}

/** Encrypts a stream with the public keys in `recipients`. Any one of the matching private keys can decrypt it. */
export async function* encryptBackup(
  plain: AsyncIterable<Uint8Array>,
  recipients: readonly string[],
): AsyncGenerator<Uint8Array> {
  const { Encrypter } = await import('age-encryption')
  const encrypter = new Encrypter()
  for (const recipient of recipients) encrypter.addRecipient(recipient)
  yield* await encrypter.encrypt(ReadableStream.from(plain))
}

/**
 * Decrypts a stream.
 *
 * @param keyFile - the text of an age key file: private keys, one per line, and comments
 * @throws BACKUP_UNDECRYPTABLE, whose message contains no key
 */
export async function* decryptBackup(
  encrypted: AsyncIterable<Uint8Array>,
  keyFile: string,
): AsyncGenerator<Uint8Array> {
  const { Decrypter } = await import('age-encryption')
  const decrypter = new Decrypter()
  const identities = keyFile.match(/^AGE-SECRET-KEY-\S+/gm) ?? []
  if (identities.length === 0) throw backupError('BACKUP_UNDECRYPTABLE', { reason: 'the key file has no private key' })
  try {
    for (const identity of identities) decrypter.addIdentity(identity)
  } catch {
    // Discard the library's error, because its message contains the private key.
    throw backupError('BACKUP_UNDECRYPTABLE', { reason: 'a private key in the key file is damaged' })
  }
  try {
    yield* await decrypter.decrypt(ReadableStream.from(encrypted))
  } catch (error) {
    if (backupError.is(error, 'BACKUP_UNREADABLE')) throw error
    // Replace the library's "invalid version" message, which quotes the input's first line. That line could be a secret
    // if the user passed a key file instead of a backup.
    const reason = /invalid version/.test(errorMessageOf(error)) ? 'it is not in the age format' : errorMessageOf(error)
    throw backupError('BACKUP_UNDECRYPTABLE', { reason })
  }
}
