/**
 * The state store: one datacenter's in-memory tables, derived from the store's change stream.
 *
 * Reads are synchronous and see only complete batches. Writes use optimistic concurrency: the callback runs against the
 * tables, its changes are committed on the condition that nothing it read has changed, and it is retried on a conflict.
 */

import type { Clock, Logger, Metrics } from '#base'
import type { StoreIdentity } from '#codec'
import { type CommitResult, type KeyValueRecord, type ReplacementGuard, type StoreEngine, storeError } from '#store'
import type { ChangeListener, RecordOf, TableName } from './change-feed.ts'
import { beginConsulImport, type ConsulImportFacts } from './consul-import.ts'
import { stateError } from './errors.ts'
import { StoreSyncer } from './follower.ts'
import { STATE_SCHEMA_VERSION } from './index-base.ts'
import { type PlannedTransaction, WritePlan } from './plan.ts'
import { createReadTx } from './reads.ts'
import { dumpStore, prepareRestoredRecords, type StoreDumpInfo } from './restore.ts'
import { loadDump, type RecordBatches, RestoreDraft, type TableChanges } from './restore-draft.ts'
import type { ReadTx, StateReadResult, WriteTx } from './transactions.ts'
import { highestTopicIndex, StateWatch, type Watch, type WatchTopic } from './watches.ts'
import { KeyWriteLocks } from './write-gate.ts'
import { WriteOutageLogger } from './write-outages.ts'
import { createWriteTx } from './write-tx.ts'

/**
 * Maximum pending writes, including both writes that wait for a key lock and writes that wait for the store. Further
 * writes are rejected with STATE_BUSY.
 */
export const MAX_PENDING_WRITES = 4096
/** Maximum attempts of a write that conflicts with other servers. */
export const MAX_WRITE_ATTEMPTS = 32
/** Maximum attempts of a restore during which the records that it keeps change. */
const MAX_RESTORE_ATTEMPTS = 8

export interface StateOptions {
  readonly engine: StoreEngine
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
  readonly datacenter: string
  /** The minimum index: the highest index that clients saw before a restore or a switch to another storage engine. */
  readonly indexFloor?: number
  /** The index at which a new store starts. It has no effect on an existing store. */
  readonly firstIndex?: number | undefined
}

/** Where the records of a restore come from. */
export interface RestoreOrigin {
  /** Set if they come from a Consul snapshot. They then keep its indexes, and a merge cannot see their catalog. */
  readonly imported?: ConsulImportFacts
}

function withImport(dataSet: StoreIdentity, { imported }: RestoreOrigin): StoreIdentity {
  if (imported === undefined)
    return { ...dataSet, ConsulImport: dataSet.ConsulImport && { ...dataSet.ConsulImport, ConfigIndex: 0 } }
  const isSwitched = imported.isSwitched || Boolean(dataSet.ConsulImport?.SwitchedMs)
  return { ...dataSet, ConsulImport: beginConsulImport({ ...imported, isSwitched }) }
}

/** The return value of a write's callback, and the index at which its changes are visible. */
export interface StateWriteResult<T> {
  readonly value: T
  /** The index of the write, or the current index if nothing was written. */
  readonly index: number
}

export interface WriteOptions {
  /**
   * Commits everything in one transaction, and rejects a write that would need several (STORE_TRANSACTION_TOO_LARGE).
   */
  readonly whole?: boolean
  /**
   * The watch returned by the ACL read that authorized this write. Every record that the ACL read fetched by key must
   * be unchanged at the commit.
   */
  readonly preconditions?: Watch | undefined
}

interface RunOptions {
  readonly whole: boolean
  readonly preconditions: Watch | undefined
  readonly resumed: boolean
}

interface Run<T> {
  readonly outcome: { readonly value: T } | undefined
  readonly planned: PlannedTransaction | undefined
}

/**
 * The result of one attempt to run a write. Either the write is ready to commit, and its keys stay locked until
 * `release` is called, or the write is blocked on a key that another write has locked.
 */
