/**
 * Reads and writes snapshot files, and verifies their integrity.
 */
import { createReadStream } from 'node:fs'
import { type FileHandle, open, rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { errorCodeOf, errorMessageOf } from '#base'
import { type ArchiveMeta, checkArchive, readArchive, type SnapshotMeta, type SnapshotRecord } from '#snapshot'
import { cliError } from '../errors.ts'

const OWNER_ONLY = 0o600

type OnRecords = (records: readonly SnapshotRecord[]) => Promise<void> | void

/**
 * Reads and verifies a Hanse snapshot.
 *
 * @throws FILE_UNREADABLE, SNAPSHOT_NO_ARCHIVE, SNAPSHOT_DAMAGED, SNAPSHOT_FOREIGN, SNAPSHOT_NEWER
 */
export function verifyHanseSnapshotFile(path: string, onRecords: OnRecords = () => {}): Promise<SnapshotMeta> {
  return withFileErrors(path, readArchive(createReadStream(path), { onState: (_, records) => onRecords(records) }))
}

/**
 * Reads and verifies a Hanse or Consul snapshot. `onRecords` is not called for a Consul snapshot.
 *
 * @throws FILE_UNREADABLE, SNAPSHOT_NO_ARCHIVE, SNAPSHOT_DAMAGED, SNAPSHOT_NEWER
 */
export function verifyHanseOrConsulSnapshotFile(path: string, onRecords: OnRecords = () => {}): Promise<ArchiveMeta> {
  return withFileErrors(
    path,
    checkArchive(createReadStream(path), (_, records) => onRecords(records)),
  )
}

async function withFileErrors<T>(path: string, reading: Promise<T>): Promise<T> {
  try {
    return await reading
  } catch (error) {
    if (!/^E[A-Z]+$/.test(errorCodeOf(error) ?? '')) throw error
    throw cliError('FILE_UNREADABLE', { path, reason: errorMessageOf(error) }, error)
  }
}

/**
 * Writes a temporary file, verifies it by reading it back from disk, and then renames it to `path`.
 *
 * @throws FILE_UNWRITABLE, and the errors of `body` and of the verification
 */
export async function writeVerifiedSnapshot(path: string, body: AsyncIterable<Uint8Array>): Promise<void> {
  const draft = `${path}.unverified`
  try {
    await rm(draft, { force: true })
    await writeSynced(await open(draft, 'wx', OWNER_ONLY), body)
    await checkArchive(createReadStream(draft))
    await rename(draft, path)
    await syncDirectory(dirname(path))
  } catch (error) {
    await rm(draft, { force: true }).catch(() => {})
    const code = error instanceof Error && 'code' in error ? String(error.code) : ''
    if (/^E[A-Z]+$/.test(code) && code !== 'ECONNRESET') {
      throw cliError('FILE_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
    }
    throw error
  }
}

async function writeSynced(file: FileHandle, body: AsyncIterable<Uint8Array>): Promise<void> {
  try {
    for await (const chunk of body) await file.writeFile(chunk)
    await file.sync()
  } finally {
    await file.close()
  }
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r')
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
}
