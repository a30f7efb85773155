/**
 * Takes backups on a schedule and after each change of trust, and reports when they are late.
 *
 * Servers keep no record of past backups: each server lists the destination, and writes a backup if it finds no recent
 * one. Followers wait briefly, so that the leader goes first. Servers that share a destination therefore write a total
 * of one backup per interval. Servers with separate disks each write a complete series. A restart does not reset the
 * schedule.
 */

import { once } from 'node:events'
import type { Readable } from 'node:stream'
import { type Clock, errorMessageOf, HOUR_MS, type Logger, type Metrics, type Random, sleep } from '#base'
import { failureReasonOf, type ProblemData } from '#client'
import { type Attachments, attachFiles } from '#snapshot'
import type { BackupDestination } from './destination.ts'
import { directoryBackupDestination } from './directory.ts'
import { backupError } from './errors.ts'
import { type S3Settings, s3BackupDestination } from './s3/destination.ts'
import { type BackupFile, BackupSeries, expiredBackups, isScheduled } from './series.ts'
import { TrustChanges, type TrustSource } from './trust-changes.ts'
import { verifyBackup, type WrittenBackup } from './verification.ts'

/** Maximum time for one attempt: listing, writing, verifying and pruning. */
const ATTEMPT_TIMEOUT_MS = HOUR_MS
/** How long a stopping server waits for a destination, such as a network file system that hangs. */
const STOP_TIMEOUT_MS = 3_000
const MAX_RETRY_MS = 60_000
/**
 * When a backup is due, a follower waits so that the leader can write it first. The base delay is
 * `FOLLOWER_DELAY_SHARE` of the backup interval, capped at this value. Jitter multiplies the delay by 1 to 2.
 */
const MAX_FOLLOWER_DELAY_MS = 120_000
const FOLLOWER_DELAY_SHARE = 0.2
/** BACKUP_LATE is reported when the newest backup is older than this many backup intervals. */
const LATE_AFTER_INTERVALS = 2
/**
 * The scheduler ignores backups dated more than this far in the future. Such a timestamp comes from an incorrect clock,
 * and would otherwise postpone the next backup.
 */
const MAX_CLOCK_SKEW_MS = 60_000
const DESTINATION_HINT = 'check the "backup" settings, and the permissions and free space of the destination'
const MEASURE_INTERVAL_MS = 10_000
export const TRUST_POLL_MS = 5_000
/** A change of trust is backed up once a poll has found no further change, or after the longest delay. */
const TRUST_DELAY_MS = { quiet: TRUST_POLL_MS + 1_000, longest: 30_000, follower: 20_000 }
/** BACKUP_OUTDATED is reported when a change of trust has had no backup for this long, or its backup has failed. */
const OUTDATED_AFTER_MS = 300_000

/** The `backup` section of the configuration. */
export interface BackupSettings {
  /** The `age` public keys used to encrypt the backups. Any matching private key can decrypt them. */
  readonly recipients: readonly string[]
  readonly intervalMs: number
  readonly retain: number
  readonly includeFiles?: readonly string[]
  readonly directory: string | undefined
  readonly s3: S3Settings | undefined
}

export interface BackupDependencies {
  readonly datacenter: string
  readonly nodeId: string
  /** Backups leave space for the store on this directory's disk. */
  readonly dataDir?: string
  /**
   * Returns the ID that identifies the datacenter's stored state, or undefined until the store has been initialized.
   */
  readonly dataId: () => string | undefined
  /** Returns a snapshot archive that includes every acknowledged write. */
  readonly snapshot: () => Promise<Readable>
  /** Returns the files that a backup carries beside the snapshot, and describes those that it cannot carry. */
  readonly files?: () => Promise<{ readonly files: Attachments; readonly missing: readonly string[] }>
  readonly trust?: TrustSource
  readonly isLeader: () => boolean
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
}

/** A problem that `hanse federation status` shows when backups to a destination are overdue or failing. */
export interface BackupProblem extends ProblemData {
  readonly Code: 'BACKUP_LATE' | 'BACKUP_OUTDATED' | 'BACKUP_INCOMPLETE' | 'BACKUP_NOT_PRUNED'
  readonly Message: string
  readonly Hint: string
}

