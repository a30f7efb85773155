/**
 * Opens the backup that the arguments `[KEY-FILE] BACKUP` name.
 */
import { createReadStream } from 'node:fs'
import { access } from 'node:fs/promises'
import { errorMessageOf } from '#base'
import { readTextFile } from '../api-flags.ts'
import type { CommandContext } from '../command.ts'
import { cliError } from '../errors.ts'

/** Finds the backup. Returns a function that reads it decrypted, so that no temporary file holds its keys. */
export async function findBackup(
  { args, print, signal }: CommandContext,
  keys = args.length === 2 ? readTextFile(args[0] ?? '') : undefined,
): Promise<() => AsyncIterable<Uint8Array>> {
  const { decryptBackup, isBucketUrl, newestBackupAt, openS3Backup } = await import('#backup')
  const path = args.at(-1) ?? ''
  const isRemote = isBucketUrl(path)
  if (!isRemote) {
    await access(path).catch((error: unknown) => {
      throw cliError('FILE_UNREADABLE', { path, reason: errorMessageOf(error) }, error)
    })
  }
  const name = isRemote ? (await openS3Backup(path, { signal })).name : await newestBackupAt(path)
  if (keys === undefined && name.endsWith('.age'))
    throw cliError('ARGUMENTS', { message: 'The backup is encrypted: name the key file before it' })
  print(`Reading ${name}`)
  return async function* () {
    const content = isRemote ? (await openS3Backup(name, { signal })).content : createReadStream(name, { signal })
    yield* keys === undefined ? content : decryptBackup(content, keys)
  }
}
