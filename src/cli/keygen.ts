/**
 * `hanse keygen`: generates a gossip encryption key for the "encrypt" setting or the keyring.
 */
import { systemRandom } from '#base'
import type { Command } from './command.ts'

/** The longest key that gossip supports (AES-256). */
const KEY_BYTES = 32

export const command: Command = {
  name: 'keygen',
  help: 'Prints a random 32-byte key in base64. All datacenters of a federation must use the same key.',
  flags: {},
  async run({ print }) {
    print(systemRandom.bytes(KEY_BYTES).toString('base64'))
    return 0
  },
}