interface DestinationStatus {
  readonly destination: BackupDestination
  /** The time of the newest backup; undefined if none is known. */
  newestWallMs: number | undefined
  /** Why the last attempt failed; empty if it succeeded. */
  failure: string
  /**
   * Names of the backups that failed verification. Such a backup is deleted, but can remain if the deletion also fails.
   */
  unverified: readonly string[]
  /** The backup that the destination has not returned for verification yet. */
  unread?: WrittenBackup | undefined
  /** The backup that this server wrote last, if it lacks files. */
  incomplete?: { readonly name: string; readonly missing: readonly string[] } | undefined
  /** The time of the first change of trust that no backup contains. */
  pendingWallMs?: number | undefined
  /** Ends the wait for the next backup. */
  wake?: AbortController
  /** Why old backups could not be deleted. */
  pruneFailure?: string | undefined
}

/** Periodically writes a backup to each configured destination. */
export class BackupSchedule {
  readonly #settings: BackupSettings
  readonly #dependencies: BackupDependencies
  readonly #progress: readonly DestinationStatus[]
  readonly #stopped = new AbortController()
  readonly #startedWallMs: number
  readonly #trust: TrustChanges | undefined
  #running: Promise<unknown> = Promise.resolve()

  /** Creates the schedule. If `destinations` is given, it overrides the destinations in `settings`. */
  constructor(settings: BackupSettings, dependencies: BackupDependencies, destinations?: readonly BackupDestination[]) {
    const { directory, s3 } = settings
    const configured = [
      ...(directory === undefined
        ? []
        : [directoryBackupDestination(directory, dependencies.nodeId, dependencies.dataDir)]),
      ...(s3 === undefined ? [] : [s3BackupDestination(s3)]),
    ]
    this.#settings = settings
    this.#dependencies = dependencies
    this.#progress = (destinations ?? configured).map((destination) => ({
      destination,
      newestWallMs: undefined,
      failure: '',
      unverified: [],
    }))
    this.#trust = dependencies.trust && new TrustChanges(dependencies.trust, dependencies.clock)
    this.#startedWallMs = dependencies.clock.wallMs()
  }

  start(): void {
    const timer = this.#dependencies.clock.every(MEASURE_INTERVAL_MS, () => this.#measure())
    this.#stopped.signal.addEventListener('abort', () => timer.cancel())
    const poll = this.#dependencies.clock.every(TRUST_POLL_MS, () => this.#pollTrust())
    this.#stopped.signal.addEventListener('abort', () => poll.cancel())
    this.#running = Promise.all(this.#progress.map((progress) => this.#run(progress)))
  }

  async #pollTrust(): Promise<void> {
    try {
      if (await this.#trust?.poll()) for (const { wake } of this.#progress) wake?.abort()
    } catch (error) {
      if (this.#stopped.signal.aborted) return
      this.#dependencies.log.warn('failed to check for changes that need a backup', { error: errorMessageOf(error) })
    }
  }

  async stop(): Promise<void> {
    this.#stopped.abort()
    await Promise.race([this.#running, once(AbortSignal.timeout(STOP_TIMEOUT_MS), 'abort')])
  }

  problems(): readonly BackupProblem[] {
    return [
      ...this.#lateProblems(),
      ...this.#progress.flatMap((each) => this.#outdatedProblems(each)),
      ...this.#progress.flatMap(incompleteProblems),
      ...this.#progress.flatMap(pruneProblems),
    ]
  }

  #outdatedProblems(progress: DestinationStatus): readonly BackupProblem[] {
    const { destination, newestWallMs, failure, pruneFailure } = progress
    const changedWallMs = this.#trust?.changedWallMs ?? 0
    if (newestWallMs === undefined || newestWallMs >= changedWallMs || this.#isLate(progress)) return []
    const hasFailed = failure !== '' && failure !== pruneFailure
    if (!hasFailed && this.#dependencies.clock.wallMs() - changedWallMs < OUTDATED_AFTER_MS) return []
    const change = `the change of trust, keys or settings at ${new Date(changedWallMs).toISOString()}`
    return [
      {
        Code: 'BACKUP_OUTDATED',
        Reason: hasFailed ? failureReasonOf(failure) : '',
        Message: `the newest backup in ${destination.location} predates ${change}${hasFailed ? ` (${failure})` : ''}`,
        Hint: DESTINATION_HINT,
      },
    ]
  }

  /** Returns one problem for each destination whose backups are late. */
  #lateProblems(): readonly BackupProblem[] {
    return this.#progress
      .filter((progress) => this.#isLate(progress))
      .map(({ destination, newestWallMs, failure }) => {
        const newest =
          newestWallMs === undefined
            ? 'no backup is known to exist'
            : `the newest backup is from ${new Date(newestWallMs).toISOString()}`
        return {
          Code: 'BACKUP_LATE',
          Reason: failureReasonOf(failure),
          Message: `backups to ${destination.location} are late: ${newest}${failure === '' ? '' : ` (${failure})`}`,
          Hint: DESTINATION_HINT,
        }
      })
  }

  /**
   * Whether a destination's backups are overdue. A destination with no backup at all is reported after the first failed
   * attempt, because its settings are probably wrong.
   */
  #isLate(progress: DestinationStatus): boolean {
    if (progress.newestWallMs === undefined && progress.failure !== '') return true
    return this.#ageMs(progress) > LATE_AFTER_INTERVALS * this.#settings.intervalMs
  }

  #ageMs({ newestWallMs }: DestinationStatus): number {
    return Math.max(0, this.#dependencies.clock.wallMs() - (newestWallMs ?? this.#startedWallMs))
  }

  #measure(): void {
    const { metrics } = this.#dependencies
    for (const progress of this.#progress) {
      const destination = progress.destination.kind
      metrics.gauge('hanse.backup.age', Math.round(this.#ageMs(progress) / 1000), { destination })
      metrics.gauge('hanse.backup.late', this.#isLate(progress) ? 1 : 0, { destination })
    }
  }

  async #run(progress: DestinationStatus): Promise<void> {
    const { clock, log, metrics } = this.#dependencies
    const { signal } = this.#stopped
    const { kind: destination, location } = progress.destination
    const retryMs = Math.min(MAX_RETRY_MS, this.#settings.intervalMs)
    let hasYielded = false
    while (!signal.aborted) {
      let waitMs = retryMs
      progress.wake = new AbortController()
      try {
        const next = await this.#attempt(progress, hasYielded)
        hasYielded = next.yields
        waitMs = next.waitMs
        if (!next.yields && progress.unverified.length === 0) progress.failure = ''
      } catch (error) {
        if (signal.aborted) return
        progress.failure = errorMessageOf(error)
        metrics.count('hanse.backup.failed', 1, { destination })
        log.error('backup failed', { destination: location, error: progress.failure })
      }
      this.#measure()
      await sleep(clock, waitMs, hasYielded ? signal : AbortSignal.any([signal, progress.wake.signal])).catch(() => {})
    }
  }

  /** Returns the time until a change of trust needs a backup; infinite if the newest backup contains all changes. */
  #triggeredInMs(progress: DestinationStatus, newest: BackupFile | undefined): number {
    const changedWallMs = this.#trust?.changedWallMs ?? 0
    const newestWallMs = newest?.wallMs ?? 0
    if (newestWallMs >= changedWallMs) return Number.POSITIVE_INFINITY
    if (!progress.pendingWallMs || progress.pendingWallMs <= newestWallMs) progress.pendingWallMs = changedWallMs
    const dueWallMs = Math.min(changedWallMs + TRUST_DELAY_MS.quiet, progress.pendingWallMs + TRUST_DELAY_MS.longest)
    return dueWallMs - this.#dependencies.clock.wallMs()
  }

  /** Writes a backup if one is due. Returns `yields: true` if this server is waiting for the leader to write it. */
  async #attempt(progress: DestinationStatus, hasYielded: boolean): Promise<{ waitMs: number; yields: boolean }> {
    const { datacenter, dataId, snapshot, isLeader, clock, random } = this.#dependencies
    const { intervalMs, recipients, retain } = this.#settings
    const id = dataId()
    if (id === undefined) return { waitMs: 1000, yields: false }
    const signal = AbortSignal.any([this.#stopped.signal, AbortSignal.timeout(ATTEMPT_TIMEOUT_MS)])
    const series = new BackupSeries(progress.destination, datacenter, id)
    const backups = await series.list(signal)
    const past = backups.filter(({ wallMs }) => wallMs <= clock.wallMs() + MAX_CLOCK_SKEW_MS)
    const verified = past.find(({ name }) => !progress.unverified.includes(name))
    progress.newestWallMs = verified?.wallMs
    progress.unverified = past.slice(0, verified && past.indexOf(verified)).map(({ name }) => name)
    // Schedule from the newest backup even if it failed verification. Otherwise, frequent retries would fill up a
    // destination where deletions fail.
    const [newest] = past
    if (progress.incomplete?.name !== newest?.name) progress.incomplete = undefined
    const scheduledWallMs = (past.find(isScheduled)?.wallMs ?? Number.NEGATIVE_INFINITY) + intervalMs
    const isTriggered = scheduledWallMs > clock.wallMs()
    const dueInMs = Math.min(scheduledWallMs - clock.wallMs(), this.#triggeredInMs(progress, newest))
    if (expiredBackups(backups, retain).length === 0) progress.pruneFailure = undefined
    if (dueInMs > 0 && progress.unread && progress.unread.name === newest?.name)
      await this.#verifyAndPrune(progress, series, progress.unread, signal)
    if (dueInMs > 0) return { waitMs: dueInMs, yields: false }
    if (!isLeader() && !hasYielded) {
      const delayMs = Math.min(
        isTriggered ? TRUST_DELAY_MS.follower : MAX_FOLLOWER_DELAY_MS,
        intervalMs * FOLLOWER_DELAY_SHARE,
      )
      return { waitMs: delayMs * (1 + random.float()), yields: true }
    }
    // On a full disk, a lowered `retain` must take effect before a write can succeed.
    if (progress.failure !== '' && verified && progress.destination.kind === 'directory')
      await series.prune(verified, retain, signal).catch(() => {})
    // Dated from its start, because it may lack any later change.
    const wallMs = clock.wallMs()
    const { files, missing = [] } = (await this.#dependencies.files?.()) ?? {}
    const archive = await snapshot()
    // The archive can fail before the destination starts to read it, which then gets the error.
    archive.on('error', () => {})
    try {
      // If a restore changed the data ID while the snapshot was being taken, start over: backup names include that ID.
      if (dataId() !== id) return { waitMs: 0, yields: false }
      const backup = await series.add(
        files ? attachFiles(archive, files) : archive,
        recipients,
        wallMs,
        signal,
        isTriggered,
      )
      progress.unverified = [...progress.unverified, backup.name]
      progress.incomplete = missing.length > 0 ? { name: backup.name, missing } : undefined
      await this.#verifyAndPrune(progress, series, backup, signal)
      return { waitMs: (isTriggered ? scheduledWallMs : wallMs + intervalMs) - clock.wallMs(), yields: false }
    } finally {
      archive.destroy()
    }
  }

  async #verifyAndPrune(
    progress: DestinationStatus,
    series: BackupSeries,
    backup: WrittenBackup,
    signal: AbortSignal,
  ): Promise<void> {
    const { destination } = progress
    progress.unread = undefined
    await verifyBackup(destination, backup, signal).catch((error: unknown) => {
      if (backupError.is(error, 'BACKUP_UNREADABLE')) progress.unread = backup
      throw error
    })
    progress.newestWallMs = backup.wallMs
    progress.unverified = []
    const { log, metrics } = this.#dependencies
    const facts = { destination: destination.location, name: backup.name }
    if (progress.incomplete) {
      metrics.count('hanse.backup.failed', 1, { destination: destination.kind })
      log.error('backup incomplete', { ...facts, missing: progress.incomplete.missing[0] })
    } else log.info('backup written and verified', facts)
    await series.prune(backup, this.#settings.retain, signal).catch((error: unknown) => {
      progress.pruneFailure = errorMessageOf(error)
      throw error
    })
    progress.pruneFailure = undefined
  }
}

function incompleteProblems({ destination, incomplete }: DestinationStatus): readonly BackupProblem[] {
  if (incomplete === undefined) return []
  const [first, ...others] = incomplete.missing
  return [
    {
      Code: 'BACKUP_INCOMPLETE',
      Message: `the newest backup in ${destination.location} lacks a file (${first})${others.length > 0 ? `, and ${others.length} more` : ''}`,
      Hint: 'let the server read the file, or remove large files from "backup.include_files"',
    },
  ]
}

function pruneProblems({ destination, pruneFailure }: DestinationStatus): readonly BackupProblem[] {
  if (pruneFailure === undefined) return []
  return [
    {
      Code: 'BACKUP_NOT_PRUNED',
      Message: `failed to delete old backups in ${destination.location} (${pruneFailure})`,
      Hint: 'allow the server to delete them, or raise "backup.retain" if a lifecycle rule deletes them',
    },
  ]
}
