/**
 * The query cache: one shared result per query, invalidated when any state that it read changes.
 *
 * Identical queries share one result object and its rendered bytes, and a state change reruns the query only once for
 * all requests that are blocked on it. A result is dropped when it is invalidated or by LRU eviction (bounded by count,
 * bytes and idle time), but stays usable for requests that hold it or block on it.
 */
import { BoundedMap, type Clock, type Metrics, type Timer } from '#base'
import type { QueryMeta } from '#codec'
import type { StateReadResult, Watch } from '#state'
import { cacheError } from './errors.ts'
import { idleLimit } from './idle-limit.ts'
import { estimateStringBytes, type RenderedBytes, RenderedFormatCache } from './renderings.ts'
import {
  type CacheValidity,
  type PermissionsValidity,
  PerTokenResultValidity,
  QueryResultValidity,
} from './validity.ts'
import { type BlockedRequest, BlockingQueryLimiter, blockingQueryClientKey } from './waiter-slots.ts'

/** Limits on the size of the query cache and on the number of blocking queries. */
export interface QueryCacheLimits {
  /** Maximum number of cached results. */
  readonly answers: number
  /** Maximum memory for cached results: their keys, arguments, replies and renderings. */
  readonly maxBytes: number
  /** Maximum number of blocked requests, across all queries and clients. */
  readonly parkedWaiters: number
}

export const QUERY_CACHE_LIMITS: QueryCacheLimits = {
  answers: 8_192,
  maxBytes: 64 * 1024 * 1024,
  parkedWaiters: 50_000,
}

/** Approximate size of an item in a reply's list. Some queries build a new object for each item. */
const ITEM_BYTES = 256
/**
 * A reply is counted as at most this fraction of the cache's memory limit, so that a very long list can still be
 * cached.
 */
const MAX_REPLY_SHARE = 1 / 8

/** Waiters woken per event-loop tick, so that waking thousands does not starve other work. */
const WAKE_CHUNK = 128

/**
 * The timeout of a blocking query, and the client that sent it. Blocking query slots are shared fairly among clients.
 */
export interface BlockingWaitOptions {
  readonly timeoutMs: number
  readonly client: string
}

/** The options of waitForChange(). */
export interface WaitForChangeOptions {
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
export interface BlockingQueryCallbacks<R> {
  /** Receives the changed result, or the current result on timeout. */
  ended(result: CachedResult<R>): void
  /** Receives TOO_MANY_WAITERS or the query's error. */
  failed(error: unknown): void
}

/** A cached query result that tracks its own validity. */
export interface CachedResult<R> {
  /** The reply with its QueryMeta. It is shared and must not be changed. */
  readonly reply: R
  /** The highest index that modified the state read by the query, at least 1. */
  readonly index: number
  readonly validity: CacheValidity
  /** Renders the reply with `make`, memoized for the most recently used formats. */
  bytes(format: string, make: (reply: R) => RenderedBytes): RenderedBytes
  /**
   * Blocks until the result's index exceeds `minIndex`. Call it only if the current index is at most `minIndex`.
   *
   * @param remoteAddress - the client's address, used to share blocking query slots fairly
   * @returns a function that cancels the wait without calling `end`
   */
  wait(minIndex: number, timeoutMs: number, remoteAddress: string, end: BlockingQueryCallbacks<R>): () => void
}

/** A query as the cache sees it: its key, and the function that computes its result. */
export interface CacheableQuery<R extends QueryMeta> {
  /** The cache key. */
  readonly key: string
  /** The operation name, for error messages. */
  readonly operation: string
  /**
   * Whether the result is uncacheable because it depends on data that the query does not watch, such as network
   * coordinates.
   */
  readonly volatile: boolean
  /** The arguments that `run` retains in memory, including any that are not in the key. */
  readonly args?: object
  run(): StateReadResult<R>
}

class QueryResult<R extends QueryMeta> implements CachedResult<R> {
  readonly reply: R
  readonly index: number
  readonly watch: Watch
  readonly validity: QueryResultValidity
  readonly #query: CacheableQuery<R>
  readonly #cache: QueryCache
  readonly #renderings: RenderedFormatCache

  constructor(answers: QueryCache, query: CacheableQuery<R>) {
    const reading = query.run()
    this.index = Math.max(1, reading.index)
    this.reply = Object.freeze({ ...reading.value, Index: this.index, KnownLeader: true, LastContact: 0 })
    this.watch = reading.watch
    this.validity = new QueryResultValidity(reading.watch)
    this.#query = query
    this.#cache = answers
    this.#renderings = new RenderedFormatCache((byBytes) => answers.rendered(query.key, this, byBytes))
  }

  bytes(format: string, make: (reply: R) => RenderedBytes): RenderedBytes {
    return this.#renderings.get(format, () => make(this.reply))
  }

