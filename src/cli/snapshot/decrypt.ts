/**
 * `hanse snapshot decrypt`: turns a scheduled backup into a snapshot file.
 */
import { open, readFile } from 'node:fs/promises'
import { errorMessageOf } from '#base'
import type { Command } from '../command.ts'
import { cliError } from '../errors.ts'
import { writeVerifiedSnapshot } from './file.ts'

export const command: Command = {
  name: 'snapshot decrypt',
  usage: 'KEY-FILE BACKUP SNAPSHOT',
  help: [
    'Decrypts a scheduled backup with the private key from `hanse snapshot keygen`, and writes a verified snapshot file for',
    '`hanse snapshot restore`. The snapshot contains every ACL token and the CA private key.',
    'BACKUP is a file, or s3://BUCKET/PREFIX for the newest backup with that prefix.',
  ].join('\n'),
  args: [3, 3],
  flags: {},
  async run(context) {
    const [keyPath = '', backupPath = '', snapshotPath = ''] = context.args
    const unreadable = (path: string) => (error: unknown) => {
      throw cliError('FILE_UNREADABLE', { path, reason: errorMessageOf(error) }, error)
    }
    const { decryptBackup, isBucketUrl, openS3Backup } = await import('#backup')
    const keys = await readFile(keyPath, 'utf8').catch(unreadable(keyPath))
    if (isBucketUrl(backupPath)) {
      const { name, content } = await openS3Backup(backupPath)
      context.print(`Reading ${name}`)
      await writeVerifiedSnapshot(snapshotPath, decryptBackup(content, keys))
    } else {
      const backup = await open(backupPath).catch(unreadable(backupPath))
      try {
        await writeVerifiedSnapshot(snapshotPath, decryptBackup(backup.createReadStream({ autoClose: false }), keys))
      } finally {
        await backup.close()
      }
    }
    context.print(`Decrypted and verified snapshot ${snapshotPath}`)
    return 0
  },
}
