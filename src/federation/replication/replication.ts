/**
 * Replication: one loop by which a secondary copies each type of record from its primary.
 *
 * A round asks for the primary's list (blocking until it changes), compares it with ours, confirms the primary's identity, then
 * deletes and writes. After an error the next round confirms that first, and compares everything. Records that cannot be read or
 * written are reported, and their old copies stay.
 *
 * Copies never go back to older data. A full comparison needs a list that the primary's store has confirmed, since a server that
 * is cut off from its store shows old data. And nothing is written once another server of this datacenter has begun to copy
 * (copying-term.ts).
 *
 * Source: docs/protocol/rpc.md §11.
 */
import {
  Backoff,
  type BackoffLimits,
  type Clock,
  type Logger,
  type Metrics,
  messageOf,
  Pause,
  type Random,
} from '#base'
import type { QueryMeta } from '#codec'
import { federationError } from '../errors.ts'
import type { CopyingTerm } from './copying-term.ts'
import { LastingFailure } from './lasting-failure.ts'

export interface Difference<T> {
  readonly deletions: readonly T[]
  readonly upserts: readonly T[]
}

export interface Round {
  readonly signal: AbortSignal
  /** Marks the server's own calls, which those of its clients cannot crowd out. */
  readonly internal: true
  /** The term in which we copy: nothing is written in another one. */
  readonly since: number
  /** Makes sure again that the primary is the one that we copy, for a type that asks it for more before it writes. */
  readonly confirmPrimary: () => Promise<void>
  /** Is called for each record that cannot be read or written here. */
  readonly onUnreadable: (record: unknown, error: unknown) => void
}

export interface Copied {
  readonly ModifyIndex: number
}

/** What the primary has of one type, and as of when. */
export interface Listed<T> {
  readonly index: number
  readonly items: readonly T[]
  /** Whether the server that answered is in touch with its store. */
  readonly isCurrent: boolean
}

/** A server of the primary that has not heard from its store for longer may show old data. */
export const MAX_STALE_MS = 5_000
const NS_PER_MS = 1e6

/** Servers of Consul answer however old their data are, and only say how old. */
export function listed<T>(reply: QueryMeta, items: readonly T[] | null): Listed<T> {
  const isCurrent = reply.KnownLeader && reply.LastContact <= MAX_STALE_MS * NS_PER_MS
  return { index: reply.Index, items: items ?? [], isCurrent }
}

/** How one type of record is listed, compared and copied. */
export interface ReplicatedType<T extends Copied> {
  readonly name: string
  /** The primary's list; waits until its index is above `minIndex`. For 0, the primary's store has to confirm it. */
  list(minIndex: number, round: Round): Promise<Listed<T>>
  local(): readonly T[]
  /** Where other rounds write copies of this type, too: resolves when all is written that may be older than a list that came now. */
  untilWritten?(signal: AbortSignal): Promise<void>
  /** Returns the key of a record, also of one that could be read only in part. */
  keyOf(record: unknown): string
  /** @param lastIndex - the index of the last round that worked, 0 for a full comparison */
  compare(local: readonly T[], remote: readonly T[], lastIndex: number): Difference<T>
  apply(difference: Difference<T>, round: Round): Promise<void>
}

/** The text of a record's field; empty where it has none. */
export function textIn(record: unknown, field: string): string {
  const value: unknown = typeof record === 'object' && record !== null ? Reflect.get(record, field) : undefined
  return typeof value === 'string' ? value : ''
}

/** How far the copying of one type has come, and what went wrong. */
export interface ReplicationStatus {
  readonly running: boolean
  /** The primary's index up to which we hold everything. */
  readonly index: number
  readonly lastSuccessWallMs: number | undefined
  readonly lastErrorWallMs: number | undefined
  readonly lastError: string
  /** Since when every round fails; undefined while copying works. */
  readonly failingSinceWallMs: number | undefined
  /** Records of the primary that cannot be read or written here, each with the reason. */
  readonly unreadable: readonly string[]
}

