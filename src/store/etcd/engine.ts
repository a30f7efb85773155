/**
 * The high-availability storage engine: implements ../engine.ts on etcd.
 *
 * Writes are batched into etcd transactions (committer.ts). All changes, including this server's own, come back through
 * one watch (watcher.ts), so every server sees the same stream. A commit resolves once the watch has delivered its
 * batch. keyspace.ts defines the key layout.
 *
 * A linearizable read fetches the revision of the latest commit from etcd and waits for the stream to reach it. A
 * periodic heartbeat does the same, to bound the staleness of the in-memory state.
 */
import {
  type Clock,
  errorCodeOf,
  errorMessageOf,
  type Logger,
  type Metrics,
  type Random,
  type Timer,
  uuid,
} from '#base'
import type { EtcdKeyValue, EtcdRangeReply } from '#codec'
import type {
  ChangeBatch,
  CommitResult,
  KeyValueRecord,
  Lease,
  LeaseOptions,
  LoadResult,
  ReplacementGuard,
  StoredRecord,
  StoreEngine,
  StoreUsage,
  Transaction,
} from '../engine.ts'
import { storeError } from '../errors.ts'
import { validateAndMeasureTransaction } from '../transaction.ts'
import { EtcdClient, type EtcdTlsCredentials, isCompactedRevisionError } from './client.ts'
import { EtcdCommitter } from './committer.ts'
import { GenerationTracker } from './generation-tracker.ts'
import { claimEtcdPrefix, raiseStoreFormatVersion } from './identity.ts'
import { type GenerationKeys, Keyspace } from './keyspace.ts'
import { EtcdLeases } from './leases.ts'
import { rangeRpc, statusRpc } from './methods.ts'
import { prefixRangeRequest, type rangeRequest } from './operations.ts'
import { cleanUpAfterRestore, deleteUnusedGenerations, writeDraftGeneration } from './replacement.ts'
import { EtcdUsage } from './usage.ts'
import { knownEtcdDefect } from './versions.ts'

/**
 * Records per page during a load. PAGE_RECORDS applies to small records, and PAGE_LARGE_RECORDS to records of up to 1
 * MiB each. Pages are limited because an etcd member holds each response in memory twice, even a response that the
 * client then rejects as too large.
 */
const PAGE_RECORDS = 250
const PAGE_LARGE_RECORDS = 16
/** Target page size, assuming that records are as large as in the previous page. */
const PAGE_BYTES = 4_194_304
/** Total timeout for an etcd read across all attempts. */
const READ_TIMEOUT_MS = 10_000
/** How long change batches are retained after a load, so that the code that loaded the store has time to subscribe. */
const LOAD_RETENTION_MS = 1_000
/**
 * Interval between checks that the change stream is up to date. Reads in the default consistency mode tolerate two
 * seconds of staleness, so the interval is shorter than two seconds.
 */
const HEARTBEAT_INTERVAL_MS = 1_500
/** Interval between etcd leader discoveries. */
const LEADER_INTERVAL_MS = 5_000
/** Interval between cleanups of data left over from restores. */
const SWEEP_INTERVAL_MS = 300_000

export interface EtcdOptions {
  /** The client URLs of the etcd members, nearest first. */
  readonly endpoints: readonly string[]
  /** Returns the PEM credentials for mTLS, or undefined for an etcd without TLS. */
  readonly identity: () => EtcdTlsCredentials | undefined
  readonly datacenter: string
  /** The prefix of all etcd keys. It ends with a slash. */
  readonly prefix: string
  /** This server's unique node ID. */
  readonly writer: string
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics?: Metrics
  /** Maximum size of an etcd response. It must fit 16 records. */
  readonly maxReplyBytes?: number
  /** Whether the servers run and maintain this etcd. */
  readonly isManaged?: boolean
}

/** The engine interface plus etcd-specific methods. */
export interface EtcdEngine extends StoreEngine {
  /** Replaces the list of etcd members. */
  useEndpoints(endpoints: readonly string[]): void
}

