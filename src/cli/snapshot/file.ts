/**
 * Reads a snapshot file completely and verifies its integrity.
 */
import { createReadStream } from 'node:fs'
import { codeOf, messageOf } from '#base'
import { type ArchiveMeta, checkArchive, readArchive, type SnapshotMeta, type SnapshotRecord } from '#snapshot'
import { cliError } from '../errors.ts'

type OnRecords = (records: readonly SnapshotRecord[]) => Promise<void> | void

/**
 * Reads and verifies a Hanse snapshot.
 *
 * @throws FILE_UNREADABLE, SNAPSHOT_NO_ARCHIVE, SNAPSHOT_DAMAGED, SNAPSHOT_FOREIGN, SNAPSHOT_NEWER
 */
export function verifySnapshotFile(path: string, onRecords: OnRecords = () => {}): Promise<SnapshotMeta> {
  return withFileErrors(path, readArchive(createReadStream(path), { onState: (_, records) => onRecords(records) }))
}

/**
 * Reads and verifies a Hanse or Consul snapshot. `onRecords` is not called for a Consul snapshot.
 *
 * @throws FILE_UNREADABLE, SNAPSHOT_NO_ARCHIVE, SNAPSHOT_DAMAGED, SNAPSHOT_NEWER
 */
export function verifyAnySnapshotFile(path: string, onRecords: OnRecords = () => {}): Promise<ArchiveMeta> {
  return withFileErrors(
    path,
    checkArchive(createReadStream(path), (_, records) => onRecords(records)),
  )
}

async function withFileErrors<T>(path: string, reading: Promise<T>): Promise<T> {
  try {
    return await reading
  } catch (error) {
    if (!/^E[A-Z]+$/.test(codeOf(error) ?? '')) throw error
    throw cliError('FILE_UNREADABLE', { path, reason: messageOf(error) }, error)
  }
}
