/**
 * `hanse keygen`: generates a gossip encryption key for the "encrypt" setting or the keyring.
 */
import { systemRandom } from '#base'
import type { Command } from './command.ts'

/** The longest key that gossip supports (AES-256). */
const KEY_BYTES = 32

/** Returns a new gossip key in base64. */
export const generateGossipKey = (): string => systemRandom.bytes(KEY_BYTES).toString('base64')

export const command: Command = {
  name: 'keygen',
  help: 'Prints a random 32-byte key in base64. All datacenters of a federation must use the same key.',
  flags: {},
  async run({ print }) {
    print(generateGossipKey())
    return 0
  },
}
