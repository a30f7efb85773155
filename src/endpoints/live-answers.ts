/**
 * The query cache: one shared result per query, invalidated when any state that it read changes.
 *
 * Identical queries share one result object and its rendered bytes, and all blocking queries on it share one
 * re-execution. A result is dropped when it is invalidated or by LRU eviction (bounded by count and by bytes), but
 * stays usable for requests that hold it or block on it.
 */
import type { Clock, Metrics, Timer } from '#base'
import type { QueryMeta } from '#codec'
import type { Reading, Watch } from '#state'
import { endpointError } from './errors.ts'
import { type Rendered, Renderings, textBytes } from './renderings.ts'
import { HeldValidity, type Standing, type Validity, WatchedValidity } from './validity.ts'
import { askerAt, type ParkedWait, WaitPlaces } from './wait-places.ts'

/** Limits on the size of the query cache and on the number of blocking queries. */
export interface LiveLimits {
  /** Maximum number of cached results. */
  readonly answers: number
  /** Maximum memory for cached results: their keys, arguments, replies and renderings. */
  readonly answerBytes: number
  /** Maximum number of blocked requests, across all queries and clients. */
  readonly parkedWaiters: number
}

export const LIVE_LIMITS: LiveLimits = { answers: 8_192, answerBytes: 64 * 1024 * 1024, parkedWaiters: 50_000 }

/** Approximate size of an item in a reply's list. Some queries build a new object for each. */
const ITEM_BYTES = 256
/** A reply counts for at most this share of the cache, so that a very long list can still be cached. */
const MAX_REPLY_SHARE = 1 / 8

/** Waiters woken per event-loop tick, so that waking thousands does not starve other work. */
const WAKE_CHUNK = 128

/** The timeout of a blocking query, and the client whose slots it counts against. */
export interface WaitOptions {
  readonly timeoutMs: number
  readonly asker: string
}

export interface ChangeOptions {
  /** The operation name, for error messages. */
  readonly operation: string
  readonly timeoutMs: number
  readonly remoteAddress?: string | undefined
  readonly signal?: AbortSignal | undefined
}

/**
 * Completion callbacks of a blocking query; exactly one is called. Callbacks are cheaper than promises when thousands
 * of requests block and wake together.
 */
export interface WaitEnd<R> {
  /** Receives the changed result, or the current result on timeout. */
  ended(answer: LiveAnswer<R>): void
  /** Receives TOO_MANY_WAITERS or the query's error. */
  failed(error: unknown): void
}

/** A cached query result that tracks its own validity. */
export interface LiveAnswer<R> {
  /** The reply with its QueryMeta. It is shared and must not be changed. */
  readonly reply: R
  /** The highest index that modified the state read by the query, at least 1. */
  readonly index: number
  readonly validity: Validity
  /** Renders the reply with `make`, memoized for the most recently used formats. */
  bytes(format: string, make: (reply: R) => Rendered): Rendered
  /**
   * Blocks until the result's index exceeds `minIndex`. The current index must not exceed it already.
   *
   * @param remoteAddress - the client's address, used to share blocking query slots fairly
   * @returns a function that cancels the wait without calling `end`
   */
  wait(minIndex: number, timeoutMs: number, remoteAddress: string, end: WaitEnd<R>): () => void
}

export interface Question<R extends QueryMeta> {
  /** The cache key. */
  readonly key: string
  /** The operation name, for error messages. */
  readonly operation: string
  /** Whether the result is uncacheable because it depends on data that its watch does not cover (distances). */
  readonly volatile: boolean
  /** The arguments that `run` retains in memory, including any that are not in the key. */
  readonly args?: object
  run(): Reading<R>
}

class Answer<R extends QueryMeta> implements LiveAnswer<R> {
  readonly reply: R
  readonly index: number
  readonly watch: Watch
  readonly validity: WatchedValidity
  readonly #question: Question<R>
  readonly #answers: LiveAnswers
  readonly #renderings: Renderings

  constructor(answers: LiveAnswers, question: Question<R>) {
    const reading = question.run()
    this.index = Math.max(1, reading.index)
    this.reply = Object.freeze({ ...reading.value, Index: this.index, KnownLeader: true, LastContact: 0 })
    this.watch = reading.watch
    this.validity = new WatchedValidity(reading.watch)
    this.#question = question
    this.#answers = answers
    this.#renderings = new Renderings((byBytes) => answers.rendered(question.key, this, byBytes))
  }

  bytes(format: string, make: (reply: R) => Rendered): Rendered {
    return this.#renderings.get(format, () => make(this.reply))
  }

  wait(minIndex: number, timeoutMs: number, remoteAddress: string, end: WaitEnd<R>): () => void {
    return this.#answers.wait(this.#question, minIndex, { timeoutMs, asker: askerAt(remoteAddress) }, end)
  }
}

/** Determines how long a token may use a cached result, and how it blocks for the next result. */
export interface Hold<R> extends Standing {
  wait: LiveAnswer<R>['wait']
}