  wait(minIndex: number, timeoutMs: number, remoteAddress: string, end: BlockingQueryCallbacks<R>): () => void {
    return this.#cache.wait(this.#query, minIndex, { timeoutMs, client: blockingQueryClientKey(remoteAddress) }, end)
  }
}

/**
 * The token-specific part of a cached result: tracks whether the token's permissions are unchanged, and provides the
 * `wait` function for that token's blocking queries.
 */
export interface TokenCacheScope<R> extends PermissionsValidity {
  wait: CachedResult<R>['wait']
}

/**
 * A cached result as seen by one token: also invalidated when the token or its permissions change. Anything derived
 * from the result must be cached with this object's validity.
 */
export class TokenScopedResult<R> implements CachedResult<R> {
  readonly wait: CachedResult<R>['wait']
  readonly validity: CacheValidity
  readonly #result: CachedResult<R>

  constructor(result: CachedResult<R>, hold: TokenCacheScope<R>) {
    this.#result = result
    this.validity = new PerTokenResultValidity(result.validity, hold)
    this.wait = hold.wait
  }

  get reply(): R {
    return this.#result.reply
  }

  get index(): number {
    return this.#result.index
  }

  bytes(format: string, make: (reply: R) => RenderedBytes): RenderedBytes {
    return this.#result.bytes(format, make)
  }
}

interface CacheEntry {
  readonly result: QueryResult<QueryMeta>
  readonly unwatch: () => void
  bytes: number
}

/** A blocked request. It is a class because thousands are allocated at once. */
class Waiter implements BlockedRequest {
  readonly group: WaiterGroup
  readonly minIndex: number
  readonly client: string
  readonly end: BlockingQueryCallbacks<QueryMeta>
  readonly #cache: QueryCache
  timer: Timer | undefined

  constructor(
    answers: QueryCache,
    group: WaiterGroup,
    minIndex: number,
    client: string,
    end: BlockingQueryCallbacks<QueryMeta>,
  ) {
    this.#cache = answers
    this.group = group
    this.minIndex = minIndex
    this.client = client
    this.end = end
  }

