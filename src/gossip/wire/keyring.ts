/**
 * The gossip keyring and its file format. The primary key encrypts, and all keys are tried for decryption.
 *
 * Keys are held as KeyObjects, because creating one per packet costs four times as much as the encryption itself.
 *
 * Source: docs/protocol/gossip.md §5, §12.
 */
import { createSecretKey, type KeyObject } from 'node:crypto'
import { gossipError } from '../errors.ts'

/** Maximum number of keys in a keyring. A key rotation needs only two keys. */
export const MAX_KEYRING_KEYS = 64

/** A secret gossip key as raw bytes, base64 text and a KeyObject. */
export interface GossipKey {
  readonly bytes: Buffer
  readonly base64: string
  readonly object: KeyObject
  readonly cipher: 'aes-128-gcm' | 'aes-192-gcm' | 'aes-256-gcm'
}

const CIPHERS: Readonly<Record<number, GossipKey['cipher']>> = {
  16: 'aes-128-gcm',
  24: 'aes-192-gcm',
  32: 'aes-256-gcm',
}

/** The error text that clients see for a key of an invalid size. */
export const INVALID_KEY_SIZE_MESSAGE = 'key size must be 16, 24 or 32 bytes'

/**
 * Creates a key from raw bytes. The key length selects AES-128, AES-192 or AES-256.
 * @throws HanseError GOSSIP_KEY for an invalid length
 */
export function gossipKeyFromBytes(bytes: Uint8Array): GossipKey {
  const cipher = CIPHERS[bytes.length]
  if (cipher === undefined) throw gossipError('GOSSIP_KEY', { reason: INVALID_KEY_SIZE_MESSAGE })
  const copy = Buffer.from(bytes)
  return { bytes: copy, base64: copy.toString('base64'), object: createSecretKey(copy), cipher }
}

/**
 * Parses a base64 key.
 * @throws HanseError GOSSIP_KEY unless it is standard base64 of 16, 24 or 32 bytes
 */
export function parseGossipKey(text: string): GossipKey {
  const bytes = Buffer.from(text, 'base64')
  if (bytes.toString('base64') !== text.trim()) throw gossipError('GOSSIP_KEY', { reason: 'not standard base64' })
  return gossipKeyFromBytes(bytes)
}

/** The result of a keyring change. `error` is shown to the requester. */
export type KeyringChangeResult =
  { readonly ok: true; readonly changed: boolean } | { readonly ok: false; readonly error: string }

/** A pool's keys, which can be changed at runtime. */
export class Keyring {
  #keys: GossipKey[]

  /** Creates a keyring, dropping duplicate keys. @param keys - primary first; at least one */
  constructor(keys: readonly GossipKey[]) {
    this.#keys = [...new Map(keys.map((key) => [key.base64, key])).values()].slice(0, MAX_KEYRING_KEYS)
    if (this.#keys.length === 0) throw gossipError('GOSSIP_KEY', { reason: 'the keyring is empty' })
  }

  get keys(): readonly GossipKey[] {
    return this.#keys
  }

  get primary(): GossipKey {
    return this.#keys[0]!
  }

  /** Replaces all keys. @param keys - primary first; at least one */
  replace(keys: readonly GossipKey[]): void {
    this.#keys = new Keyring(keys).#keys
  }

  has(base64: string): boolean {
    return this.#indexOf(Buffer.from(base64, 'base64')) >= 0
  }

  install(bytes: Uint8Array): KeyringChangeResult {
    if (CIPHERS[bytes.length] === undefined) return { ok: false, error: INVALID_KEY_SIZE_MESSAGE }
    const key = gossipKeyFromBytes(bytes)
    if (this.#keys.some((held) => held.base64 === key.base64)) return { ok: true, changed: false }
    if (this.#keys.length >= MAX_KEYRING_KEYS)
      return { ok: false, error: `the keyring is full: it holds ${MAX_KEYRING_KEYS} keys` }
    this.#keys.push(key)
    return { ok: true, changed: true }
  }

  use(bytes: Uint8Array): KeyringChangeResult {
    const index = this.#indexOf(bytes)
    if (index < 0) return { ok: false, error: 'Requested key is not in the keyring' }
    const [key] = this.#keys.splice(index, 1)
    if (key) this.#keys.unshift(key)
    return { ok: true, changed: index > 0 }
  }

  remove(bytes: Uint8Array): KeyringChangeResult {
    const index = this.#indexOf(bytes)
    if (index === 0) return { ok: false, error: 'Removing the primary key is not allowed' }
    if (index > 0) this.#keys.splice(index, 1)
    return { ok: true, changed: index > 0 }
  }

  #indexOf(bytes: Uint8Array): number {
    return this.#keys.findIndex((key) => key.bytes.equals(bytes))
  }
}

/** The keyring file: a JSON array of base64 keys, indented by 2, primary first. */
export function formatKeyringFile(keysBase64: readonly string[]): string {
  return `${JSON.stringify(keysBase64, null, 2)}`
}

/**
 * Parses a keyring file.
 * @throws HanseError GOSSIP_KEYRING_FILE; the message never contains a key
 */
export function parseKeyringFile(text: string, path: string): readonly GossipKey[] {
  const invalid = (reason: string) => gossipError('GOSSIP_KEYRING_FILE', { path, reason })
  let parsed: unknown
  try {
    parsed = JSON.parse(text)
  } catch {
    throw invalid('not valid JSON')
  }
  if (!Array.isArray(parsed)) throw invalid('not a JSON array')
  if (parsed.length === 0) throw invalid('it contains no keys')
  if (parsed.length > MAX_KEYRING_KEYS) throw invalid(`it contains more than ${MAX_KEYRING_KEYS} keys`)
  return parsed.map((entry: unknown, index) => {
    if (typeof entry !== 'string') throw invalid(`entry ${index + 1} is not a string`)
    try {
      return parseGossipKey(entry)
    } catch {
      throw invalid(`entry ${index + 1} is not a base64 key of 16, 24 or 32 bytes`)
    }
  })
}
