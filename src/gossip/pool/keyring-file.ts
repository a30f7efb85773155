/**
 * Persists a pool's keyring in a file that only its owner can read.
 *
 * Once the file exists, it takes precedence over the configured key, because keys are rotated through gossip. The
 * configured key is used only to create the initial keyring.
 *
 * Source: docs/protocol/gossip.md §12.
 */
import { mkdir, readFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { errorCodeOf, replaceFileAsync } from '#base'
import type { GossipPoolName } from '../api.ts'
import { formatKeyringFile, Keyring, parseGossipKey, parseKeyringFile } from '../wire/keyring.ts'

/** The path of a pool's keyring file in a data directory. */
export function keyringFilePath(dataDir: string, pool: GossipPoolName): string {
  return join(dataDir, 'serf', `${pool === 'lan' ? 'local' : 'remote'}.keyring`)
}

/**
 * Whether this data directory has a keyring that lacks the given key.
 *
 * @throws HanseError GOSSIP_KEYRING_FILE, GOSSIP_KEY, and file system errors
 */
export async function storedKeyringLacksKey(dataDir: string, keyBase64: string): Promise<boolean> {
  const key = parseGossipKey(keyBase64)
  for (const pool of ['lan', 'wan'] as const) {
    const path = keyringFilePath(dataDir, pool)
    const text = await readIfExists(path)
    if (text !== undefined && !new Keyring(parseKeyringFile(text, path)).has(key.base64)) return true
  }
  return false
}

/**
 * Loads the keyring from the file. If the file does not exist, creates the keyring from the configured keys and saves
 * it.
 *
 * @param path - undefined disables persistence
 * @returns undefined if there are no keys, so the pool is not encrypted
 * @throws HanseError GOSSIP_KEYRING_FILE, GOSSIP_KEY
 */
export async function loadKeyring(
  path: string | undefined,
  configured: readonly string[] | undefined,
): Promise<Keyring | undefined> {
  const text = path === undefined ? undefined : await readIfExists(path)
  if (path !== undefined && text !== undefined) return new Keyring(parseKeyringFile(text, path))
  if (!configured || configured.length === 0) return undefined
  const keyring = new Keyring(configured.map(parseGossipKey))
  if (path !== undefined)
    await saveKeyring(
      path,
      keyring.keys.map((key) => key.base64),
    )
  return keyring
}

async function readIfExists(path: string): Promise<string | undefined> {
  try {
    return await readFile(path, 'utf8')
  } catch (thrown) {
    if (errorCodeOf(thrown) === 'ENOENT') return undefined
    throw thrown
  }
}

/** Replaces the file atomically and durably, because an empty file after a power failure would prevent startup. */
export async function saveKeyring(path: string, keysBase64: readonly string[]): Promise<void> {
  await mkdir(dirname(path), { recursive: true, mode: 0o700 })
  await replaceFileAsync(path, formatKeyringFile(keysBase64))
}