  wake(result: CachedResult<QueryMeta>): void {
    if (this.#cache.leave(this)) this.end.ended(result)
  }

  finish(): void {
    try {
      this.wake(this.#cache.get(this.group.query))
    } catch (error) {
      this.fail(error)
    }
  }

  fail(error: unknown): void {
    if (this.#cache.leave(this)) this.end.failed(error)
  }
}

/** All requests blocked on the same query. */
interface WaiterGroup {
  readonly query: CacheableQuery<QueryMeta>
  readonly waiters: Set<Waiter>
  result: QueryResult<QueryMeta>
  unwatch: () => void
}

/** LRU cache of query results, with the requests that are blocked on them. */
export class QueryCache {
  readonly #clock: Clock
  readonly places: BlockingQueryLimiter
  readonly #metrics: Metrics
  readonly #limits: QueryCacheLimits
  /** Cached results in LRU order, least recently used first. */
  readonly #entries: BoundedMap<string, CacheEntry>
  readonly #groups = new Map<string, WaiterGroup>()
  #parked = 0

  constructor(options: { clock: Clock; metrics: Metrics; limits: QueryCacheLimits }) {
    this.#clock = options.clock
    this.#metrics = options.metrics
    this.#limits = options.limits
    this.#entries = new BoundedMap({
      maxEntries: options.limits.answers,
      maxWeight: options.limits.maxBytes,
      maxIdle: idleLimit(options.clock),
      weigh: ({ bytes }) => bytes,
      onRemoved: (entry) => {
        entry.unwatch()
        entry.result.validity.end()
      },
    })
    this.places = new BlockingQueryLimiter({ metrics: options.metrics, limit: options.limits.parkedWaiters })
  }

  /** The number of cached results, for tests and metrics. */
  get size(): number {
    return this.#entries.size
  }

  /** The number of currently blocked requests. */
  get parked(): number {
    return this.#parked
  }

  /** Returns the cached result, running the query on a miss. @throws the query's error */
  get<R extends QueryMeta>(query: CacheableQuery<R>): CachedResult<R> {
    return this.#current(query)
  }

  /** Returns the current result as a `StateReadResult`, for derived queries. @throws the query's error */
  read<R extends QueryMeta>(query: CacheableQuery<R>): StateReadResult<R> {
    const { reply, index, watch } = this.#current(query)
    return { value: reply, index, watch }
  }

  /** Blocks like CachedResult.wait(). @throws the query's error */
  wait<R extends QueryMeta>(
    query: CacheableQuery<R>,
    minIndex: number,
    { timeoutMs, client }: BlockingWaitOptions,
    end: BlockingQueryCallbacks<R>,
  ): () => void {
    const group = this.#groupOf(query, this.#current(query))
    // The cast is safe because the group only delivers results of this query.
    const waiter = new Waiter(this, group, minIndex, client, end as BlockingQueryCallbacks<QueryMeta>)
    waiter.timer = this.#clock.after(timeoutMs, () => waiter.finish())
    group.waiters.add(waiter)
    this.#park(1)
    this.places.take(client, waiter)
    return () => void this.leave(waiter)
  }

  /** Removes a waiter. @returns false if it was already removed */
  leave(waiter: Waiter): boolean {
    const { group } = waiter
    if (!group.waiters.delete(waiter)) return false
    this.#park(-1)
    this.places.leave(waiter.client, waiter)
    waiter.timer?.cancel()
    if (group.waiters.size === 0) {
      group.unwatch()
      if (this.#groups.get(group.query.key) === group) this.#groups.delete(group.query.key)
    }
    return true
  }

  /** Adds the size change of a result's serialized forms to the cache's memory total, if the result is still cached. */
  rendered(key: string, result: QueryResult<QueryMeta>, bytes: number): void {
    const entry = this.#entries.get(key)
    if (entry?.result !== result) return
    entry.bytes += bytes
    this.#entries.addWeight(bytes)
  }

  #current<R extends QueryMeta>(query: CacheableQuery<R>): QueryResult<R> {
    const { key } = query
    if (query.volatile) return new QueryResult(this, query)
    const entry = this.#entries.touch(key)
    if (entry !== undefined && !entry.result.watch.fired) return castResult(entry.result)
    const waitedFor = this.#groups.get(key)?.result
    if (waitedFor !== undefined && !waitedFor.validity.invalidated) return castResult(waitedFor)
    this.#entries.delete(key)
    const result = new QueryResult(this, query)
    this.#insert(query, result)
    return result
  }

  #insert({ key, args }: CacheableQuery<QueryMeta>, result: QueryResult<QueryMeta>): void {
    const unwatch = result.watch.onFire(() => {
      if (this.#entries.get(key)?.result === result) this.#entries.delete(key)
    })
    // Estimate the reply's size from its item count, because some replies are never serialized and so have no byte
    // length. This applies to replies that are only the input of a filtered query, and to replies read by DNS.
    const replyBytes = Math.min(itemsOf(result.reply) * ITEM_BYTES, this.#limits.maxBytes * MAX_REPLY_SHARE)
    const bytes = estimateStringBytes(key) + estimateStringBytes(JSON.stringify(args) ?? '') + replyBytes
    this.#entries.set(key, { result, unwatch, bytes })
  }

  #groupOf(query: CacheableQuery<QueryMeta>, result: QueryResult<QueryMeta>): WaiterGroup {
    const known = this.#groups.get(query.key)
    if (known !== undefined) return known
    const group: WaiterGroup = { query, waiters: new Set(), result, unwatch: () => {} }
    this.#groups.set(query.key, group)
    this.#watch(group)
    return group
  }

  /** Reruns the query when its result is invalidated, coalescing all changes of one event-loop tick. */
  #watch(group: WaiterGroup): void {
    group.unwatch = group.result.watch.onFire(() => setImmediate(() => this.#renew(group)))
  }

  #renew(group: WaiterGroup): void {
    if (group.waiters.size === 0) return
    group.unwatch()
    try {
      group.result = this.#current(group.query)
    } catch (error) {
      this.#groups.delete(group.query.key)
      inChunks([...group.waiters], (waiter) => waiter.fail(error))
      return
    }
    this.#watch(group)
    const { result } = group
    const ready = [...group.waiters].filter((waiter) => result.index > waiter.minIndex)
    inChunks(ready, (waiter) => waiter.wake(result))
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
export async function waitForChange<R>(
  result: CachedResult<R>,
  minIndex: number,
  { operation, timeoutMs, remoteAddress = '', signal }: WaitForChangeOptions,
): Promise<CachedResult<R>> {
  const cancelled = () => cacheError('REQUEST_CANCELLED', { operation }, signal?.reason)
  if (signal?.aborted) throw cancelled()
  if (result.index > minIndex) return result
  const { promise, resolve, reject } = Promise.withResolvers<CachedResult<R>>()
  const leave = result.wait(minIndex, timeoutMs, remoteAddress, { ended: resolve, failed: reject })
  const onAbort = () => {
    leave()
    reject(cancelled())
  }
  signal?.addEventListener('abort', onAbort, { once: true })
  return promise.finally(() => signal?.removeEventListener('abort', onAbort))
}

const itemsOf = (reply: object): number =>
  Object.values(reply).reduce((sum: number, field) => sum + (Array.isArray(field) ? field.length : 0), 0)

/**
 * Casts a cached result to its reply type. This is safe because a cache key starts with the operation name, which
 * determines the reply type.
 */
function castResult<R extends QueryMeta>(result: QueryResult<QueryMeta>): QueryResult<R> {
  return result as QueryResult<R>
}

/** Runs `task` for every item, one chunk per event-loop tick. The first chunk runs synchronously. */
function inChunks<T>(items: readonly T[], task: (item: T) => void, from = 0): void {
  const end = Math.min(items.length, from + WAKE_CHUNK)
  for (const item of items.slice(from, end)) task(item)
  if (end < items.length) setImmediate(() => inChunks(items, task, end))
}
