/**
 * Naming, writing, verification and retention of one datacenter's backups in one destination.
 *
 * A name has the form `dc1-1a2b3c4d-20260131T081500Z.snap.age`. The middle part comes from the ID of the datacenter's
 * stored state. A server that has lost its data gets a new ID, and therefore starts a new series of backups. Retention
 * applies per series, which prevents such a server from deleting the older backups that are needed for recovery.
 *
 * A backup that a change of trust has triggered ends in `.trust.snap.age`. These are retained separately, so that a
 * rotation does not displace the scheduled ones.
 */
import type { BackupDestination } from './destination.ts'
import { encryptBackup, generateBackupKey } from './encryption.ts'
import type { WrittenBackup } from './verification.ts'

const DATA_ID_CHARACTERS = 8
const SUFFIX = '.snap.age'
const TRIGGERED_SUFFIX = `.trust${SUFFIX}`
const MAX_TRIGGERED = 12
const STAMP = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z(?:\.trust)?\.snap\.age$/

/** A backup's file name, and the timestamp parsed from that name. */
export interface BackupFile {
  readonly name: string
  readonly wallMs: number
}

/** Whether a backup was written because the interval had passed. */
export const isScheduled = ({ name }: BackupFile): boolean => !name.endsWith(TRIGGERED_SUFFIX)

/** Returns the backups that retention deletes. @param backups - newest first */
export function expiredBackups(backups: readonly BackupFile[], retain: number): readonly BackupFile[] {
  const scheduled = backups.filter(isScheduled)
  const oldestWallMs = scheduled[retain - 1]?.wallMs ?? 0
  const triggered = backups.filter((backup) => !isScheduled(backup))
  return [
    ...scheduled.slice(retain),
    ...triggered.filter(({ wallMs }, at) => at >= Math.min(retain, MAX_TRIGGERED) || wallMs < oldestWallMs),
  ]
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
   * Encrypts and stores a snapshot. The server does not have the operator's private keys, so it also encrypts the backup
   * for a temporary key, with which it can verify the backup (verification.ts).
   */
  async add(
    archive: AsyncIterable<Uint8Array>,
    recipients: readonly string[],
    wallMs: number,
    signal: AbortSignal,
    isTriggered = false,
  ): Promise<WrittenBackup> {
    const name = `${this.#prefix}${new Date(wallMs).toISOString().replaceAll(/[-:]|\.\d+/g, '')}${isTriggered ? TRIGGERED_SUFFIX : SUFFIX}`
    const verifier = await generateBackupKey()
    let bytes = 0
    async function* encrypted() {
      for await (const chunk of encryptBackup(archive, [...recipients, verifier.recipient])) {
        bytes += chunk.length
        yield chunk
      }
    }
    await this.#destination.write(name, encrypted(), signal)
    return { name, wallMs, bytes, identity: verifier.identity }
  }

  /** Deletes the expired backups. Backups dated after `latest` are left alone. */
  async prune(latest: BackupFile, retain: number, signal: AbortSignal): Promise<void> {
    // Skip files with future timestamps. Counting them towards `retain` would cause valid backups to be deleted.
    const past = (await this.list(signal)).filter(({ wallMs }) => wallMs <= latest.wallMs)
    for (const { name } of expiredBackups(past, retain)) await this.#destination.delete(name, signal)
  }
}
