/**
 * Live answers: one shared answer per question, good until something that it read changes.
 *
 * All who ask the same question get the same object and the same rendered bytes; all who wait for its change wait on
 * one run of the query. An answer is forgotten when it changes, when others are used more (bounded by count and by
 * bytes), but never taken from those who hold or wait for it.
 */
import type { Clock, Metrics, Timer } from '#base'
import type { QueryMeta } from '#codec'
import type { Reading, Watch } from '#state'
import { endpointError } from './errors.ts'
import { type Rendered, Renderings, textBytes } from './renderings.ts'
import { HeldValidity, type Standing, type Validity, WatchedValidity } from './validity.ts'
import { askerAt, type ParkedWait, WaitPlaces } from './wait-places.ts'

/** How much memory answers may take, and how many requests may wait for a change. */
export interface LiveLimits {
  /** Answers kept for those who ask next. */
  readonly answers: number
  /** Memory for the cached answers: their keys, arguments, replies and renderings. */
  readonly answerBytes: number
  /** Requests that wait for a change, over all questions and clients. */
  readonly parkedWaiters: number
}

export const LIVE_LIMITS: LiveLimits = { answers: 8_192, answerBytes: 64 * 1024 * 1024, parkedWaiters: 50_000 }

/** Approximate size of an item in a reply's list. Some queries build a new object for each. */
const ITEM_BYTES = 256
/** A reply counts for at most this share of the cache, so that a very long list can still be cached. */
const MAX_REPLY_SHARE = 1 / 8

/** Waiters answered per turn of the event loop, so that waking thousands does not hold up everything else. */
const WAKE_CHUNK = 128

/** How long a request waits for a change, and who asks: waits of one asker share its places. */
export interface WaitOptions {
  readonly timeoutMs: number
  readonly asker: string
}

export interface ChangeOptions {
  /** For messages: the operation's name. */
  readonly operation: string
  readonly timeoutMs: number
  readonly remoteAddress?: string | undefined
  readonly signal?: AbortSignal | undefined
}

/** How a wait ends: by one call. It is no promise, because thousands of requests wait, and wake, at the same time. */
export interface WaitEnd<R> {
  /** Gets the answer that has changed or, when the time is over, the one that there is. */
  ended(answer: LiveAnswer<R>): void
  /** Gets TOO_MANY_WAITERS, or what the query throws. */
  failed(error: unknown): void
}

/** An answer that knows when it is out of date. */
export interface LiveAnswer<R> {
  /** The reply with its QueryMeta. It is shared and must not be changed. */
  readonly reply: R
  /** The highest index that changed what it read, at least 1. */
  readonly index: number
  readonly validity: Validity
  /** What `make` gives, made once per format as long as few formats are asked for, and kept with the answer. */
  bytes(format: string, make: (reply: R) => Rendered): Rendered
  /**
   * Waits until the index of the answer is above `minIndex`, which it must not be now.
   *
   * @param remoteAddress - of who asks, by which places for waits are shared fairly
   * @returns a function that gives the wait up: then `end` is not called
   */
  wait(minIndex: number, timeoutMs: number, remoteAddress: string, end: WaitEnd<R>): () => void
}

export interface Question<R extends QueryMeta> {
  /** The text that identifies the question. */
  readonly key: string
  /** For messages: the operation's name. */
  readonly operation: string
  /** Whether the answer is never shared, because it depends on more than its reading tells (distances). */
  readonly volatile: boolean
  /** The arguments that `run` keeps in memory, including those that are not in the key. */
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

/** Decides how long a caller may use a shared answer, and how it waits for the next one. */
export interface Hold<R> extends Standing {
  wait: LiveAnswer<R>['wait']
}

/**
 * A shared answer in the hands of one caller: for that one it is over also when the caller's token, or what this may do, has
 * changed. Whatever a caller makes of the answer and keeps is to be kept with this object's validity.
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

/** A request that waits. A class, because thousands are made at once. */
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

/** Those who wait on one question. */
interface Group {
  readonly question: Question<QueryMeta>
  readonly waiters: Set<Waiter>
  answer: Answer<QueryMeta>
  unwatch: () => void
}

/** Keeps the answers that are asked for most, and the requests that wait for them to change. */
export class LiveAnswers {
  readonly #clock: Clock
  readonly places: WaitPlaces
  readonly #metrics: Metrics
  readonly #limits: LiveLimits
  /** The answers that are kept, in the order of their last use, the oldest first. */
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

  /** Answers kept, for tests and metrics. */
  get size(): number {
    return this.#kept.size
  }

  /** The number of requests that wait now. */
  get parked(): number {
    return this.#parked
  }

  /** The current answer, from those kept or made now. @throws what the query throws */
  get<R extends QueryMeta>(question: Question<R>): LiveAnswer<R> {
    return this.#current(question)
  }

  /** The current answer, for what is made from it. @throws what the query throws */
  read<R extends QueryMeta>(question: Question<R>): Reading<R> {
    const { reply, index, watch } = this.#current(question)
    return { value: reply, index, watch }
  }

  /** Waits as LiveAnswer.wait() does. @throws what the query throws */
  wait<R extends QueryMeta>(
    question: Question<R>,
    minIndex: number,
    { timeoutMs, asker }: WaitOptions,
    end: WaitEnd<R>,
  ): () => void {
    const group = this.#groupOf(question, this.#current(question))
    // What the group answers is of this question.
    const waiter = new Waiter(this, group, minIndex, asker, end as WaitEnd<QueryMeta>)
    waiter.timer = this.#clock.after(timeoutMs, () => waiter.finish())
    group.waiters.add(waiter)
    this.#park(1)
    this.places.take(asker, waiter)
    return () => void this.leave(waiter)
  }

  /** Takes a request out of those that wait. @returns false where it had left */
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

  /** Counts by how many bytes the renderings of an answer have grown, if it is still kept. */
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
    // A reply that is only filtered further, or read by DNS, is never rendered.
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

  /** Runs the query again when its answer changes; all changes of one turn of the event loop at once. */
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
 * The answer once its index is above `minIndex`, or the current one when the time is over: for those who want a promise.
 *
 * @throws HanseError TOO_MANY_WAITERS, REQUEST_CANCELLED; what the query throws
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

/** A key begins with its operation's name, so what stands under it is an answer of that operation. */
function ofQuestion<R extends QueryMeta>(answer: Answer<QueryMeta>): Answer<R> {
  return answer as Answer<R>
}

/** Does `task` for every item, a chunk per turn of the event loop, the first chunk at once. */
function inChunks<T>(items: readonly T[], task: (item: T) => void, from = 0): void {
  const end = Math.min(items.length, from + WAKE_CHUNK)
  for (const item of items.slice(from, end)) task(item)
  if (end < items.length) setImmediate(() => inChunks(items, task, end))
}