interface Attempt<T> extends Run<T> {
  readonly release: (() => void) | undefined
  readonly blockedBy: string | undefined
}

/** The entry point for all access to a datacenter's data. `read()` and `write()` pass a transaction to a callback. */
export class State {
  readonly datacenter: string
  readonly #engine: StoreEngine
  readonly #clock: Clock
  readonly #metrics: Metrics
  readonly #follower: StoreSyncer
  readonly #gate = new KeyWriteLocks()
  readonly #outages: WriteOutageLogger
  readonly #reads: ReadTx
  readonly #plan: WritePlan
  /** The transaction passed to every write callback. Its changes are collected in the WritePlan. */
  readonly #writing: WriteTx
  /** The watch topics that the current read depends on, or undefined between reads. */
  /** The topics of the running query; null if it tracks none. */
  #seen: Map<string, WatchTopic> | null | undefined
  #restores = 0
  #lastMerge: Promise<unknown> = Promise.resolve()
  #writes = 0
  /** True while a write callback is running and the tables hold its tentative changes. */
  #inWrite = false
  #closing: Promise<void> | undefined
  #onIdle = () => {}

  /** Loads the tables. @throws STATE_RECORD_CORRUPT, STATE_SCHEMA_NEWER, and engine errors */
  static async open(options: StateOptions): Promise<State> {
    const state = new State(options)
    await state.#follower.start()
    return state
  }

