/**
 * One entry of a client agent's cache (remote-read-cache.ts): the last result of a read from the servers, and the
 * blocking query that keeps it current.
 *
 * A failed blocking query is not repeated. The next request reads without an index and compares the bytes, because a
 * server that was restored or replaced may have new data at a lower index.
 */
import { type Clock, MINUTE_MS, sleep } from '#base'
import { cacheError } from './errors.ts'
import { type RenderedBytes, RenderedFormatCache } from './renderings.ts'
import type { CacheValidity } from './validity.ts'

/** A blocking query ends once its result has been unused for this long. The result stays cached for outages. */
export const REMOTE_WATCH_IDLE_MS = 5 * MINUTE_MS
/** Minimum time between two blocking queries of one entry. */
const MIN_WATCH_INTERVAL_MS = 20
/** Pause after a failed blocking query, so that a server at its limit does not get a second call for every request. */
const WATCH_COOL_DOWN_MS = 1_000
/** Approximate size of a decoded reply, relative to its encoded size. */
const DECODED_SIZE_FACTOR = 4
const ENTRY_BYTES = 1_024

export interface RemoteResponse<R> {
  /** The encoded reply. Equal bytes mean an equal reply. */
  readonly bytes: Buffer
  /** False if the server has lost contact with its store. */
  readonly isCurrent: boolean
  readonly decode: () => R
}

/** The permissions of the token that a result is filtered for. Equal versions mean equal permissions. */
export interface RemoteReadAccess {
  /** Returns the version, if it is known without a call. */
  current(): string | undefined
  /** Returns the version, or undefined if the token is invalid or cannot be resolved. */
  resolve(): Promise<string | undefined>
  /** Returns the version that applies while no server responds. */
  duringOutage(): string | undefined
}

/** A read as the cache sees it. */
export interface RemoteQuery<R> {
  /** The cache key, which includes the token. */
  readonly key: string
  /** The holder for fair eviction. */
  readonly tenant: string
  /** Returns a reply's index. Unset if the operation cannot block. */
  indexOf?(reply: R): number
  /** Whether a blocking query starts with the first request, instead of the second. */
  readonly watchesAtOnce: boolean
  readonly access: RemoteReadAccess
  /** Counts the writes through this agent that the result must include. */
  writes(): number
  /** Calls a server. @param minIndex - 0 for a call that does not block */
  fetch(minIndex: number, signal?: AbortSignal): Promise<RemoteResponse<R>>
}

/** The cache, as its entries see it. */
export interface RemoteReadOwner {
  readonly clock: Clock
  /** Whether an error leaves the last result usable. */
  isTransient(error: unknown): boolean
  /** Reports that an entry's size has changed, or that the entry is still in use. */
  touched(entry: RemoteRead<unknown>): void
  watchEnded(entry: RemoteRead<unknown>): void
  drop(entry: RemoteRead<unknown>): void
}

/** Holds no reference to the reply once it has ended: see validity.ts. */
class RemoteValidity implements CacheValidity {
  #use: (() => boolean) | undefined
  readonly #listeners = new Set<() => void>()

  constructor(use: () => boolean) {
    this.#use = use
  }

