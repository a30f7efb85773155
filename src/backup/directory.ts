/**
 * Stores backups in a directory, which several servers may share.
 */
import { createReadStream } from 'node:fs'
import { mkdir, open, readdir, rename, rm, stat, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { BackupDestination } from './destination.ts'

const OWNER_ONLY_FILE = 0o600
const OWNER_ONLY_DIRECTORY = 0o700
/** Backups leave the smaller of these free on the store's disk. */
const STORE_RESERVE = { bytes: 512 << 20, share: 0.2 }
const SPACE_CHECK_BYTES = 1 << 20

/** Passes a backup on until the store, if it is on the same file system, would run short of space. */
async function* sparingStore(content: AsyncIterable<Uint8Array>, directory: string, dataDir: string) {
  if (dataDir === '' || (await stat(directory)).dev !== (await stat(dataDir)).dev) return yield* content
  let unchecked = SPACE_CHECK_BYTES
  for await (const chunk of content) {
    unchecked += chunk.length
    if (unchecked >= SPACE_CHECK_BYTES) {
      unchecked = 0
      const { bavail, blocks, bsize } = await statfs(directory)
      const reserve = Math.min(STORE_RESERVE.bytes, blocks * bsize * STORE_RESERVE.share)
      if (blocks > 0 && bavail * bsize - chunk.length < reserve)
        throw new Error(
          `the disk is nearly full, and its last ${reserve >> 20} MiB are reserved for the server's store`,
        )
    }
    yield chunk
  }
}

/**
 * Creates a backup destination that writes to a directory.
 * @param writer - this server's node ID, used in the temporary file's name. The server reuses that name, so crashes
 *   leave at most one temporary file per server.
 * @param dataDir - the server's data directory; empty if it has none
 */
export function directoryBackupDestination(directory: string, writer: string, dataDir = ''): BackupDestination {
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
        await writeFile(partial, sparingStore(content, directory, dataDir), {
          flag: 'wx',
          mode: OWNER_ONLY_FILE,
          flush: true,
          signal,
        })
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
