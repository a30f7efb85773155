/**
 * Finds the newest backup in a directory, for the CLI.
 */
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { backupError } from './errors.ts'
import { newestOfEachSeries } from './s3/newest-backup.ts'

/** Returns the newest backup of a directory's only series, or the path itself for a file. @throws BACKUP_UNREADABLE */
export async function newestBackupAt(path: string): Promise<string> {
  if (!(await stat(path)).isDirectory()) return path
  const names = newestOfEachSeries(await readdir(path))
  if (names.length === 1) return join(path, ...names)
  const several = `it contains several series, so name one of their newest backups: ${names.join(', ')}`
  throw backupError('BACKUP_UNREADABLE', { name: path, reason: names.length === 0 ? 'it contains no backup' : several })
}
