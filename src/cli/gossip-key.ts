/**
 * Warns in advance that a server will ignore the configured gossip key in favour of the keyring in its data directory.
 * Without the warning, the only symptom would be that other members cannot join.
 */
import { errorMessageOf } from '#base'

/**
 * Compares a configured key with the keyring in a data directory. @returns a warning, or undefined if the key will be
 * used
 */
export async function ignoredGossipKeyWarning(
  dataDir: string | undefined,
  key: string | undefined,
): Promise<string | undefined> {
  if (!dataDir || !key) return undefined
  // Imported lazily, because the gossip module is server code that other commands do not need.
  const { storedKeyringLacksKey: hasOtherGossipKeys } = await import('#gossip')
  try {
    if (!(await hasOtherGossipKeys(dataDir, key))) return undefined
    return `The gossip key in "encrypt" will be ignored, because the data directory "${dataDir}" has a keyring with different keys. To switch to this key, run \`hanse keyring -install KEY\` and then \`hanse keyring -use KEY\` while the server is running`
  } catch (error) {
    return `Failed to compare the gossip key in "encrypt" with the keyring in the data directory "${dataDir}": ${errorMessageOf(error)}`
  }
}
