/**
 * The embedded storage engine: implements engine.ts on SQLite, in a file or in memory.
 *
 * Disk I/O runs in a worker thread. This file batches transactions, turns their outcomes into change batches for
 * subscribers, and only then resolves the commits. Only one process can open the file, so leases are in-process.
 */
import { type Metrics, systemClock } from '#base'
import { GroupCommitDelay } from './batch-delay.ts'
import { ChangeLog } from './change-log.ts'
import { CommitQueue, type QueuedTransaction } from './commit-queue.ts'
import { claimDataDirectory, type DataDirectory } from './data-directory.ts'
import type {
  ChangeBatch,
  CommitResult,
  KeyChange,
  KeyValueRecord,
  Lease,
  LeaseOptions,
  LoadResult,
  StoredRecord,
  StoreEngine,
  StoreUsage,
  Transaction,
} from './engine.ts'
import { isStoragePathError, storeError } from './errors.ts'
import { LocalLeases } from './local-leases.ts'
import { SqliteWorkerChannel } from './sqlite-channel.ts'
import { replaceAllRecords } from './sqlite-replacement.ts'
import {
  CONFLICT_SENTINEL,
  DELETION_SENTINEL,
  type PackedCommitResults,
  packTransactions,
  unpackRecords,
} from './sqlite-wire.ts'
import { validateAndMeasureTransaction } from './transaction.ts'

/** Default maximum database size, beyond which writes fail with STORE_FULL: 8 GiB. */
const DEFAULT_MAX_BYTES = 8_589_934_592

/**
 * A commit that takes longer than this counts as slow. After a slow commit, the next batch waits briefly for follow-up
 * writes (see batch-delay.ts), because waiting costs less than an extra commit.
 */
const SLOW_COMMIT_MS = 5
/**
 * The number of change batches retained for late subscribers. Few are needed: writes wait during a load, so a
 * subscriber starts at the latest batch. Batches retained for longer would be promoted to V8's old generation, where
 * garbage-collecting them adds 20% to the CPU cost of a small write.
 */
const RETAINED_BATCHES = 64

export interface MemoryStoreOptions {
  /** Maximum database size in bytes. */
  readonly maxBytes?: number
  readonly metrics?: Metrics
}

export interface SqliteOptions extends MemoryStoreOptions {
  /** Created with mode 0700 if missing. The store's files have mode 0600. */
  readonly directory: string
}

/**
 * Opens the store in a directory, creating it if needed.
 *
 * @throws STORE_UNWRITABLE, STORE_LOCKED, STORE_CORRUPT, STORE_FOREIGN, STORE_VERSION, STORE_FULL, STORE_FAILED,
 *   leaving the directory unchanged
 */
export async function openSqlite({ directory, ...options }: SqliteOptions): Promise<StoreEngine> {
  const place = claimDataDirectory(directory)
  try {
    const { channel, revision } = await SqliteWorkerChannel.start({
      path: place.path,
      maxBytes: options.maxBytes ?? DEFAULT_MAX_BYTES,
    })
    place.writePidFile()
    return new SqliteEngine('sqlite', place, channel, revision, options.metrics)
  } catch (error) {
    place.release(false)
    throw storeError.is(error, 'STORE_LOCKED')
      ? storeError('STORE_LOCKED', { path: place.path, reason: place.owner() }, error)
      : error
  }
}

/** Opens an in-memory store, for `-dev` and tests. */
export async function openMemoryStore(options: MemoryStoreOptions = {}): Promise<StoreEngine> {
  const maxBytes = options.maxBytes ?? DEFAULT_MAX_BYTES
  const { channel, revision } = await SqliteWorkerChannel.start({ path: null, maxBytes })
  return new SqliteEngine('memory', undefined, channel, revision, options.metrics)
}

class SqliteEngine implements StoreEngine {
  readonly kind: string
  readonly #path: string
  readonly #directory: DataDirectory | undefined
  readonly #channel: SqliteWorkerChannel
  readonly #queue = new CommitQueue()
  readonly #delay = new GroupCommitDelay(systemClock)
  readonly #log: ChangeLog
  readonly #leases: LocalLeases
  readonly #metrics: Metrics | undefined
  #pumping: Promise<void> | undefined
  #failure: unknown
  /** Number of times that the whole store was replaced. */
  #replacements = 0
  #closing: Promise<void> | undefined

  constructor(
    kind: string,
    directory: DataDirectory | undefined,
    channel: SqliteWorkerChannel,
    revision: number,
    metrics: Metrics | undefined,
  ) {
    this.kind = kind
    this.#path = directory?.path ?? ':memory:'
    this.#directory = directory
    this.#channel = channel
    this.#log = new ChangeLog(revision, RETAINED_BATCHES)
    this.#leases = new LocalLeases(this.#path)
    this.#metrics = metrics
  }