/**
 * A cached result as seen by one token: also invalidated when the token or its permissions change. Anything derived
 * from the result must be cached with this object's validity.
 */
export class HeldAnswer<R> implements LiveAnswer<R> {
  readonly wait: LiveAnswer<R>['wait']
  readonly validity: Validity
  readonly #answer: LiveAnswer<R>

  constructor(answer: LiveAnswer<R>, hold: Hold<R>) {
    this.#answer = answer
    this.validity = new HeldValidity(answer.validity, hold)
    this.wait = hold.wait
  }

  get reply(): R {
    return this.#answer.reply
  }

  get index(): number {
    return this.#answer.index
  }

  bytes(format: string, make: (reply: R) => Rendered): Rendered {
    return this.#answer.bytes(format, make)
  }
}

interface KeptAnswer {
  readonly answer: Answer<QueryMeta>
  readonly unwatch: () => void
  bytes: number
}

/** A blocked request. It is a class because thousands are allocated at once. */
class Waiter implements ParkedWait {
  readonly group: Group
  readonly minIndex: number
  readonly asker: string
  readonly end: WaitEnd<QueryMeta>
  readonly #answers: LiveAnswers
  timer: Timer | undefined

  constructor(answers: LiveAnswers, group: Group, minIndex: number, asker: string, end: WaitEnd<QueryMeta>) {
    this.#answers = answers
    this.group = group
    this.minIndex = minIndex
    this.asker = asker
    this.end = end
  }

  wake(answer: LiveAnswer<QueryMeta>): void {
    if (this.#answers.leave(this)) this.end.ended(answer)
  }

  finish(): void {
    try {
      this.wake(this.#answers.get(this.group.question))
    } catch (error) {
      this.fail(error)
    }
  }

  fail(error: unknown): void {
    if (this.#answers.leave(this)) this.end.failed(error)
  }
}

/** All requests blocked on the same query. */
interface Group {
  readonly question: Question<QueryMeta>
  readonly waiters: Set<Waiter>
  answer: Answer<QueryMeta>
  unwatch: () => void
}

/** LRU cache of query results, with the requests that are blocked on them. */
export class LiveAnswers {
  readonly #clock: Clock
  readonly places: WaitPlaces
  readonly #metrics: Metrics
  readonly #limits: LiveLimits
  /** Cached results in LRU order, least recently used first. */
  readonly #kept = new Map<string, KeptAnswer>()
  readonly #groups = new Map<string, Group>()
  #keptBytes = 0
  #parked = 0

  constructor(options: { clock: Clock; metrics: Metrics; limits: LiveLimits }) {
    this.#clock = options.clock
    this.#metrics = options.metrics
    this.#limits = options.limits
    this.places = new WaitPlaces({ metrics: options.metrics, limit: options.limits.parkedWaiters })
  }

  /** The number of cached results, for tests and metrics. */
  get size(): number {
    return this.#kept.size
  }

  /** The number of currently blocked requests. */
  get parked(): number {
    return this.#parked
  }

  /** Returns the cached result, running the query on a miss. @throws the query's error */
  get<R extends QueryMeta>(question: Question<R>): LiveAnswer<R> {
    return this.#current(question)
  }

  /** Returns the current result as a `Reading`, for derived queries. @throws the query's error */
  read<R extends QueryMeta>(question: Question<R>): Reading<R> {
    const { reply, index, watch } = this.#current(question)
    return { value: reply, index, watch }
  }

  /** Blocks like LiveAnswer.wait(). @throws the query's error */
  wait<R extends QueryMeta>(
    question: Question<R>,
    minIndex: number,
    { timeoutMs, asker }: WaitOptions,
    end: WaitEnd<R>,
  ): () => void {
    const group = this.#groupOf(question, this.#current(question))
    // The cast is safe because the group only delivers results of this query.
    const waiter = new Waiter(this, group, minIndex, asker, end as WaitEnd<QueryMeta>)
    waiter.timer = this.#clock.after(timeoutMs, () => waiter.finish())
    group.waiters.add(waiter)
    this.#park(1)
    this.places.take(asker, waiter)
    return () => void this.leave(waiter)
  }

  /** Removes a waiter. @returns false if it was already removed */
  leave(waiter: Waiter): boolean {
    const { group } = waiter
    if (!group.waiters.delete(waiter)) return false
    this.#park(-1)
    this.places.leave(waiter.asker, waiter)
    waiter.timer?.cancel()
    if (group.waiters.size === 0) {
      group.unwatch()
      if (this.#groups.get(group.question.key) === group) this.#groups.delete(group.question.key)
    }
    return true
  }

  /** Accounts for the growth of a result's renderings, if the result is still cached. */
  rendered(key: string, answer: Answer<QueryMeta>, bytes: number): void {
    const kept = this.#kept.get(key)
    if (kept?.answer !== answer) return
    kept.bytes += bytes
    this.#keptBytes += bytes
    this.#evict()
  }

  #current<R extends QueryMeta>(question: Question<R>): Answer<R> {
    const { key } = question
    if (question.volatile) return new Answer(this, question)
    const kept = this.#kept.get(key)
    if (kept !== undefined && !kept.answer.watch.fired) {
      this.#kept.delete(key)
      this.#kept.set(key, kept)
      return ofQuestion(kept.answer)
    }
    const waitedFor = this.#groups.get(key)?.answer
    if (waitedFor !== undefined && !waitedFor.validity.outdated) return ofQuestion(waitedFor)
    this.#drop(key)
    const answer = new Answer(this, question)
    this.#keep(question, answer)
    return answer
  }

  #keep({ key, args }: Question<QueryMeta>, answer: Answer<QueryMeta>): void {
    const unwatch = answer.watch.onFire(() => {
      if (this.#kept.get(key)?.answer === answer) this.#drop(key)
    })
    // Estimate the reply's size, because a reply that is only filtered further or read by DNS is never rendered.
    const replyBytes = Math.min(itemsOf(answer.reply) * ITEM_BYTES, this.#limits.answerBytes * MAX_REPLY_SHARE)
    const bytes = textBytes(key) + textBytes(JSON.stringify(args) ?? '') + replyBytes
    this.#kept.set(key, { answer, unwatch, bytes })
    this.#keptBytes += bytes
    this.#evict()
  }

  #drop(key: string): void {
    const kept = this.#kept.get(key)
    if (kept === undefined) return
    this.#kept.delete(key)
    this.#keptBytes -= kept.bytes
    kept.unwatch()
    kept.answer.validity.end()
  }

  #evict(): void {
    while (this.#kept.size > this.#limits.answers || this.#keptBytes > this.#limits.answerBytes) {
      const oldest = this.#kept.keys().next().value
      if (oldest === undefined) return
      this.#drop(oldest)
    }
  }

  #groupOf(question: Question<QueryMeta>, answer: Answer<QueryMeta>): Group {
    const known = this.#groups.get(question.key)
    if (known !== undefined) return known
    const group: Group = { question, waiters: new Set(), answer, unwatch: () => {} }
    this.#groups.set(question.key, group)
    this.#watch(group)
    return group
  }

  /** Reruns the query when its result is invalidated, coalescing all changes of one event-loop tick. */
  #watch(group: Group): void {
    group.unwatch = group.answer.watch.onFire(() => setImmediate(() => this.#renew(group)))
  }

  #renew(group: Group): void {
    if (group.waiters.size === 0) return
    group.unwatch()
    try {
      group.answer = this.#current(group.question)
    } catch (error) {
      this.#groups.delete(group.question.key)
      inChunks([...group.waiters], (waiter) => waiter.fail(error))
      return
    }
    this.#watch(group)
    const { answer } = group
    const ready = [...group.waiters].filter((waiter) => answer.index > waiter.minIndex)
    inChunks(ready, (waiter) => waiter.wake(answer))
  }

  #park(by: 1 | -1): void {
    this.#parked += by
    this.#metrics.gauge('consul.rpc.queries_blocking', this.#parked)
  }
}

