/**
 * The replication loop with which a secondary replicates one type of record from its primary.
 *
 * Each round lists the primary's records with a blocking query, diffs them against the local ones, verifies the
 * primary's identity, and then applies deletions and upserts. After an error, the next round verifies the identity
 * first and does a full resync. Records that cannot be decoded or written are reported, and their old replicas are
 * retained.
 *
 * Replicas never regress to older data. A full resync uses a consistent read, because a server cut off from its store
 * serves stale data. Nothing is written once another server in this datacenter has taken over replication
 * (replication-term.ts).
 *
 * Source: docs/protocol/rpc.md §11.
 */
import {
  type Clock,
  errorMessageOf,
  type Logger,
  type Metrics,
  NS_PER_MS,
  type Random,
  RetryLoop,
  type RetryPolicy,
} from '#base'
import type { QueryMeta } from '#codec'
import { federationError } from '../errors.ts'
import type { ReplicationFence } from './replication-term.ts'

export interface ReplicationDiff<T> {
  readonly deletions: readonly T[]
  readonly upserts: readonly T[]
}

export interface ReplicationRound {
  readonly signal: AbortSignal
  /** Marks the round's RPC calls as internal, so that client requests cannot starve replication. */
  readonly internal: true
  /** The replication term in which the round began. The round's writes fail once another term has started. */
  readonly since: number
  /**
   * Verifies the primary's identity again. Used by record types that make further reads from the primary before
   * writing.
   */
  readonly confirmPrimary: () => Promise<void>
  /** Called for each record that cannot be decoded or written locally. */
  readonly onUnreadable: (record: unknown, error: unknown) => void
}

export interface ReplicatedRecord {
  readonly ModifyIndex: number
}

/** The primary's records of one type, and their index. */
export interface RecordsFromPrimary<T> {
  readonly index: number
  readonly items: readonly T[]
  /** Whether the primary server that responded is connected to its store, so that the list is up to date. */
  readonly isCurrent: boolean
  /** Whether the response itself proves that it comes from the known primary. */
  readonly isVerified?: boolean
}

/** A primary server that has not heard from its store for longer than this may serve stale data. */
export const MAX_PRIMARY_STALENESS_MS = 5_000

/**
 * Converts the primary's list response. Consul servers respond even when their data is very stale, and merely report
 * the data's age, so the age is checked here.
 */
export function toRecordsFromPrimary<T>(reply: QueryMeta, items: readonly T[] | null): RecordsFromPrimary<T> {
  const isCurrent = reply.KnownLeader && reply.LastContact <= MAX_PRIMARY_STALENESS_MS * NS_PER_MS
  return { index: reply.Index, items: items ?? [], isCurrent }
}

/** Defines how one type of record is listed, diffed and written. */
export interface ReplicationSpec<T extends ReplicatedRecord> {
  readonly name: string
  /**
   * Lists the primary's records, blocking until the primary's index exceeds `minIndex`. If `minIndex` is 0, the
   * implementation must use a consistent read.
   */
  list(minIndex: number, round: ReplicationRound): Promise<RecordsFromPrimary<T>>
  local(): readonly T[]
  /**
   * Resolves when all writes that are already pending have finished, so that a list received now is not diffed against
   * half-written data. Only needed for record types that other replicators also write.
   */
  untilWritten?(signal: AbortSignal): Promise<void>
  /** Returns a record's key, even if the record was only partly decoded. */
  keyOf(record: unknown): string
  /**
   * Diffs the local records against the primary's.
   * @param lastIndex - the index of the last successful round; 0 for a full resync
   */
  compare(local: readonly T[], remote: readonly T[], lastIndex: number): ReplicationDiff<T>
  apply(difference: ReplicationDiff<T>, round: ReplicationRound): Promise<void>
}

/** Returns a record's string field; empty if it is missing. */
export function readStringField(record: unknown, field: string): string {
  const value: unknown = typeof record === 'object' && record !== null ? Reflect.get(record, field) : undefined
  return typeof value === 'string' ? value : ''
}

/** Replication progress and errors for one type. */
export interface ReplicationStatus {
  readonly running: boolean
  /** The primary's index up to which everything has been replicated. */
  readonly index: number
  readonly lastSuccessWallMs: number | undefined
  readonly lastErrorWallMs: number | undefined
  readonly lastError: string
  /** Wall-clock time of the first failure since the last successful round; undefined while replication works. */
  readonly failingSinceWallMs: number | undefined
  /** The primary's records that cannot be decoded or written locally, each with the reason. */
  readonly unreadable: readonly string[]
}

/** Minimum time between rounds, so that a busy primary is queried at most five times a second per type. */
export const MIN_REPLICATION_INTERVAL_MS = 200
/**
 * The retry backoff for replication. It is short, because replicas are stale until the next attempt. Replication
 * resumes within seconds after the primary recovers.
 */
