/**
 * `hanse snapshot keygen`: creates the key pair for scheduled backups.
 */
import { writeFile } from 'node:fs/promises'
import { errorCodeOf, errorMessageOf } from '#base'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'

const OWNER_ONLY = 0o600

export const command: Command = {
  name: 'snapshot keygen',
  usage: 'KEY-FILE',
  help: [
    'Creates a key pair for scheduled backups. Writes the private key to a new file, and prints the public key for the',
    'setting "backup.recipients". Store the file safely and not on the servers: you need it to decrypt any backup.',
  ].join('\n'),
  args: [1, 1],
  flags: {},
  async run(context) {
    const [path = ''] = context.args
    const { generateBackupKey } = await import('#backup')
    const { identity, recipient } = await generateBackupKey()
    const options = { flag: 'wx', mode: OWNER_ONLY, flush: true }
    await writeFile(path, `# public key: ${recipient}\n${identity}\n`, options).catch((error: unknown) => {
      const reason =
        errorCodeOf(error) === 'EEXIST'
          ? 'the file already exists, and may contain the key needed to decrypt earlier backups'
          : errorMessageOf(error)
      throw cliError('FILE_UNWRITABLE', { path, reason }, error)
    })
    context.print(recipient)
    return 0
  },
}
