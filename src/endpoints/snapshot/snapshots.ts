/**
 * Backup and disaster recovery: saves a datacenter to a snapshot archive and restores it from one, locally or in
 * another datacenter.
 *
 * Snapshots are streams, so they are not in the operation registry. A save is spooled to disk first, so that a slow
 * reader does not block writes. A restore is spooled and fully verified first, so that a bad archive changes nothing.
 */
import { createHash } from 'node:crypto'
import { rename, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  type Clock,
  errorCodeOf,
  errorMessageOf,
  type Logger,
  type Metrics,
  REPLACEMENT_SUFFIX,
  replaceFileAsync,
} from '#base'
import { type RestoreReport, SNAPSHOT_OP, SnapshotRequest } from '#codec'
import {
  buildSnapshotMeta,
  createArchiveStream,
  encodeRecords,
  isHanseSnapshot,
  MAX_STATE_FILE_BYTES,
  SpoolFile,
  snapshotError,
} from '#snapshot'
import type { RestoreDraft, RestoreOrigin, State } from '#state'
import type { AclSettingsAndTokens } from '../acl-settings.ts'
import type { AuditLog } from '../audit/audit-log.ts'
import { resolveAuditActor } from '../audit/audited-calls.ts'
import type { AuditTarget } from '../audit/audited-operations.ts'
import type { RpcRouter } from '../operation-dependencies.ts'
import { requireCurrentTakeoverRun } from '../operator/takeover.ts'
import type { AclPermissions } from '../permissions.ts'
import { awaitsImport, isNewSecondary, isOperatorSecret } from './import/first-import.ts'
import { mergeImport } from './import/import-merge.ts'
import { type ReceivedSnapshot, receiveSnapshot } from './received-snapshot.ts'
import { trackTokenWrites } from './restore-acls.ts'
import { mergeRestore } from './restore-merge.ts'
import { type RestoreMode, requestRemoteSnapshot, restoreOp, type SavedSnapshot } from './snapshot-call.ts'
import { SnapshotJob, withIdleTimeout } from './snapshot-run.ts'

/** Maximum concurrent saves and restores. */
export const MAX_CONCURRENT_SNAPSHOTS = 2
const REPLACED_STATE_FILE = 'replaced.snap'
/** After these errors, the state may have been replaced. */
const UNKNOWN_OUTCOMES: ReadonlySet<unknown> = new Set(['STORE_FAILED', 'STORE_UNREACHABLE', 'STATE_STREAM_LOST'])

export interface SnapshotManagerDependencies {
  readonly datacenter: string
  /** The primary can change at run time. */
  readonly site: { readonly primaryDatacenter: string }
  readonly acl: AclSettingsAndTokens
  readonly state: State
  readonly router: RpcRouter
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
  readonly audit?: AuditLog | undefined
  /** Directory for the spool files and the replaced state. */
  readonly directory: string | undefined
  /** Resolves a token's permissions after catching up with the store. @throws HanseError ACL_NOT_FOUND */
  readonly permissionsOf: (token: string) => Promise<AclPermissions>
  /** Returns the token to forward to another datacenter. */
  readonly forwarded: (token: string, datacenter: string) => string
  /** Rejects a request if the calling datacenter may not save or restore snapshots here. @throws PERMISSION_REFUSED */
  readonly admit: (callerDatacenter: string | undefined) => void
}

export interface SnapshotOptions {
  /** The target datacenter; empty for the local datacenter. */
  readonly datacenter: string
  readonly token: string
  /** The client's address, and the datacenter in its server certificate, for the audit log. */
  readonly remoteAddress?: string | undefined
  readonly callerDatacenter?: string | undefined
  readonly signal?: AbortSignal | undefined
}

/** Saves and restores snapshots, with limited concurrency. */
export class SnapshotManager {
  readonly #dependencies: SnapshotManagerDependencies
  #running = 0
  #lastKept: Promise<unknown> = Promise.resolve()

