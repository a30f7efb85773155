/**
 * Stores backups in a directory, which several servers may share.
 */
import { createReadStream } from 'node:fs'
import { mkdir, open, readdir, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { BackupDestination } from './destination.ts'

const OWNER_ONLY_FILE = 0o600
const OWNER_ONLY_DIRECTORY = 0o700

/**
 * Creates a backup destination that writes to a directory.
 * @param writer - this server's node ID, used in the temporary file's name. The server reuses that name, so crashes
 *   leave at most one temporary file per server.
 */
export function directoryBackupDestination(directory: string, writer: string): BackupDestination {
  return {
    kind: 'directory',
    location: directory,
    async list(prefix) {
      await mkdir(directory, { recursive: true, mode: OWNER_ONLY_DIRECTORY })
      return (await readdir(directory)).filter((name) => name.startsWith(prefix))
    },
    async write(name, content, signal) {
      const partial = join(directory, `.partial-${writer}`)
      try {
        await rm(partial, { force: true })
        await writeFile(partial, content, { flag: 'wx', mode: OWNER_ONLY_FILE, flush: true, signal })
        await rename(partial, join(directory, name))
      } catch (error) {
        await rm(partial, { force: true }).catch(() => {})
        throw error
      }
      const handle = await open(directory, 'r')
      await handle.sync().finally(() => handle.close())
    },
    async *read(name, signal) {
      yield* createReadStream(join(directory, name), { signal })
    },
    delete: (name) => rm(join(directory, name), { force: true }),
  }
}
