/**
 * Naming, writing, verification and retention of one datacenter's backups in one destination.
 *
 * A name has the form `dc1-1a2b3c4d-20260131T081500Z.snap.age`. The middle part comes from the ID of the datacenter's
 * stored state. A server that has lost its data gets a new ID, and therefore starts a new series of backups. Retention
 * applies per series, which prevents such a server from deleting the older backups that are needed for recovery.
 */
import type { Readable } from 'node:stream'
import { errorMessageOf } from '#base'
import { readArchive } from '#snapshot'
import type { BackupDestination } from './destination.ts'
import { decryptBackup, encryptBackup, generateBackupKey } from './encryption.ts'
import { backupError } from './errors.ts'

const DATA_ID_CHARACTERS = 8
const SUFFIX = '.snap.age'
const STAMP = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z\.snap\.age$/
const CLEANUP_TIMEOUT_MS = 5000

/** A backup's file name, and the timestamp parsed from that name. */
export interface BackupFile {
  readonly name: string
  readonly wallMs: number
}

/** The backups in one destination that share a datacenter and a data ID (the ID of the stored state). */
export class BackupSeries {
  readonly #destination: BackupDestination
  readonly #prefix: string

  /** @param dataId - the ID of the datacenter's stored state, which a snapshot restore preserves */
  constructor(destination: BackupDestination, datacenter: string, dataId: string) {
    this.#destination = destination
    this.#prefix = `${datacenter}-${dataId.slice(0, DATA_ID_CHARACTERS)}-`
  }

  /** Lists the backups, newest first. Files with other names are ignored. */
  async list(signal: AbortSignal): Promise<readonly BackupFile[]> {
    const names = await this.#destination.list(this.#prefix, signal)
    const backups = names.flatMap((name) => {
      const stamp = name.slice(this.#prefix.length)
      const wallMs = STAMP.test(stamp) ? Date.parse(stamp.replace(STAMP, '$1-$2-$3T$4:$5:$6Z')) : Number.NaN
      return Number.isNaN(wallMs) ? [] : [{ name, wallMs }]
    })
    return backups.sort((a, b) => b.wallMs - a.wallMs)
  }

  /**
   * Encrypts and stores a snapshot, then reads it back, decrypts it and checks the archive. The server does not have
   * the operator's private keys. To be able to decrypt the backup, the server also encrypts it with a temporary key
   * pair, which is discarded after this call.
   *
   * @throws BACKUP_NOT_VERIFIED after deleting the backup, and the destination's errors
   */
  async add(
    archive: Readable,
    recipients: readonly string[],
    wallMs: number,
    signal: AbortSignal,
  ): Promise<BackupFile> {
    const name = `${this.#prefix}${new Date(wallMs).toISOString().replaceAll(/[-:]|\.\d+/g, '')}${SUFFIX}`
    const verifier = await generateBackupKey()
    await this.#destination.write(name, encryptBackup(archive, [...recipients, verifier.recipient]), signal)
    try {
      await readArchive(decryptBackup(this.#destination.read(name, signal), verifier.identity), { onState: () => {} })
    } catch (error) {
      await this.#destination.delete(name, AbortSignal.timeout(CLEANUP_TIMEOUT_MS)).catch(() => {})
      throw backupError('BACKUP_NOT_VERIFIED', { name, reason: errorMessageOf(error) }, error)
    }
    return { name, wallMs }
  }

  /** Keeps the newest `retain` backups and deletes the older ones. Backups dated after `latest` are left alone. */
  async prune(latest: BackupFile, retain: number, signal: AbortSignal): Promise<void> {
    // Skip files with future timestamps. Counting them towards `retain` would cause valid backups to be deleted.
    const past = (await this.list(signal)).filter(({ wallMs }) => wallMs <= latest.wallMs)
    for (const { name } of past.slice(retain)) await this.#destination.delete(name, signal)
  }
}
