/**
 * Reads a backup back, and distinguishes a damaged backup from a destination that fails to return it.
 */
import { errorMessageOf, SECOND_MS } from '#base'
import { readBackup } from '#snapshot'
import type { BackupDestination } from './destination.ts'
import { decryptBackup } from './encryption.ts'
import { backupError } from './errors.ts'
import { limitBytes } from './limit-bytes.ts'

const CLEANUP_TIMEOUT_MS = 30 * SECOND_MS

/** A backup that this server has written. */
export interface WrittenBackup {
  readonly name: string
  readonly wallMs: number
  readonly bytes: number
  /** The temporary private key that decrypts it. */
  readonly identity: string
}

/** @throws BACKUP_NOT_VERIFIED after deleting a damaged backup; BACKUP_UNREADABLE, which leaves the backup in place */
export async function verifyBackup(
  destination: BackupDestination,
  { name, bytes, identity }: WrittenBackup,
  signal: AbortSignal,
): Promise<void> {
  let readFailure: string | undefined
  async function* read() {
    try {
      yield* destination.read(name, signal)
    } catch (error) {
      readFailure = errorMessageOf(error)
      throw error
    }
  }
  try {
    await readBackup(decryptBackup(limitBytes(read(), bytes), identity), { onState: () => {} })
  } catch (error) {
    if (readFailure !== undefined) throw backupError('BACKUP_UNREADABLE', { name, reason: readFailure }, error)
    await destination.delete(name, AbortSignal.timeout(CLEANUP_TIMEOUT_MS)).catch(() => {})
    throw backupError('BACKUP_NOT_VERIFIED', { name, reason: errorMessageOf(error) }, error)
  }
}