  load(onRecords: (batch: readonly StoredRecord[]) => void): Promise<LoadResult> {
    this.#assertOpen()
    return this.#channel.exclusively(async (call) => {
      const { revision } = this.#log
      const pageAfter = (after: Uint8Array | null) => call('records', { kind: 'page', after })
      let page = pageAfter(null)
      for (;;) {
        const batch = unpackRecords((await page).records)
        const last = batch.at(-1)
        if (!last) return { revision, generation: this.#replacements }
        // Request the next page now, so that the worker thread reads it while this page is processed.
        page = pageAfter(Buffer.from(last.key))
        try {
          onRecords(batch)
        } catch (error) {
          await page.catch(() => {})
          throw error
        }
      }
    })
  }

  peek(key: string): Promise<Uint8Array | undefined> {
    this.#assertOpen()
    return this.#channel.exclusively(async (call) => {
      const { records } = await call('records', { kind: 'page', after: Buffer.from(key).subarray(0, -1) })
      return unpackRecords(records).find((record) => record.key === key)?.value
    })
  }

  subscribe(after: number, onBatch: (batch: ChangeBatch) => void, onLost: (error: unknown) => void): () => void {
    this.#assertOpen()
    return this.#log.subscribe(after, onBatch, onLost)
  }

  commit(transaction: Transaction): Promise<CommitResult> {
    return new Promise((resolve, reject) => {
      this.#assertOpen()
      if (this.#failure) throw this.#failure
      const bytes = validateAndMeasureTransaction(transaction)
      try {
        this.#queue.add({ transaction, bytes, resolve, reject })
      } catch (error) {
        this.#metrics?.count('hanse.store.busy')
        throw error
      }
      this.#delay.waiting(this.#queue.length)
      this.#pumping ??= this.#pump()
    })
  }

  /**
   * Commits batches until the queue is empty. Each batch includes all transactions from the current event-loop tick.
   */
  async #pump(): Promise<void> {
    const turn = () => new Promise((resolve) => setImmediate(resolve))
    for (await turn(); this.#queue.length > 0; await turn()) {
      const { batch, bytes } = this.#queue.take()
      try {
        const tookMs = await this.#commitBatch(batch, bytes)
        if (tookMs >= SLOW_COMMIT_MS) await this.#delay.next(batch.length, this.#queue.length, tookMs)
      } catch (error) {
        for (const { reject } of batch) reject(error)
        this.#noteFailure(error)
      }
    }
    this.#pumping = undefined
  }

  /** Commits a batch and resolves its transactions. @returns the duration of the disk commit, in milliseconds */
  async #commitBatch(batch: readonly QueuedTransaction[], bytes: number): Promise<number> {
    const transactions = batch.map((queued) => queued.transaction)
    const replacements = this.#replacements
    // Pack the batch only once the channel is free, not while a load is running.
    const { outcomes, tookMs } = await this.#channel.exclusively((call) => {
      if (replacements !== this.#replacements) throw storeError('STORE_REPLACED', { revision: this.#log.revision })
      const packed = packTransactions(transactions, bytes)
      return call('committed', { kind: 'commit', transactions: packed }, [packed.bytes.buffer])
    })
    this.#metrics?.sample('hanse.store.batch', batch.length)
    let at = 0
    for (const { transaction, resolve } of batch) {
      resolve(this.#settle(transaction, outcomes, at))
      at += 1 + transaction.writes.length + (transaction.conditions?.length ?? 0)
    }
    return tookMs
  }

  /**
   * Delivers a transaction's changes to subscribers and then returns the transaction's result, so that subscribers see
   * the changes before the writer continues.
   *
   * @param at - the offset of the transaction's outcome
   */
  #settle({ writes, conditions = [] }: Transaction, outcomes: PackedCommitResults, at: number): CommitResult {
    const revision = outcomes[at] ?? CONFLICT_SENTINEL
    if (revision === CONFLICT_SENTINEL) {
      const conflicts = [...writes, ...conditions].filter((_, position) => outcomes[at + 1 + position] === 1)
      return { ok: false, conflicts: conflicts.map(({ key }) => key) }
    }
    const changes: KeyChange[] = []
    let position = at
    for (const { key, value, record } of writes) {
      const made = outcomes[++position] ?? 0
      if (made === 0) continue
      changes.push({ key, value, record, createRevision: made === DELETION_SENTINEL ? 0 : made, modRevision: revision })
    }
    if (changes.length > 0) this.#log.append({ revision, changes })
    return { ok: true, revision }
  }

  async replaceAll(records: AsyncIterable<readonly KeyValueRecord[]>): Promise<{ revision: number }> {
    this.#assertOpen()
    if (this.#failure) throw this.#failure
    return this.#channel.exclusively(async (call) => {
      try {
        const revision = await replaceAllRecords(call, records)
        this.#replacements++
        this.#metrics?.count('hanse.store.replaced')
        this.#log.replace(revision)
        this.#queue.fail(storeError('STORE_REPLACED', { revision }))
        return { revision }
      } catch (error) {
        if (isStoragePathError(error)) this.#noteFailure(error)
        throw error
      }
    })
  }

  async usage(): Promise<StoreUsage> {
    this.#assertOpen()
    return (await this.#channel.call('measured', { kind: 'measure' })).usage
  }

  async raiseVersion(): Promise<void> {
    this.#assertOpen()
    await this.#channel.call('raised', { kind: 'raise-version' })
  }

  /**
   * Handles a failed write. A full disk is recoverable. Any other storage failure leaves the on-disk state unknown, so
   * the engine rejects all writes until a restart.
   */
  #noteFailure(error: unknown): void {
    if (storeError.is(error, 'STORE_REPLACED')) return
    this.#metrics?.count('hanse.store.failed')
    if (storeError.is(error, 'STORE_FULL')) return
    this.#failure = error
    this.#queue.fail(error)
    this.#log.fail(error)
  }

  async barrier(): Promise<number> {
    this.#assertOpen()
    if (this.#failure) throw this.#failure
    // All acknowledged transactions are already in the change log, because no other process writes to the database.
    return this.#log.revision
  }

  staleMs(): number {
    return 0
  }

  lease(name: string, options: LeaseOptions): Lease {
    this.#assertOpen()
    return this.#leases.lease(name, options)
  }

  #assertOpen(): void {
    if (this.#closing) throw storeError('STORE_CLOSED', { path: this.#path })
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    this.#leases.close()
    try {
      await this.#pumping
      await this.#channel.close()
    } finally {
      this.#log.close()
      this.#directory?.release(true)
    }
  }
}
