/**
 * The embedded engine: the contract of engine.ts over SQLite, in a file or in memory.
 *
 * The disk's work is in a thread; here transactions are batched, answers become batches for the subscribers, and only
 * then do the writers go on. One process at a time has the file open, so leases are local.
 */
import { type Metrics, systemClock } from '#base'
import { BatchDelay } from './batch-delay.ts'
import { ChangeLog } from './change-log.ts'
import { CommitQueue, type QueuedTransaction } from './commit-queue.ts'
import { claimDirectory, type DataDirectory } from './data-directory.ts'
import type {
  Change,
  ChangeBatch,
  CommitResult,
  Content,
  Engine,
  Lease,
  LeaseOptions,
  Loaded,
  StoredRecord,
  Transaction,
} from './engine.ts'
import { isOfPlace, storeError } from './errors.ts'
import { LocalLeases } from './local-leases.ts'
import { SqliteChannel } from './sqlite-channel.ts'
import { replaceAll } from './sqlite-replacement.ts'
import { DELETED, type Outcomes, packTransactions, REFUSED, unpackRecords } from './sqlite-wire.ts'
import { checkTransaction } from './transaction.ts'

/** Size of the database beyond which writes are refused (STORE_FULL), unless the options say otherwise: 8 GiB. */
const DEFAULT_MAX_BYTES = 8_589_934_592

/** From here on a batch waits for the writers of the one before: to answer them takes less than another commit. */
const SLOW_COMMIT_MS = 5
/**
 * Few, because writes wait during a load, so its subscriber begins at the last one. Batches that are kept for long outlive the young
 * generation, and to collect them costs a small write a fifth of its CPU.
 */
const KEPT_BATCHES = 64

export interface MemoryOptions {
  /** Size that the database may grow to, in bytes. */
  readonly maxBytes?: number
  readonly metrics?: Metrics
}

export interface SqliteOptions extends MemoryOptions {
  /** Made with mode 0700 where it is missing; the store's files are 0600. */
  readonly directory: string
}

/**
 * Opens the store in a directory, or makes it there.
 *
 * @throws STORE_UNWRITABLE, STORE_LOCKED, STORE_CORRUPT, STORE_FOREIGN, STORE_VERSION, STORE_FULL, STORE_FAILED; the
 *   directory is as it was then
 */
export async function openSqlite({ directory, ...options }: SqliteOptions): Promise<Engine> {
  const place = claimDirectory(directory)
  try {
    const { channel, revision } = await SqliteChannel.start({
      path: place.path,
      maxBytes: options.maxBytes ?? DEFAULT_MAX_BYTES,
    })
    place.nameOwner()
    return new SqliteEngine('sqlite', place, channel, revision, options.metrics)
  } catch (error) {
    place.release(false)
    throw storeError.is(error, 'STORE_LOCKED')
      ? storeError('STORE_LOCKED', { path: place.path, reason: place.owner() }, error)
      : error
  }
}

/** A store that ends with the process, for `-dev` and tests. */
export async function openMemory(options: MemoryOptions = {}): Promise<Engine> {
  const maxBytes = options.maxBytes ?? DEFAULT_MAX_BYTES
  const { channel, revision } = await SqliteChannel.start({ path: null, maxBytes })
  return new SqliteEngine('memory', undefined, channel, revision, options.metrics)
}

class SqliteEngine implements Engine {
  readonly kind: string
  readonly #path: string
  readonly #directory: DataDirectory | undefined
  readonly #channel: SqliteChannel
  readonly #queue = new CommitQueue()
  readonly #delay = new BatchDelay(systemClock)
  readonly #log: ChangeLog
  readonly #leases: LocalLeases
  readonly #metrics: Metrics | undefined
  #pumping: Promise<void> | undefined
  #failure: unknown
  /** Times that everything was replaced. */
  #replacements = 0
  #closing: Promise<void> | undefined

  constructor(
    kind: string,
    directory: DataDirectory | undefined,
    channel: SqliteChannel,
    revision: number,
    metrics: Metrics | undefined,
  ) {
    this.kind = kind
    this.#path = directory?.path ?? ':memory:'
    this.#directory = directory
    this.#channel = channel
    this.#log = new ChangeLog(revision, KEPT_BATCHES)
    this.#leases = new LocalLeases(this.#path)
    this.#metrics = metrics
  }