  constructor(dependencies: SnapshotManagerDependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Saves a datacenter's entire state at a single index.
   *
   * @throws HanseError PERMISSION_DENIED, SNAPSHOT_BUSY, SNAPSHOT_TOO_LARGE, SNAPSHOT_NO_SPACE; for another datacenter
   *   REMOTE_ERROR, NO_PATH_TO_DATACENTER and others
   */
  save(options: SnapshotOptions): Promise<SavedSnapshot> {
    return this.#audited('Snapshot.Save', options, () => this.#save(options))
  }

  async #save(options: SnapshotOptions): Promise<SavedSnapshot> {
    this.#dependencies.admit(options.callerDatacenter)
    const remote = this.#remoteRequest(options, SNAPSHOT_OP.save)
    if (remote !== undefined) return requestRemoteSnapshot(this.#dependencies.router, remote, options.signal)
    await this.#authorize(options)
    return this.saveForBackup()
  }

  /**
   * Saves this datacenter's state without an ACL check, for the server's scheduled backups.
   *
   * @throws HanseError SNAPSHOT_BUSY, SNAPSHOT_TOO_LARGE, SNAPSHOT_NO_SPACE
   */
  async saveForBackup(): Promise<SavedSnapshot> {
    return this.#dump(await this.#begin())
  }

  /**
   * Saves the state in the data directory before a command replaces it, in place of the previously kept one.
   *
   * @throws HanseError SNAPSHOT_TOO_LARGE, SNAPSHOT_NO_SPACE
   */
  keepReplacedState(): Promise<void> {
    return this.#afterSavingState((failure) => (failure ? Promise.reject(failure) : Promise.resolve()))
  }

  /**
   * The previous file stays until `replace` has succeeded, because it may be the one that is being restored.
   *
   * @param replace - gets the error if the state could not be saved
   */
  #afterSavingState<T>(replace: (failure?: unknown) => Promise<T>): Promise<T> {
    const { directory, log } = this.#dependencies
    if (!directory) return replace()
    const path = join(directory, REPLACED_STATE_FILE)
    const pending = `${path}.new`
    const done = this.#lastKept.then(async () => {
      const failure = await this.#saveTo(directory, pending).catch((error: unknown) => error)
      const result = await replace(failure).catch(async (error: unknown) => {
        if (!UNKNOWN_OUTCOMES.has(errorCodeOf(error))) await rm(pending, { force: true }).catch(() => {})
        throw error
      })
      if (failure) return result
      const isRenamed = await rename(pending, path).then(
        () => true,
        () => false,
      )
      log.info('saved the replaced state', { path: isRenamed ? path : pending })
      return result
    })
    this.#lastKept = done.catch(() => {})
    return done
  }

  /** Takes no concurrency slot, because a restore already has one. */
  async #saveTo(directory: string, path: string): Promise<void> {
    await this.#dependencies.state.consistent()
    const { archive } = await this.#dump(new SnapshotJob(await SpoolFile.open(directory), () => {}))
    // The archive can fail before the file is open. The write then gets the error.
    archive.on('error', () => {})
    try {
      await replaceFileAsync(path, archive)
    } catch (error) {
      await rm(path + REPLACEMENT_SUFFIX, { force: true }).catch(() => {})
      throw snapshotError('SNAPSHOT_NO_SPACE', { directory, reason: errorMessageOf(error) }, error)
    } finally {
      archive.destroy()
    }
  }

  async #dump(run: SnapshotJob): Promise<SavedSnapshot> {
    try {
      const { state, clock, datacenter, log } = this.#dependencies
      const { spool } = run
      const sum = createHash('sha256')
      let Records = 0
      const { index, schema } = await state.dump((records) => {
        const bytes = encodeRecords(records)
        if (spool.bytes + bytes.length > MAX_STATE_FILE_BYTES) throw tooLarge()
        sum.update(bytes)
        spool.appendSync(bytes)
        Records += records.length
      })
      const facts = { Index: index, Size: spool.bytes, Schema: schema, Datacenter: datacenter, Records }
      const wallMs = clock.wallMs()
      const chunks = () => withIdleTimeout(clock, spool.read(), () => archive.destroy(idle('reader')))
      const archive = createArchiveStream(
        buildSnapshotMeta(facts, wallMs),
        { chunks, sum: sum.digest('hex') },
        wallMs,
        run.end,
      )
      log.info('snapshot saved', { index, records: Records, bytes: spool.bytes })
      return { index, archive }
    } catch (error) {
      run.end()
      throw error
    }
  }

  /**
   * Rolls a datacenter's data back to a snapshot (restore-merge.ts), or imports Consul's (import/converter.ts). Resolves
   * once the in-memory tables reflect it.
   *
   * @returns null if the datacenter runs Consul or an earlier release, which replaces everything
   * @throws HanseError PERMISSION_DENIED, SNAPSHOT_…, STORE_…; the state is then unchanged, except after STORE_FAILED,
   *   where the outcome is unknown
   */
  restore(
    options: SnapshotOptions,
    archive: AsyncIterable<Uint8Array>,
    mode: RestoreMode = {},
  ): Promise<RestoreReport | null> {
    const operation = mode.dryRun ? 'Snapshot.Preview' : 'Snapshot.Restore'
    const targetOf = (report?: RestoreReport | null): AuditTarget => (report ? { Trust: report.Trust } : {})
    return this.#audited(operation, options, () => this.#restore(options, archive, mode), targetOf)
  }

  async #audited<R>(
    operation: string,
    options: SnapshotOptions,
    run: () => Promise<R>,
    targetOf?: (reply?: R) => AuditTarget,
  ): Promise<R> {
    const { audit, datacenter, permissionsOf } = this.#dependencies
    if (audit === undefined) return run()
    const request = {
      operation,
      isWrite: operation === 'Snapshot.Restore',
      client: options.remoteAddress,
      via: options.callerDatacenter,
      forwardedTo: ['', datacenter].includes(options.datacenter) ? undefined : options.datacenter,
      actor: () => resolveAuditActor(permissionsOf(options.token)),
    }
    return audit.record(request, run, targetOf)
  }

  async #restore(
    options: SnapshotOptions,
    archive: AsyncIterable<Uint8Array>,
    mode: RestoreMode,
  ): Promise<RestoreReport | null> {
    this.#dependencies.admit(options.callerDatacenter)
    const remote = this.#remoteRequest(options, restoreOp(mode))
    if (remote !== undefined) {
      return (await requestRemoteSnapshot(this.#dependencies.router, remote, options.signal, archive)).report
    }
    const admission = await this.#admitRestore(options)
    const run = await this.#begin()
    try {
      const { state, log, metrics } = this.#dependencies
      const received = await this.#receive(run, archive, mode)
      const { meta, consul, records } = received
      // The token may have lost its permission during the upload.
      if (admission === 'token' || consul === undefined) await this.#authorize(options)
      let repeatTokenWrites: ReturnType<typeof trackTokenWrites> | undefined
      const merge = (draft: RestoreDraft) => {
        if (mode.takeoverRun !== undefined) requireCurrentTakeoverRun(draft, mode.takeoverRun)
        if (consul === undefined) {
          const report = mergeRestore(draft, mode, received)
          repeatTokenWrites = report.Trust === 'live' ? trackTokenWrites(draft) : undefined
          return report
        }
        if (admission !== 'token') this.#authorizeFirstImport(draft, options.token, admission.denial)
        return mergeImport(draft, consul)
      }
      const origin = this.#originOf(received)
      if (mode.dryRun) {
        const { value, changes } = await state.previewRestore(records, merge, origin)
        return { ...value, Changes: changes }
      }
      // A full disk or an oversized state can be the reason for the restore, so neither may prevent it.
      const replace = async (failure?: unknown) => {
        const report = await state.restoreMerged(records, received.index, merge, origin)
        if (!failure) return report
        log.warn('failed to save the replaced state', { error: errorMessageOf(failure) })
        return { ...report, SaveError: errorMessageOf(failure) }
      }
      // A takeover replaces only its own earlier import, while Consul's writes wait.
      const report = await (mode.takeoverRun === undefined ? this.#afterSavingState(replace) : replace())
      await repeatTokenWrites?.(state)
      metrics.count('hanse.snapshot.restored')
      const count = isHanseSnapshot(meta) ? { records: meta.Records } : {}
      log.warn('snapshot restored', { id: meta.ID, index: state.index, ...count, trust: report.Trust })
      for (const change of report.Kept ?? []) log.info('the restore kept a newer value', { change })
      for (const what of consul?.skipped ?? []) log.info('the import skipped a part of the snapshot', { what })
      return report
    } finally {
      run.end()
    }
  }

  /**
   * Authorizes a restore before its upload. A new secondary also accepts its recovery token, but only for an import
   * (import/first-import.ts).
   */
  async #admitRestore(options: SnapshotOptions): Promise<'token' | { readonly denial: unknown }> {
    const { state, acl, site, clock } = this.#dependencies
    try {
      await this.#authorize(options)
      return 'token'
    } catch (denial) {
      const { token, callerDatacenter } = options
      if (token === '' || callerDatacenter !== undefined) throw denial
      const isAwaited = state.read((tx) => awaitsImport(tx, site.primaryDatacenter, clock.wallMs())).value
      if (isOperatorSecret(acl, token) && isAwaited) return { denial }
      if (!state.read((tx) => isNewSecondary(tx, site.primaryDatacenter)).value) throw denial
      throw snapshotError('SNAPSHOT_IMPORT_NO_TOKEN', { reason: errorMessageOf(denial) }, denial)
    }
  }

  #authorizeFirstImport(draft: RestoreDraft, token: string, denial: unknown): void {
    const { acl, site, clock } = this.#dependencies
    draft.relyOn('dataSet')
    if (!isOperatorSecret(acl, token) || !awaitsImport(draft.live, site.primaryDatacenter, clock.wallMs())) throw denial
  }

  /** Uses the WAN pool, because the trust record also lists the datacenters of an earlier import. */
  #originOf({ imported }: ReceivedSnapshot): RestoreOrigin {
    const { datacenter, site, router } = this.#dependencies
    const hasSecondaries = datacenter === site.primaryDatacenter && router.datacenters().length > 1
    return imported ? { imported: { ...imported, hasSecondaries } } : {}
  }

  #receive({ spool }: SnapshotJob, archive: AsyncIterable<Uint8Array>, mode: RestoreMode): Promise<ReceivedSnapshot> {
    const { datacenter, clock, acl, site, state } = this.#dependencies
    const gaveUp = Promise.withResolvers<never>()
    const reading = receiveSnapshot(
      withIdleTimeout(clock, archive, () => gaveUp.reject(idle('sender'))),
      spool,
      {
        datacenter,
        primaryDatacenter: site.primaryDatacenter,
        defaultPolicy: acl.enabled ? acl.defaultPolicy : 'deny',
        wallMs: clock.wallMs(),
        state,
        dropPeerings: mode.dropPeerings,
      },
    )
    reading.catch(() => {})
    return Promise.race([reading, gaveUp.promise])
  }

  /** Returns the request to forward, or undefined if the target is this datacenter. */
  #remoteRequest({ datacenter, token }: SnapshotOptions, Op: number): SnapshotRequest | undefined {
    if (datacenter === '' || datacenter === this.#dependencies.datacenter) return undefined
    return SnapshotRequest.of({ Datacenter: datacenter, Op, Token: this.#dependencies.forwarded(token, datacenter) })
  }

  async #authorize({ token }: SnapshotOptions): Promise<void> {
    const permissions = await this.#dependencies.permissionsOf(token)
    permissions.need(permissions.allows.snapshot(), 'acl:write')
  }

  /** Takes a concurrency slot and opens a spool file. @throws SNAPSHOT_BUSY, SNAPSHOT_NO_SPACE */
  async #begin(): Promise<SnapshotJob> {
    if (this.#running >= MAX_CONCURRENT_SNAPSHOTS)
      throw snapshotError('SNAPSHOT_BUSY', { limit: MAX_CONCURRENT_SNAPSHOTS })
    this.#running++
    try {
      const spool = await SpoolFile.open(this.#dependencies.directory ?? tmpdir())
      return new SnapshotJob(spool, () => {
        this.#running--
      })
    } catch (error) {
      this.#running--
      throw error
    }
  }
}

const tooLarge = () => snapshotError('SNAPSHOT_TOO_LARGE', { what: 'the datacenter', limitBytes: MAX_STATE_FILE_BYTES })
const idle = (who: string) =>
  snapshotError('SNAPSHOT_DAMAGED', { reason: `the snapshot's ${who} stalled for too long` })