  private constructor({ engine, clock, log, metrics, datacenter, indexFloor = 0, firstIndex }: StateOptions) {
    this.datacenter = datacenter
    this.#engine = engine
    this.#clock = clock
    this.#metrics = metrics
    this.#outages = new WriteOutageLogger(log)
    this.#follower = new StoreSyncer({ engine, clock, log, metrics, indexFloor, firstIndex })
    this.#follower.onReplaced(() => {
      this.#restores++
    })
    this.#plan = new WritePlan(this.#follower.tables)
    this.#writing = createWriteTx(datacenter, this.#plan)
    this.#reads = createReadTx(datacenter, {
      trying: false,
      tables: () => {
        if (this.#seen === undefined) throw stateError('STATE_TRANSACTION_OVER', {})
        return this.#follower.tables
      },
      see: (topic) => void this.#seen?.set(topic.id, topic),
    })
  }

  /**
   * The number of snapshot restores so far. Data that was read before a restore may be unrelated to the restored data.
   */
  get restores(): number {
    return this.#restores
  }

  /**
   * Calls `callback` after each snapshot restore, once the tables hold the restored data. Returns a function that
   * unsubscribes.
   */
  onRestored(callback: () => void): () => void {
    return this.#follower.onReplaced(callback)
  }

  /** Calls `listener` after each batch that changes a table. Returns a function that unsubscribes. */
  onChanges<K extends TableName>(table: K, listener: ChangeListener<RecordOf<K>>): () => void {
    return this.#follower.feed.subscribe(this.#follower.tables[table].name, listener)
  }

  /** Streams all raw stored records as of one index. See StoreEngine.load(). */
  dump(onRecords: (records: readonly KeyValueRecord[]) => void): Promise<StoreDumpInfo> {
    if (this.#closing) throw stateError('STATE_CLOSED', {})
    return dumpStore(this.#engine, onRecords)
  }

  /**
   * Replaces all data with a dump from any server, and resolves when the tables hold the restored data. Afterwards,
   * every index is higher than any index that this State has returned, and higher than `index`, the index of the dump.
   *
   * @throws STATE_RECORD_CORRUPT, STATE_SCHEMA_NEWER, and errors from `records` or StoreEngine.replaceAll()
   */
  async restore(
    records: RecordBatches,
    index: number,
    guard?: () => ReplacementGuard | undefined,
    origin: RestoreOrigin = {},
  ): Promise<void> {
    if (this.#closing) throw stateError('STATE_CLOSED', {})
    const indexBase = Math.max(this.#follower.tables.base, index - this.#follower.revision, 0)
    const [dataSet, nextSerial] = this.read((tx) => [tx.dataSet(), tx.caAuthority()?.NextSerial] as const).value
    // An import into a datacenter in use is a rollback, and secondaries notice that only by a higher ModifyIndex.
    const { imported } = origin
    const hasOwnIndexes = imported !== undefined && !imported.hasSecondaries && !dataSet?.ConsulImport?.SwitchedMs
    const header = { schema: this.#follower.schema, indexBase, hasOwnIndexes }
    const identity = dataSet && withImport(dataSet, origin)
    const prepared = prepareRestoredRecords(records, header, this.datacenter, identity, nextSerial)
    const { revision } = await this.#engine.replaceAll(prepared, guard)
    await this.#follower.applied(revision)
  }

  /**
   * Like restore(), but `merge` first puts live records into the dump. It may run several times.
   *
   * @param dump - reads the dump from its start
   * @throws as restore(); STORE_CHANGED
   */
  restoreMerged<T>(
    dump: () => RecordBatches,
    index: number,
    merge: (draft: RestoreDraft) => T,
    origin: RestoreOrigin = {},
  ): Promise<T> {
    // One at a time, because the tables lag behind the store while they load the previous restore.
    const done = this.#lastMerge.then(() => this.#restoreMerged(dump, index, merge, origin))
    this.#lastMerge = done.catch(() => {})
    return done
  }

  async #restoreMerged<T>(
    dump: () => RecordBatches,
    index: number,
    merge: (draft: RestoreDraft) => T,
    origin: RestoreOrigin,
  ): Promise<T> {
    const newDraft = await this.#loadDraft(dump, origin)
    for (let attempt = 1; ; attempt++) {
      const merged = Promise.withResolvers<T>()
      let guard: ReplacementGuard | undefined
      // Merge only when the engine reads the first record. SQLite has blocked all writes by then.
      const records = async function* () {
        const draft = newDraft()
        merged.resolve(merge(draft))
        guard = draft.guard
        yield* draft.apply(dump())
      }
      try {
        await this.restore(records(), index, () => guard, origin)
        return await merged.promise
      } catch (error) {
        if (!storeError.is(error, 'STORE_CHANGED') || attempt === MAX_RESTORE_ATTEMPTS) throw error
        await this.consistent()
      }
    }
  }

  /** Returns what restoreMerged() would return and change. */
  async previewRestore<T>(
    dump: () => RecordBatches,
    merge: (draft: RestoreDraft) => T,
    origin: RestoreOrigin = {},
  ): Promise<{ readonly value: T; readonly changes: readonly TableChanges[] }> {
    const draft = (await this.#loadDraft(dump, origin))()
    return { value: merge(draft), changes: await draft.compare(dump()) }
  }

  async #loadDraft(dump: () => RecordBatches, { imported }: RestoreOrigin): Promise<() => RestoreDraft> {
    const saved = await loadDump(dump(), imported === undefined)
    await this.consistent()
    return () => new RestoreDraft(this.datacenter, saved, this.#follower.tables, this.#follower.revision)
  }

  /** Whether the store still has an earlier schema version, so that the previous Hanse version can still read it. */
  get hasEarlierSchema(): boolean {
    return this.#follower.schema < STATE_SCHEMA_VERSION
  }

  /**
   * Raises the store's schema version to the current one. Earlier Hanse versions then refuse to open the store, and
   * report why.
   */
  raiseSchema(): Promise<void> {
    return this.#follower.raiseSchema()
  }

  /** The highest applied index. It never decreases. */
  get index(): number {
    return this.#follower.index
  }

  /**
   * Runs a query and tracks the watch topics that the query reads. Reads may be nested, and each read tracks its own
   * topics.
   */
  read<T>(query: (tx: ReadTx) => T): StateReadResult<T> {
    if (this.#inWrite) throw stateError('STATE_NESTED', {})
    const outer = this.#seen
    const seen = new Map<string, WatchTopic>()
    this.#seen = seen
    try {
      const value = query(this.#reads)
      const topics = [...seen.values()]
      // Also data that has never existed must not get a lower index than it had in an earlier store, or in Consul.
      const index = Math.max(1, this.#follower.tables.base, highestTopicIndex(topics))
      return { value, index, watch: new StateWatch(this.#follower.watches, topics, index) }
    } finally {
      this.#seen = outer
    }
  }

  /** Like `read()`, but cheaper, because it returns neither an index nor a watch. */
  readUntracked<T>(query: (tx: ReadTx) => T): T {
    if (this.#inWrite) throw stateError('STATE_NESTED', {})
    const outer = this.#seen
    this.#seen = null
    try {
      return query(this.#reads)
    } finally {
      this.#seen = outer
    }
  }

  /**
   * Runs `work` until its changes are committed, and resolves once they are durable and applied locally. `work` may run
   * several times, so it must have no side effects other than its writes. If `work` throws or writes nothing, that
   * outcome is accepted only after a read barrier, because `work` may have missed another server's latest write.
   *
   * @throws any error from `work` (nothing is written); STATE_BUSY, STATE_WRITE_CONFLICT, STATE_GROUNDS_CHANGED, and
   *   engine errors
   */
  async write<T>(work: (tx: WriteTx) => T, options: WriteOptions = {}): Promise<StateWriteResult<T>> {
    if (this.#closing) throw stateError('STATE_CLOSED', {})
    if (this.#inWrite) throw stateError('STATE_NESTED', {})
    if (this.#writes >= MAX_PENDING_WRITES) {
      this.#metrics.count('hanse.state.busy')
      throw stateError('STATE_BUSY', { limit: MAX_PENDING_WRITES })
    }
    this.#writes++
    try {
      return await this.#tryUntilDone(work, options)
    } finally {
      this.#writes--
      if (this.#writes === 0) this.#onIdle()
    }
  }

  async #tryUntilDone<T>(
    work: (tx: WriteTx) => T,
    { whole = false, preconditions }: WriteOptions,
  ): Promise<StateWriteResult<T>> {
    let resumed = false
    let caughtUp = false
    const turn = this.#gate.nextTurn()
    // Waits for a read barrier, then checks whether any change has been applied since the write callback started. The
    // comparison uses the revision at which the callback started, not the revision at which the barrier started,
    // because the callback also missed any changes applied between those two revisions.
    const mustRunAgain = async (begunAt: number) => {
      if (caughtUp) return false
      caughtUp = true
      await this.#follower.applied(await this.#engine.barrier())
      return this.#follower.revision !== begunAt
    }
    for (let conflicts = 0; conflicts < MAX_WRITE_ATTEMPTS;) {
      const begunAt = this.#follower.revision
      let attempt: Attempt<T>
      try {
        // Only the first transaction of a bulk write checks the ACL preconditions. Once the first transaction has
        // committed, the whole write counts as authorized.
        const how = { whole, resumed, preconditions: resumed ? undefined : preconditions }
        attempt = this.#runOnce(work, how, conflicts > 0)
        while (attempt.blockedBy !== undefined) {
          await this.#gate.waitFor(attempt.blockedBy, turn)
          attempt = this.#runOnce(work, how, conflicts > 0, attempt.blockedBy)
        }
      } catch (error) {
        if (await mustRunAgain(begunAt)) continue
        throw error
      }
      const { outcome, planned, release } = attempt
      if (planned === undefined || release === undefined) {
        if (await mustRunAgain(begunAt)) continue
        return this.#nothingToWrite(outcome)
      }
      let revision: number | undefined
      try {
        revision = await this.#commit(planned)
      } finally {
        release()
      }
      if (revision === undefined) conflicts++
      else if (planned.partial || outcome === undefined) {
        // A committed round of a bulk deletion is progress, not a failed attempt.
        resumed = true
        conflicts = 0
      } else return { value: outcome.value, index: revision + this.#follower.tables.base }
    }
    throw stateError('STATE_WRITE_CONFLICT', { attempts: MAX_WRITE_ATTEMPTS })
  }

  #nothingToWrite<T>(outcome: { readonly value: T } | undefined): StateWriteResult<T> {
    if (outcome === undefined) throw stateError('STATE_WRITE_CONFLICT', { attempts: 1 })
    return { value: outcome.value, index: this.index }
  }

  /**
   * Runs the write callback and locks the keys that it changes, unless another write has locked one of those keys.
   *
   * @param waitedKey - the key that this write has just waited for
   */
  #runOnce<T>(work: (tx: WriteTx) => T, how: RunOptions, holdAll: boolean, waitedKey?: string): Attempt<T> {
    try {
      const { outcome, planned } = this.#run(work, how)
      const blockedBy = planned && this.#gate.blockedBy(planned.keys, waitedKey)
      if (planned === undefined || blockedBy !== undefined) return { outcome, planned, release: undefined, blockedBy }
      // After a conflict, also lock keys that are only compared. Otherwise other writers could starve this write.
      const held = holdAll ? planned.keys : planned.exclusive
      this.#gate.hold(held)
      return { outcome, planned, release: () => this.#gate.release(held), blockedBy }
    } finally {
      if (waitedKey !== undefined) this.#gate.wakeNext(waitedKey)
    }
  }

  #run<T>(work: (tx: WriteTx) => T, { whole, resumed, preconditions }: RunOptions): Run<T> {
    const plan = this.#plan
    if (preconditions?.fired) throw stateError('STATE_GROUNDS_CHANGED', {})
    plan.begin(this.#follower.tables, this.#follower.revision + 1, {
      whole,
      resumed,
      preconditions: preconditions?.records,
    })
    let outcome: { readonly value: T } | undefined
    this.#inWrite = true
    try {
      outcome = { value: work(this.#writing) }
    } catch (error) {
      if (!plan.endedByRound(error)) throw error
    } finally {
      plan.rollback()
      this.#inWrite = false
    }
    return { outcome, planned: plan.transaction() }
  }

  /**
   * Commits a transaction and returns its revision. On a conflict, waits until the conflicting changes have been
   * applied locally, and returns undefined.
   */
  async #commit({ transaction }: PlannedTransaction): Promise<number | undefined> {
    const startedMs = this.#clock.nowMs()
    let result: CommitResult | undefined
    try {
      result = await this.#engine.commit(transaction)
      this.#outages.succeeded()
      // The metric has the same name as in Consul, so that Consul dashboards keep working.
      this.#metrics.sample('consul.raft.commitTime', this.#clock.nowMs() - startedMs)
    } catch (error) {
      // Treat a concurrent restore as an ordinary conflict: the callback runs again on the restored data.
      if (!storeError.is(error, 'STORE_REPLACED')) {
        this.#outages.failed(error)
        throw error
      }
    }
    if (result?.ok) {
      this.#metrics.count('consul.raft.apply')
      // Wait only if the change is not applied yet. With SQLite it is already applied, and even a no-op await would
      // cost each write a microtask.
      if (result.revision > this.#follower.revision) await this.#follower.applied(result.revision)
      return result.revision
    }
    this.#metrics.count('hanse.state.conflict')
    await this.#follower.applied(await this.#engine.barrier())
    return undefined
  }

  /**
   * A barrier for consistent reads: waits until every write acknowledged by any server before this call is applied
   * locally, and returns the index.
   */
  async consistent(): Promise<number> {
    if (this.#closing) throw stateError('STATE_CLOSED', {})
    await this.#follower.applied(await this.#engine.barrier())
    return this.index
  }

  /**
   * Rejects further writes, waits for pending writes, and closes the change stream. The engine belongs to the caller
   * and stays open.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    if (this.#writes > 0) {
      await new Promise<void>((resolve) => {
        this.#onIdle = resolve
      })
    }
    this.#follower.close()
  }
}