  load(onRecords: (batch: readonly StoredRecord[]) => void): Promise<Loaded> {
    this.#assertOpen()
    return this.#channel.exclusively(async (ask) => {
      const { revision } = this.#log
      const pageAfter = (after: Uint8Array | null) => ask('records', { kind: 'page', after })
      let page = pageAfter(null)
      for (;;) {
        const batch = unpackRecords((await page).records)
        const last = batch.at(-1)
        if (!last) return { revision, generation: this.#replacements }
        // The thread reads the next page meanwhile.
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

  subscribe(after: number, onBatch: (batch: ChangeBatch) => void, onLost: (error: unknown) => void): () => void {
    this.#assertOpen()
    return this.#log.subscribe(after, onBatch, onLost)
  }

  commit(transaction: Transaction): Promise<CommitResult> {
    return new Promise((resolve, reject) => {
      this.#assertOpen()
      if (this.#failure) throw this.#failure
      const bytes = checkTransaction(transaction)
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

  /** Batches and commits until nothing waits. Each batch has all that comes in the current turn of the event loop. */
  async #pump(): Promise<void> {
    const turn = () => new Promise((resolve) => setImmediate(resolve))
    for (await turn(); this.#queue.length > 0; await turn()) {
      const { batch, bytes } = this.#queue.take()
      try {
        const tookMs = await this.#commitFold(batch, bytes)
        if (tookMs >= SLOW_COMMIT_MS) await this.#delay.next(batch.length, this.#queue.length, tookMs)
      } catch (error) {
        for (const { reject } of batch) reject(error)
        this.#noteFailure(error)
      }
    }
    this.#pumping = undefined
  }

  /** @returns how long the disk took, in milliseconds */
  async #commitFold(batch: readonly QueuedTransaction[], bytes: number): Promise<number> {
    const transactions = batch.map((queued) => queued.transaction)
    const replacements = this.#replacements
    // Packed when its turn comes, not while a load is under way.
    const { outcomes, tookMs } = await this.#channel.exclusively((ask) => {
      if (replacements !== this.#replacements) throw storeError('STORE_REPLACED', { revision: this.#log.revision })
      const packed = packTransactions(transactions, bytes)
      return ask('committed', { kind: 'commit', transactions: packed }, [packed.bytes.buffer])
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
   * Hands the transaction's changes to the subscribers; the writer hears of it after them.
   *
   * @param at - where its outcome begins
   */
  #settle({ writes, conditions = [] }: Transaction, outcomes: Outcomes, at: number): CommitResult {
    const revision = outcomes[at] ?? REFUSED
    if (revision === REFUSED) {
      const conflicts = [...writes, ...conditions].filter((_, position) => outcomes[at + 1 + position] === 1)
      return { ok: false, conflicts: conflicts.map(({ key }) => key) }
    }
    const changes: Change[] = []
    let position = at
    for (const { key, value, record } of writes) {
      const made = outcomes[++position] ?? 0
      if (made === 0) continue
      changes.push({ key, value, record, createRevision: made === DELETED ? 0 : made, modRevision: revision })
    }
    if (changes.length > 0) this.#log.append({ revision, changes })
    return { ok: true, revision }
  }

  async replaceAll(records: AsyncIterable<readonly Content[]>): Promise<{ revision: number }> {
    this.#assertOpen()
    if (this.#failure) throw this.#failure
    return this.#channel.exclusively(async (ask) => {
      try {
        const revision = await replaceAll(ask, records)
        this.#replacements++
        this.#metrics?.count('hanse.store.replaced')
        this.#log.replace(revision)
        this.#queue.fail(storeError('STORE_REPLACED', { revision }))
        return { revision }
      } catch (error) {
        if (isOfPlace(error)) this.#noteFailure(error)
        throw error
      }
    })
  }

  async raiseVersion(): Promise<void> {
    this.#assertOpen()
    await this.#channel.ask('raised', { kind: 'raise-version' })
  }

  /** A full disk may have space again; after anything else what is on disk is unknown, and only a restart tells. */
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
    // Answered transactions are in the log already: no other process writes.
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