/**
 * Promise form of a blocking query: resolves once the index exceeds `minIndex`, or with the current result on timeout.
 *
 * @throws HanseError TOO_MANY_WAITERS, REQUEST_CANCELLED; the query's error
 */
export async function changed<R>(
  answer: LiveAnswer<R>,
  minIndex: number,
  { operation, timeoutMs, remoteAddress = '', signal }: ChangeOptions,
): Promise<LiveAnswer<R>> {
  const cancelled = () => endpointError('REQUEST_CANCELLED', { operation }, signal?.reason)
  if (signal?.aborted) throw cancelled()
  if (answer.index > minIndex) return answer
  const { promise, resolve, reject } = Promise.withResolvers<LiveAnswer<R>>()
  const leave = answer.wait(minIndex, timeoutMs, remoteAddress, { ended: resolve, failed: reject })
  const onAbort = () => {
    leave()
    reject(cancelled())
  }
  signal?.addEventListener('abort', onAbort, { once: true })
  return promise.finally(() => signal?.removeEventListener('abort', onAbort))
}

const itemsOf = (reply: object): number =>
  Object.values(reply).reduce((sum: number, field) => sum + (Array.isArray(field) ? field.length : 0), 0)

/** The cast is safe because a key starts with the operation name, which determines the reply type. */
function ofQuestion<R extends QueryMeta>(answer: Answer<QueryMeta>): Answer<R> {
  return answer as Answer<R>
}

/** Runs `task` for every item, one chunk per event-loop tick. The first chunk runs synchronously. */
function inChunks<T>(items: readonly T[], task: (item: T) => void, from = 0): void {
  const end = Math.min(items.length, from + WAKE_CHUNK)
  for (const item of items.slice(from, end)) task(item)
  if (end < items.length) setImmediate(() => inChunks(items, task, end))
}