/**
 * Opens a datacenter's store in etcd, creating it if needed.
 *
 * @throws STORE_UNREACHABLE, STORE_REFUSED, STORE_FOREIGN, STORE_VERSION, in which case nothing is written
 */
export async function openEtcdEngine(options: EtcdOptions): Promise<EtcdEngine> {
  const client = new EtcdClient(options)
  try {
    const engine = new OpenEtcd(options, client)
    await engine.start()
    return engine
  } catch (error) {
    client.close()
    throw error
  }
}

class OpenEtcd implements EtcdEngine {
  readonly kind = 'etcd'
  readonly #options: EtcdOptions
  readonly #client: EtcdClient
  readonly #keyspace: Keyspace
  readonly #commits: EtcdCommitter
  readonly #leases: EtcdLeases
  readonly #tracker: GenerationTracker
  readonly #usage: EtcdUsage
  readonly #timers: Timer[] = []
  /** The error code of the last heartbeat, if it failed. */
  #heartbeatError: string | undefined
  /** When etcd last confirmed that the change stream is up to date. */
  #confirmedMs: number
  #barrier: { readonly begun: boolean; readonly promise: Promise<number> } | undefined
  #closing: Promise<void> | undefined

  constructor(options: EtcdOptions, client: EtcdClient) {
    const { clock, metrics, writer, random, prefix } = options
    this.#options = options
    this.#client = client
    this.#keyspace = new Keyspace(prefix)
    this.#usage = new EtcdUsage(client, options)
    this.#tracker = new GenerationTracker({
      ...options,
      client,
      keyspace: this.#keyspace,
      commits: () => this.#commits,
      closed: () => this.#closed(),
    })
    this.#confirmedMs = clock.nowMs()
    this.#leases = new EtcdLeases({ client, keyspace: this.#keyspace, clock, random })
    this.#commits = new EtcdCommitter(
      {
        client,
        keyspace: this.#keyspace,
        clock,
        metrics,
        writer,
        nonce: random.bytes(12).toString('hex'),
        delivered: async (revision) => {
          await this.#tracker.delivered(revision)
          return this.#tracker.log
        },
        onReplaced: (revision) => this.#tracker.replaced(revision),
      },
      this.#tracker.keys,
    )
  }

  async start(): Promise<void> {
    const { datacenter, clock, random } = this.#options
    this.#tracker.setStoreName(await claimEtcdPrefix(this.#client, this.#keyspace, datacenter, uuid(random)))
    await this.#commits.withWriteLock(() => this.#tracker.begin())
    const sweepAgain = () => {
      void deleteUnusedGenerations(this.#replacement).catch((error: unknown) => {
        this.#options.log.debug('failed to clean up data left over from a restore', { error: errorMessageOf(error) })
      })
    }
    sweepAgain()
    void this.#client.findLeader()
    void this.#warnAboutVersion().catch(() => {
      // Ignore the error: etcd may deny the status call, which is needed only for the version warning.
    })
    this.#timers.push(
      clock.every(HEARTBEAT_INTERVAL_MS, () => void this.#heartbeat()),
      clock.every(LEADER_INTERVAL_MS, () => void this.#client.findLeader()),
      clock.every(SWEEP_INTERVAL_MS, sweepAgain),
    )
  }

  async #warnAboutVersion(): Promise<void> {
    const { version } = await this.#client.call(statusRpc, {}, { timeoutMs: READ_TIMEOUT_MS })
    const fault = knownEtcdDefect(version)
    if (fault !== undefined) this.#options.log.warn(fault)
  }

  /** Checks that the change stream is up to date, and logs when the check starts or stops failing. */
  async #heartbeat(): Promise<void> {
    const { log } = this.#options
    try {
      await this.barrier()
      if (this.#heartbeatError !== undefined) log.info('etcd is responding again')
      this.#heartbeatError = undefined
    } catch (error) {
      const code = errorCodeOf(error)
      if (code !== this.#heartbeatError && !this.#closing) {
        log.error('failed to check etcd for changes, serving reads from memory', { error: errorMessageOf(error) })
      }
      this.#heartbeatError = code
    }
  }

  get #replacement() {
    return { client: this.#client, keyspace: this.#keyspace, clock: this.#options.clock }
  }

  async replaceAll(
    records: AsyncIterable<readonly KeyValueRecord[]>,
    guard?: () => ReplacementGuard | undefined,
  ): Promise<{ revision: number }> {
    this.#assertOpen()
    const draft = await writeDraftGeneration(this.#replacement, records)
    try {
      const revision = await this.#commits.withWriteLock(() => this.#tracker.publish({ ...draft, guard: guard?.() }))
      this.#options.metrics?.count('hanse.store.replaced')
      return { revision }
    } finally {
      // Delete the unused copy of the records: the old generation if the restore succeeded, or the new generation (the
      // draft) if it failed. A nearly full etcd has no space for both copies.
      await cleanUpAfterRestore(this.#replacement, draft).catch((error: unknown) => {
        this.#options.log.warn('failed to delete the replaced records, will retry later', {
          error: errorMessageOf(error),
        })
      })
    }
  }

  usage(): Promise<StoreUsage> {
    return this.#usage.measure()
  }

  async raiseVersion(): Promise<void> {
    this.#assertOpen()
    await raiseStoreFormatVersion(this.#client, this.#keyspace)
  }

  async load(onRecords: (batch: readonly StoredRecord[]) => void): Promise<LoadResult> {
    this.#assertOpen()
    const { keys, revision, lastCommit } = await this.#current()
    const release = this.#tracker.log.hold()
    try {
      await this.#loadPages(onRecords, keys, revision)
      if (keys === this.#tracker.keys) await this.#tracker.delivered(lastCommit)
      return { revision: lastCommit, generation: keys.number }
    } finally {
      this.#options.clock.after(LOAD_RETENTION_MS, release)
    }
  }

  async peek(key: string): Promise<Uint8Array | undefined> {
    this.#assertOpen()
    const { keys } = await this.#current()
    const { kvs } = await this.#read(prefixRangeRequest(keys.records + key, { limit: 1 }))
    return kvs?.find((each) => each.key === keys.records + key)?.value ?? undefined
  }

  /**
   * Reads a generation's records page by page. @param revision - a revision at which the generation was current. All
   * pages are read at this revision, because a restore may replace and delete the generation during the load.
   */
  async #loadPages(
    onRecords: (batch: readonly StoredRecord[]) => void,
    keys: GenerationKeys,
    revision: number,
  ): Promise<void> {
    let after = ''
    let limit = PAGE_LARGE_RECORDS
    let most = PAGE_RECORDS
    for (;;) {
      const request = prefixRangeRequest(keys.records, { limit, revision })
      let page: EtcdRangeReply
      try {
        page = await this.#read(after === '' ? request : { ...request, key: `${after}\0` })
      } catch (error) {
        if (limit === PAGE_LARGE_RECORDS || !storeError.is(error, 'STORE_REFUSED', 'STORE_UNREACHABLE')) throw error
        // Reduce the page size, because a page of large records can follow pages of small records and exceed the
        // response size limit or the timeout.
        limit = most = PAGE_LARGE_RECORDS
        continue
      }
      const bytes = page.kvs?.reduce((sum, { value }) => sum + (value?.byteLength ?? 0), 0) ?? 0
      const fitting = Math.floor((PAGE_BYTES * (page.kvs?.length ?? 0)) / Math.max(1, bytes))
      limit = Math.min(most, Math.max(PAGE_LARGE_RECORDS, fitting))
      const records = (page.kvs ?? []).map((kv) => recordOf(keys, kv))
      for (const { key, modRevision } of page.kvs ?? []) keys.noteEarly(keys.keyOf(key) ?? '', modRevision)
      if (records.length > 0) onRecords(records)
      after = page.kvs?.at(-1)?.key ?? ''
      if (!page.more) return
    }
  }

  /** Returns the current generation, a revision at which it was current, and the revision of the latest commit. */
  async #current(): Promise<{ readonly keys: GenerationKeys; readonly revision: number; readonly lastCommit: number }> {
    for (;;) {
      const watcher = await this.#tracker.activeWatcher()
      const { keys } = this.#tracker
      const { kvs, header } = await this.#read(prefixRangeRequest(keys.writers, { keysOnly: true }))
      const revision = header?.revision ?? 0
      if (this.#tracker.hasOwnToken(kvs, keys)) return { keys, revision, lastCommit: highest(kvs) }
      // This server's fencing token is missing, so a restore has replaced the generation. The latest commit therefore
      // cannot be determined from the remaining tokens.
      await this.#tracker.verify()
      await watcher.replaced(revision)
    }
  }

  /** Reads a key range from etcd. @throws STORE_HISTORY_GONE if the requested revision has been compacted */
  async #read(request: ReturnType<typeof rangeRequest>) {
    try {
      return await this.#client.call(rangeRpc, request, { timeoutMs: READ_TIMEOUT_MS })
    } catch (error) {
      if (!isCompactedRevisionError(error)) throw error
      throw storeError('STORE_HISTORY_GONE', { after: request.revision, from: 0, to: 0 }, error)
    }
  }

  subscribe(after: number, onBatch: (batch: ChangeBatch) => void, onLost: (error: unknown) => void): () => void {
    this.#assertOpen()
    return this.#tracker.log.subscribe(after, onBatch, onLost)
  }

  async commit(transaction: Transaction): Promise<CommitResult> {
    this.#assertOpen()
    const bytes = validateAndMeasureTransaction(transaction)
    if (transaction.writes.length === 0 && (transaction.conditions?.length ?? 0) === 0) {
      return { ok: true, revision: await this.barrier() }
    }
    const { promise, resolve, reject } = Promise.withResolvers<CommitResult>()
    try {
      this.#commits.add({ transaction, bytes, resolve, reject })
    } catch (error) {
      this.#options.metrics?.count('hanse.store.busy')
      throw error
    }
    return promise
  }

  /** Fetches the latest revision from etcd. All calls in one event-loop tick share one request. */
  barrier(): Promise<number> {
    if (this.#closing) return Promise.reject(this.#closed())
    if (this.#barrier && !this.#barrier.begun) return this.#barrier.promise
    const shared = { begun: false, promise: Promise.resolve(0) }
    shared.promise = (async () => {
      await new Promise((resolve) => setImmediate(resolve))
      shared.begun = true
      return this.#lastCommit()
    })()
    this.#barrier = shared
    return shared.promise
  }

  async #lastCommit(): Promise<number> {
    const { clock, metrics } = this.#options
    const startedMs = clock.nowMs()
    const { lastCommit } = await this.#current()
    await this.#tracker.delivered(lastCommit)
    this.#confirmedMs = Math.max(this.#confirmedMs, startedMs)
    metrics?.gauge('hanse.store.stale_ms', clock.nowMs() - startedMs)
    return this.#tracker.log.lastBatch
  }

  staleMs(): number {
    return this.#options.clock.nowMs() - this.#confirmedMs
  }

  lease(name: string, options: LeaseOptions): Lease {
    this.#assertOpen()
    return this.#leases.lease(name, options)
  }

  useEndpoints(endpoints: readonly string[]): void {
    this.#client.useEndpoints(endpoints)
  }

  #closed(): Error {
    return storeError('STORE_CLOSED', { path: this.#client.endpointList })
  }

  #assertOpen(): void {
    if (this.#closing) throw this.#closed()
  }

  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    for (const timer of this.#timers) timer.cancel()
    await this.#commits.idle()
    await this.#leases.close(this.#closed())
    this.#tracker.close()
    this.#client.close()
  }
}

function highest(kvs: readonly EtcdKeyValue[] | null): number {
  return Math.max(0, ...(kvs ?? []).map(({ modRevision }) => modRevision))
}

function recordOf(keys: GenerationKeys, { key, value, createRevision, modRevision }: EtcdKeyValue): StoredRecord {
  return {
    key: keys.keyOf(key) ?? '',
    value: value ?? new Uint8Array(),
    createRevision: Math.max(createRevision, keys.floor),
    modRevision: Math.max(modRevision, keys.floor),
  }
}