/** Least time between two rounds: a busy primary is asked at most five times a second for each type. */
export const ROUND_INTERVAL_MS = 200
/** Copies fall behind until the next attempt, so a primary that recovers is asked within seconds. */
export const RETRY: BackoffLimits = { minMs: 250, maxMs: 5_000 }
/** Most unreadable records that are named; of the others only the number is. */
const MAX_NAMED = 8
/** Most callers that wait for one round; others are answered at once. */
const MAX_WAITING = 4_096

export interface ReplicatorDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
  /**
   * Makes sure that the primary is the one that we copy, before anything of ours is changed for it.
   *
   * @throws where it is another one, or does not say
   */
  readonly confirmPrimary: (signal: AbortSignal) => Promise<void>
  readonly term: Pick<CopyingTerm, 'begin' | 'end'>
  /** Is called after each round, with its error where it failed. */
  readonly onRound: (error?: unknown) => void
}

/** Copies one type of record, round after round. */
export class Replicator<T extends Copied> {
  readonly #type: ReplicatedType<T>
  readonly #dependencies: ReplicatorDependencies
  readonly #stop = new AbortController()
  #anew = new AbortController()
  readonly #pause: Pause
  /** Those who wait for the next round, to be told whether it worked. */
  #waiting: ((worked: boolean) => void)[] = []
  /** The primary has said who it is since it last failed to answer: after that, lists may be of an empty server. */
  #isConfirmed = false
  /** The current round only waits for a change in the primary, so it may be aborted. */
  #isIdle = false
  /** Maps the keys of records that could not be written here to the reason, until they are written or gone. */
  readonly #refused = new Map<string, string>()
  #status: ReplicationStatus = {
    running: false,
    index: 0,
    lastSuccessWallMs: undefined,
    lastErrorWallMs: undefined,
    lastError: '',
    failingSinceWallMs: undefined,
    unreadable: [],
  }

  constructor(type: ReplicatedType<T>, dependencies: ReplicatorDependencies) {
    this.#type = type
    this.#dependencies = dependencies
    this.#pause = new Pause(dependencies.clock)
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
    this.#tellWaiting(this.#waiting.splice(0), false)
  }

  /** Ends the wait after a failure: the primary has just become reachable. */
  wake(): void {
    this.#pause.end()
  }

  /** Compares everything again, as after a restore: the last round's writes may be gone. */
  again(): void {
    this.#anew.abort(new Error('everything is compared anew'))
    this.#pause.end()
  }

  /** Copies all that the primary has at this moment. @returns whether that worked; false at once while replication fails */
  copyNow(): Promise<boolean> {
    const { running, failingSinceWallMs } = this.#status
    if (!running || failingSinceWallMs !== undefined || this.#waiting.length >= MAX_WAITING)
      return Promise.resolve(false)
    const { promise, resolve } = Promise.withResolvers<boolean>()
    this.#waiting.push(resolve)
    // A round that writes is not aborted: many callers could keep all rounds from finishing.
    if (this.#isIdle) this.#anew.abort(new Error('somebody waits for what is new'))
    return promise
  }

  #tellWaiting(waiting: readonly ((worked: boolean) => void)[], worked: boolean): void {
    for (const tell of waiting) tell(worked)
  }

  async #run(): Promise<void> {
    const { clock, log, metrics, onRound } = this.#dependencies
    const { signal } = this.#stop
    let lastIndex = 0
    const backoff = new Backoff(RETRY, this.#dependencies)
    const failure = new LastingFailure(clock)
    while (!signal.aborted) {
      this.#anew = new AbortController()
      const anew = this.#anew.signal
      const waiting = this.#waiting.splice(0)
      if (waiting.length > 0) lastIndex = 0
      try {
        const { index, changed } = await this.#round(lastIndex, AbortSignal.any([signal, anew]))
        lastIndex = anew.aborted ? 0 : index
        backoff.reset()
        failure.succeeded()
        this.#status = { ...this.#status, index, lastSuccessWallMs: clock.wallMs(), failingSinceWallMs: undefined }
        this.#tellWaiting(waiting, true)
        metrics.gauge(`consul.leader.replication.${this.#type.name}.index`, index)
        metrics.gauge(`consul.leader.replication.${this.#type.name}.status`, 1)
        if (changed > 0) log.debug('replicated', { type: this.#type.name, changed, index })
        onRound()
        await this.#pause.wait(ROUND_INTERVAL_MS, signal)
        if (anew.aborted) lastIndex = 0
      } catch (error) {
        if (signal.aborted) return this.#tellWaiting(waiting, false)
        lastIndex = 0
        if (anew.aborted) {
          this.#waiting.unshift(...waiting)
          continue
        }
        this.#isConfirmed = false
        this.#failed(error)
        this.#tellWaiting([...waiting, ...this.#waiting.splice(0)], false)
        log[failure.failed()]('replication failed', { type: this.#type.name, error: messageOf(error) })
        onRound(error)
        await this.#pause.wait(backoff.nextMs(), signal)
      }
    }
  }

  #failed(error: unknown): void {
    const { clock, metrics } = this.#dependencies
    const nowMs = clock.wallMs()
    const failingSinceWallMs = this.#status.failingSinceWallMs ?? nowMs
    this.#status = { ...this.#status, lastErrorWallMs: nowMs, lastError: messageOf(error), failingSinceWallMs }
    metrics.gauge(`consul.leader.replication.${this.#type.name}.status`, 0)
  }

  async #round(lastIndex: number, signal: AbortSignal): Promise<{ index: number; changed: number }> {
    const type = this.#type
    const { confirmPrimary, term } = this.#dependencies
    const since = await term.begin()
    const unreadable = new Map<string, string>()
    const round = { signal, internal: true, since, confirmPrimary: () => confirmPrimary(signal) } as const
    // Before the list, too: the data of an empty server may be restored between its answers.
    if (!this.#isConfirmed) await round.confirmPrimary()
    this.#isConfirmed = true
    const { index, items, isCurrent } = await this.#list(lastIndex, {
      ...round,
      onUnreadable: (record, error) => unreadable.set(type.keyOf(record), messageOf(error)),
    })
    if (index <= lastIndex && !isCurrent) throw federationError('PRIMARY_SERVER_BEHIND', {})
    // The server is behind others, or the store was restored: the store itself has to say which.
    if (index < lastIndex) {
      this.#isConfirmed = false
      return this.#round(0, signal)
    }
    await type.untilWritten?.(signal)
    const { deletions, upserts } = type.compare(type.local(), items, lastIndex)
    // An unreadable record still exists in the primary; without a readable key it may be any of ours.
    const kept = unreadable.has('') ? [] : deletions.filter((record) => !unreadable.has(type.keyOf(record)))
    const changed = kept.length + upserts.length
    if (changed > 0) {
      await round.confirmPrimary()
      for (const record of upserts) this.#refused.delete(type.keyOf(record))
      const onUnreadable = (record: unknown, error: unknown) => {
        this.#refused.set(type.keyOf(record), messageOf(error))
      }
      try {
        await type.apply({ deletions: kept, upserts }, { ...round, onUnreadable })
      } catch (error) {
        if (federationError.is(error, 'REPLICATED_ELSEWHERE')) term.end(since)
        throw error
      }
    }
    const theirs = new Set(this.#refused.size === 0 ? [] : items.map(type.keyOf))
    for (const key of this.#refused.keys()) if (!theirs.has(key)) this.#refused.delete(key)
    this.#tell(new Map([...this.#refused, ...unreadable]))
    return { index, changed }
  }

  async #list(lastIndex: number, round: Round): Promise<Listed<T>> {
    this.#isIdle = lastIndex > 0
    try {
      return await this.#type.list(lastIndex, round)
    } finally {
      this.#isIdle = false
    }
  }

  #tell(unreadable: ReadonlyMap<string, string>): void {
    const all = [...unreadable].map(([key, reason]) => `"${key}": ${reason}`)
    const named = all.slice(0, MAX_NAMED)
    if (all.length > named.length) named.push(`and ${all.length - named.length} more`)
    const before = this.#status.unreadable
    this.#status = { ...this.#status, unreadable: named }
    const { log, metrics } = this.#dependencies
    metrics.gauge(`hanse.replication.unreadable`, all.length, { type: this.#type.name })
    const news = named.filter((each) => !before.includes(each))
    for (const record of news) {
      log.error('a record of the primary cannot be copied, the others are', { type: this.#type.name, record })
    }
  }
}