export const REPLICATION_BACKOFF: RetryPolicy = { name: 'replication', minMs: 250, maxMs: 5_000 }
/** Maximum number of unreadable records listed by name; the rest are only counted. */
const MAX_LISTED_UNREADABLE = 8
/** Maximum number of replicateNow() calls that wait for one round; further calls return immediately. */
const MAX_WAITING = 4_096

export interface ReplicatorDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
  /**
   * Verifies the primary's identity before any local data is changed.
   *
   * @throws if it is a different cluster, or does not identify itself
   */
  readonly confirmPrimary: (signal: AbortSignal) => Promise<void>
  readonly term: Pick<ReplicationFence, 'begin' | 'end'>
  /** Called after each round, with the error if the round failed. */
  readonly onRound: (error?: unknown) => void
}

/** Replicates one type of record in a loop. */
export class Replicator<T extends ReplicatedRecord> {
  readonly #type: ReplicationSpec<T>
  readonly #dependencies: ReplicatorDependencies
  readonly #stop = new AbortController()
  #resync = new AbortController()
  readonly #loop: RetryLoop
  /** Callbacks waiting for the result of the next round. */
  #waiting: ((worked: boolean) => void)[] = []
  /**
   * Whether the primary's identity has been verified since the last failure. After a failure, lists may come from a
   * primary that lost its data and started with a new store.
   */
  #isConfirmed = false
  /** Whether the current round is only waiting in a blocking query, in which case the round can be aborted safely. */
  #isIdle = false
  /**
   * Records that the store rejected, by key, with the reason. An entry is removed once the record is written or
   * deleted.
   */
  readonly #rejected = new Map<string, string>()
  #status: ReplicationStatus = {
    running: false,
    index: 0,
    lastSuccessWallMs: undefined,
    lastErrorWallMs: undefined,
    lastError: '',
    failingSinceWallMs: undefined,
    unreadable: [],
  }

  constructor(type: ReplicationSpec<T>, dependencies: ReplicatorDependencies) {
    this.#type = type
    this.#dependencies = dependencies
    this.#loop = new RetryLoop(REPLICATION_BACKOFF, dependencies)
  }

  get name(): string {
    return this.#type.name
  }

  get status(): ReplicationStatus {
    return this.#status
  }

  start(): void {
    this.#status = { ...this.#status, running: true }
    void this.#run()
  }

  stop(): void {
    this.#stop.abort(new Error('replication was stopped'))
    this.#status = { ...this.#status, running: false }
    // Only the next leader observes these.
    const { metrics } = this.#dependencies
    metrics.dropGauge(`consul.leader.replication.${this.#type.name}.index`)
    metrics.dropGauge(`consul.leader.replication.${this.#type.name}.status`)
    metrics.dropGauge('hanse.replication.unreadable', { type: this.#type.name })
    this.#notifyWaiting(this.#waiting.splice(0), false)
  }

  /** Cuts the retry backoff short, because the primary has just become reachable. */
  wake(): void {
    this.#loop.wake()
  }

  /** Forces a full resync, e.g. after a restore that may have undone the last round's writes. */
  resync(): void {
    this.#resync.abort(new Error('a full resync was requested'))
    this.#loop.wake()
  }

  /**
   * Replicates everything that the primary has right now.
   * @returns whether that succeeded; false immediately while replication is failing
   */
  replicateNow(): Promise<boolean> {
    const { running, failingSinceWallMs } = this.#status
    if (!running || failingSinceWallMs !== undefined || this.#waiting.length >= MAX_WAITING)
      return Promise.resolve(false)
    const { promise, resolve } = Promise.withResolvers<boolean>()
    this.#waiting.push(resolve)
    // Never abort a round that is writing, or a steady stream of replicateNow() calls could prevent all rounds from
    // finishing.
    if (this.#isIdle) this.#resync.abort(new Error('an immediate round was requested'))
    return promise
  }

  #notifyWaiting(waiting: readonly ((worked: boolean) => void)[], worked: boolean): void {
    for (const notify of waiting) notify(worked)
  }

  async #run(): Promise<void> {
    const { clock, log, metrics, onRound } = this.#dependencies
    const { signal } = this.#stop
    let lastIndex = 0
    const attempt = async () => {
      if (this.#resync.signal.aborted) lastIndex = 0
      this.#resync = new AbortController()
      const resyncSignal = this.#resync.signal
      const waiting = this.#waiting.splice(0)
      if (waiting.length > 0) lastIndex = 0
      try {
        const { index, changed } = await this.#round(lastIndex, AbortSignal.any([signal, resyncSignal]))
        lastIndex = index
        this.#status = { ...this.#status, index, lastSuccessWallMs: clock.wallMs(), failingSinceWallMs: undefined }
        this.#notifyWaiting(waiting, true)
        metrics.gauge(`consul.leader.replication.${this.#type.name}.index`, index)
        metrics.gauge(`consul.leader.replication.${this.#type.name}.status`, 1)
        if (changed > 0) log.debug('replicated', { type: this.#type.name, changed, index })
        onRound()
        return MIN_REPLICATION_INTERVAL_MS
      } catch (error) {
        if (signal.aborted) this.#notifyWaiting(waiting, false)
        else this.#waiting.unshift(...waiting)
        if (resyncSignal.aborted) return 0
        throw error
      }
    }
    await this.#loop.run(signal, attempt, ({ error, level, reason }) => {
      lastIndex = 0
      this.#isConfirmed = false
      this.#failed(error)
      this.#notifyWaiting(this.#waiting.splice(0), false)
      log[level]('replication failed', { type: this.#type.name, error: reason })
      onRound(error)
    })
  }

  #failed(error: unknown): void {
    const { clock, metrics } = this.#dependencies
    const nowMs = clock.wallMs()
    const failingSinceWallMs = this.#status.failingSinceWallMs ?? nowMs
    this.#status = { ...this.#status, lastErrorWallMs: nowMs, lastError: errorMessageOf(error), failingSinceWallMs }
    metrics.gauge(`consul.leader.replication.${this.#type.name}.status`, 0)
  }

  async #round(lastIndex: number, signal: AbortSignal): Promise<{ index: number; changed: number }> {
    const type = this.#type
    const { confirmPrimary, term } = this.#dependencies
    const since = await term.begin()
    const unreadable = new Map<string, string>()
    const round = { signal, internal: true, since, confirmPrimary: () => confirmPrimary(signal) } as const
    // Verify the primary's identity before listing as well as after. A check after listing alone would miss this
    // sequence: the primary loses its data, serves the list from its new store, and is restored from a snapshot just
    // before the check.
    if (!this.#isConfirmed) await round.confirmPrimary()
    this.#isConfirmed = true
    const { index, items, isCurrent, isVerified } = await this.#list(lastIndex, {
      ...round,
      onUnreadable: (record, error) => unreadable.set(type.keyOf(record), errorMessageOf(error)),
    })
    if (index <= lastIndex && !isCurrent) throw federationError('PRIMARY_SERVER_BEHIND', {})
    // The index went backwards: either the responding primary server lags behind the others, or the primary's store was
    // restored. A full resync with a consistent read handles both.
    if (index < lastIndex) {
      this.#isConfirmed = false
      return this.#round(0, signal)
    }
    await type.untilWritten?.(signal)
    const { deletions, upserts } = type.compare(type.local(), items, lastIndex)
    // An unreadable record still exists in the primary, so its replica is not deleted. An unreadable record without a
    // key could be any local record, so then nothing is deleted.
    const kept = unreadable.has('') ? [] : deletions.filter((record) => !unreadable.has(type.keyOf(record)))
    const changed = kept.length + upserts.length
    if (changed > 0) {
      if (!isVerified) await round.confirmPrimary()
      for (const record of upserts) this.#rejected.delete(type.keyOf(record))
      const onUnreadable = (record: unknown, error: unknown) => {
        this.#rejected.set(type.keyOf(record), errorMessageOf(error))
      }
      try {
        await type.apply({ deletions: kept, upserts }, { ...round, onUnreadable })
      } catch (error) {
        if (federationError.is(error, 'REPLICATED_ELSEWHERE')) term.end(since)
        throw error
      }
    }
    this.#stop.signal.throwIfAborted()
    const theirs = new Set(this.#rejected.size === 0 ? [] : items.map(type.keyOf))
    for (const key of this.#rejected.keys()) if (!theirs.has(key)) this.#rejected.delete(key)
    this.#reportUnreadable(new Map([...this.#rejected, ...unreadable]))
    return { index, changed }
  }

  async #list(lastIndex: number, round: ReplicationRound): Promise<RecordsFromPrimary<T>> {
    this.#isIdle = lastIndex > 0
    try {
      return await this.#type.list(lastIndex, round)
    } finally {
      this.#isIdle = false
    }
  }

  #reportUnreadable(unreadable: ReadonlyMap<string, string>): void {
    const all = [...unreadable].map(([key, reason]) => `"${key}": ${reason}`)
    const named = all.slice(0, MAX_LISTED_UNREADABLE)
    if (all.length > named.length) named.push(`and ${all.length - named.length} more`)
    const before = this.#status.unreadable
    this.#status = { ...this.#status, unreadable: named }
    const { log, metrics } = this.#dependencies
    metrics.gauge(`hanse.replication.unreadable`, all.length, { type: this.#type.name })
    const news = named.filter((each) => !before.includes(each))
    for (const record of news) {
      log.error('failed to replicate a record; other records are unaffected', { type: this.#type.name, record })
    }
  }
}