  /** The caches above ask on every hit, which is how an entry learns that it is in use. */
  get invalidated(): boolean {
    if (this.#use?.() === true) return false
    this.end()
    return true
  }

  get hasEnded(): boolean {
    return this.#use === undefined
  }

  onInvalidated(callback: () => void): () => void {
    this.#listeners.add(callback)
    return () => void this.#listeners.delete(callback)
  }

  end(): void {
    this.#use = undefined
    for (const callback of this.#listeners) callback()
    this.#listeners.clear()
  }
}

interface Value<R> {
  /** A result that is kept only for outages needs just its bytes, which are several times smaller than the reply. */
  decoded: WeakRef<{ readonly reply: R }>
  readonly decode: () => R
  readonly bytes: Buffer
  readonly isCurrent: boolean
  readonly renderings: RenderedFormatCache
  renderedBytes: number
}

export class RemoteRead<R> {
  readonly query: RemoteQuery<R>
  /** The refresh in flight. */
  pending: { readonly startedMs: number; readonly writes: number; readonly done: Promise<void> } | undefined
  readonly #owner: RemoteReadOwner
  #hasEnded = false
  #value: Value<R> | undefined
  /** Keeps the decoded reply in memory while a blocking query runs. */
  #decoded: { readonly reply: R } | undefined
  #validity: RemoteValidity | undefined
  #watch: AbortController | undefined
  #watchAfterMs = Number.NEGATIVE_INFINITY
  /** The permissions and the writes that the value reflects. */
  #accessVersion: string | undefined
  #writes = 0
  #confirmedMs = 0
  #isUsed = false

  constructor(query: RemoteQuery<R>, owner: RemoteReadOwner) {
    this.query = query
    this.#owner = owner
  }

  get hasValue(): boolean {
    return this.#value !== undefined
  }

  get size(): number {
    const { bytes, renderedBytes = 0 } = this.#value ?? {}
    return ENTRY_BYTES + 2 * this.query.key.length + DECODED_SIZE_FACTOR * (bytes?.length ?? 0) + renderedBytes
  }

  /** The time since the value was last known to be current. */
  get ageMs(): number {
    return this.#watch === undefined ? this.#owner.clock.nowMs() - this.#confirmedMs : 0
  }

  /** The last reply, whatever its age. Check `hasValue` first. */
  get reply(): R {
    if (this.#value === undefined) throw new TypeError('the entry has no value')
    let decoded = this.#decoded ?? this.#value.decoded.deref()
    if (decoded === undefined) {
      decoded = { reply: Object.freeze(this.#value.decode()) }
      this.#value.decoded = new WeakRef(decoded)
    }
    if (this.#watch !== undefined) this.#decoded = decoded
    return decoded.reply
  }

  /** Whether the token may see the value: now, or while no server responds. */
  isPermitted(when: 'current' | 'duringOutage'): boolean {
    return this.#accessVersion !== undefined && this.query.access[when]() === this.#accessVersion
  }

  /** Returns the result if a blocking query keeps it current, and the token may see it. */
  live(): RemoteResult<R> | undefined {
    const value = this.#value
    if (value === undefined || !this.#use()) return undefined
    if (this.#validity?.hasEnded !== false) this.#validity = new RemoteValidity(() => this.#use())
    const [{ reply }, { renderings }] = [this, value]
    const bytes: RemoteResult<R>['bytes'] = (format, make) => renderings.get(format, () => make(reply))
    return { reply, index: this.query.indexOf?.(reply) ?? 0, validity: this.#validity, bytes }
  }

  /** Resolves the token, and calls a server unless the value then turns out to be current. */
  refresh(): NonNullable<RemoteRead<R>['pending']> {
    if (this.pending !== undefined) return this.pending
    const writes = this.query.writes()
    const done = this.#refresh(writes)
      .catch((error: unknown) => {
        if (!this.hasValue || !this.#owner.isTransient(error)) this.#owner.drop(this)
        throw error
      })
      .finally(() => {
        this.pending = undefined
      })
    // Requests that are served from the last value do not wait for the outcome.
    done.catch(() => {})
    this.pending = { startedMs: this.#owner.clock.nowMs(), writes, done }
    return this.pending
  }

  /** Starts the blocking query, if the value is fresh from a server. @returns whether it has started */
  startWatch(): boolean {
    const isPossible = this.query.indexOf !== undefined && this.#value?.isCurrent && !this.#hasEnded
    if (!isPossible || this.#watch !== undefined || this.#owner.clock.nowMs() < this.#watchAfterMs) return false
    const watch = new AbortController()
    this.#watch = watch
    this.#follow(watch.signal).then(
      () => this.#watch === watch && this.stopWatch(),
      (error: unknown) => this.#watch === watch && this.#watchFailed(error),
    )
    return true
  }

  stopWatch(): void {
    const watch = this.#watch
    if (watch === undefined) return
    this.#watch = undefined
    this.#decoded = undefined
    this.#confirmedMs = this.#owner.clock.nowMs()
    this.#validity?.end()
    this.#owner.watchEnded(this)
    watch.abort()
  }

  /** Ends the blocking query for good. A refresh in flight continues, because requests wait for it. */
  end(): void {
    this.#hasEnded = true
    this.stopWatch()
  }

  #use(): boolean {
    this.#isUsed = true
    return this.#watch !== undefined && this.#writes === this.query.writes() && this.isPermitted('current')
  }

  async #refresh(writes: number): Promise<void> {
    const version = await this.query.access.resolve()
    const isUnchanged = version !== undefined && version === this.#accessVersion && this.#writes === writes
    if (this.#watch !== undefined && isUnchanged) return
    // With one call at a time, an older response cannot overtake a newer one.
    this.stopWatch()
    const response = await this.#fetch(0)
    this.#accessVersion = version
    this.#writes = writes
    this.#accept(response)
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { clock } = this.#owner
    let usedMs = clock.nowMs()
    while (this.#value?.isCurrent && clock.nowMs() - usedMs < REMOTE_WATCH_IDLE_MS) {
      const startedMs = clock.nowMs()
      const response = await this.#fetch(Math.max(1, this.query.indexOf?.(this.reply) ?? 0), signal)
      if (signal.aborted) return
      this.#accept(response)
      if (this.#isUsed) usedMs = clock.nowMs()
      this.#isUsed = false
      const pauseMs = startedMs + MIN_WATCH_INTERVAL_MS - clock.nowMs()
      if (pauseMs > 0) await sleep(clock, pauseMs, signal)
      if (signal.aborted) return
    }
  }

  /** Fails instead of returning an older result from a server that has lost its store. */
  async #fetch(minIndex: number, signal?: AbortSignal): Promise<RemoteResponse<R>> {
    const response = await this.query.fetch(minIndex, signal)
    const indexOf = (reply: R) => this.query.indexOf?.(reply) ?? 0
    if (response.isCurrent || !this.hasValue || indexOf(response.decode()) >= indexOf(this.reply)) return response
    throw cacheError('OLDER_RESULT', {})
  }

  #watchFailed(error: unknown): void {
    this.stopWatch()
    this.#watchAfterMs = this.#owner.clock.nowMs() + WATCH_COOL_DOWN_MS
    if (!this.#owner.isTransient(error)) this.#owner.drop(this)
  }

  #accept(response: RemoteResponse<R>): void {
    const before = this.#value
    if (!(before?.isCurrent && response.isCurrent && before.bytes.equals(response.bytes))) {
      const value: Value<R> = {
        decoded: new WeakRef({ reply: Object.freeze(response.decode()) }),
        decode: response.decode,
        bytes: response.bytes,
        isCurrent: response.isCurrent,
        renderedBytes: 0,
        renderings: new RenderedFormatCache((byBytes) => {
          value.renderedBytes += byBytes
          this.#owner.touched(this)
        }),
      }
      this.#value = value
      this.#decoded = undefined
      this.#validity?.end()
    }
    this.#confirmedMs = this.#owner.clock.nowMs()
    this.#owner.touched(this)
  }
}

/** A result that a blocking query keeps current. */
export interface RemoteResult<R> {
  /** The reply. It is shared and must not be changed. */
  readonly reply: R
  readonly index: number
  readonly validity: CacheValidity
  bytes(format: string, make: (reply: R) => RenderedBytes): RenderedBytes
}
