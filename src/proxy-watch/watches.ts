/**
 * Memoization and watch primitives for proxy configs. Each value is cached until a watched input changes or the state
 * that it read is modified, so a change recomputes only the values that depend on it.
 *
 * Inputs are compared by identity: records from the state and memoized values keep their object identity while they are
 * unchanged.
 */
import { hash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { type BackoffLimits, type Clock, type Random, sleep, type Timer } from '#base'
import { watchWithRetry } from '#client'
import type { ReadTx, State } from '#state'

/** Backoff for retrying a failed query. */
const RETRY: BackoffLimits = { minMs: 500, maxMs: 10_000 }
/** Pause after an unchanged result, to avoid a busy loop if the queried server did not block. */
const UNCHANGED_PAUSE_MS = 1_000
/** How long the first build waits for an optional input. */
const INITIAL_WAIT_MS = 5_000
/**
 * How long the first build waits for an input from another datacenter. The wait is short because that datacenter may be
 * unreachable, and intention updates wait for the build.
 */
export const REMOTE_INITIAL_FETCH_TIMEOUT_MS = 400

type Inputs = readonly unknown[]

const areSame = (before: Inputs, now: Inputs) =>
  before.length === now.length && before.every((input, index) => Object.is(input, now[index]))

/** Returns `before` if `now` has the same content, so that whatever is memoized by it stays valid. */
export const reuseIfEqual = <T>(before: T | undefined, now: T): T =>
  before !== undefined && isDeepStrictEqual(before, now) ? before : now

/** Returns a short key that is equal for values with equal content. */
export const contentKey = (value: unknown): string => hash('sha256', JSON.stringify(value, taggedScalar), 'base64')

/** JSON has no bigint. Strings are marked too, so that none can pass for one. */
function taggedScalar(_: string, value: unknown): unknown {
  if (typeof value === 'bigint') return `n${value}`
  return typeof value === 'string' ? `s${value}` : value
}

/** A watch or memo that can be stopped. */
export interface WatchHandle {
  end(): void
}

/** Memoizes a value that is derived from other values. */
export class Memo<T> implements WatchHandle {
  #cached: { readonly inputs: Inputs; readonly value: T } | undefined

  /** Returns the cached value, or calls `make` to recompute it if the inputs have changed. */
  get(inputs: Inputs, make: () => T): T {
    if (!this.#cached || !areSame(this.#cached.inputs, inputs)) this.#cached = { inputs, value: make() }
    return this.#cached.value
  }

  end(): void {
    this.#cached = undefined
  }
}

/** Reports a change at a given time, for values that expire. */
export class Alarm implements WatchHandle {
  readonly #clock: Clock
  readonly #onChange: () => void
  #timer: Timer | undefined

  constructor(clock: Clock, onChange: () => void) {
    this.#clock = clock
    this.#onChange = onChange
  }

  /** Replaces the time of the alarm. Undefined cancels the alarm. */
  set(atMs: number | undefined): void {
    this.end()
    if (atMs === undefined) return
    // A timer can fire a millisecond early, when the value has not expired yet.
    const ring = () => (this.#clock.nowMs() < atMs ? this.set(atMs) : this.#onChange())
    this.#timer = this.#clock.after(Math.max(0, atMs - this.#clock.nowMs()), ring)
  }

  end(): void {
    this.#timer?.cancel()
  }
}

/** Memoizes a query on the local state, and invalidates it when the state changes. */
export class StateWatch<T> implements WatchHandle {
  readonly #state: State
  readonly #onChange: () => void
  #cached: { readonly inputs: Inputs; readonly value: T; readonly unwatch: () => void } | undefined

  /** @param onChange - called when state that the query read has changed */
  constructor(state: State, onChange: () => void) {
    this.#state = state
    this.#onChange = onChange
  }

  /** Returns the cached result. Runs `query` again if the inputs have changed or the result was invalidated. */
  get(inputs: Inputs, query: (tx: ReadTx) => T): T {
    if (this.#cached && areSame(this.#cached.inputs, inputs)) return this.#cached.value
    this.end()
    const { value, watch } = this.#state.read(query)
    const unwatch = watch.onFire(() => {
      this.#cached = undefined
      this.#onChange()
    })
    this.#cached = { inputs, value, unwatch }
    return value
  }

  end(): void {
    this.#cached?.unwatch()
    this.#cached = undefined
  }
}

/** Repeats a query as soon as the state changes, and reports only results with other content. */
export class DistinctStateWatch<T> implements WatchHandle {
  readonly #watch: StateWatch<T>
  readonly #query: (tx: ReadTx) => T
  #last: T | undefined

  constructor(state: State, query: (tx: ReadTx) => T, onChange: () => void) {
    this.#query = (tx) => reuseIfEqual(this.#last, query(tx))
    this.#watch = new StateWatch(state, () => {
      const before = this.#last
      let isSame = false
      try {
        isSame = this.get() === before
      } finally {
        if (!isSame) onChange()
      }
    })
  }

  get(): T {
    this.#last = this.#watch.get([], this.#query)
    return this.#last
  }

  end(): void {
    this.#watch.end()
  }
}

/**
 * A blocking query. If `minIndex` is above 0, the query resolves with a result whose index exceeds `minIndex`, or with
 * the current result on timeout.
 */
export type BlockingQueryFn<T> = (
  minIndex: number,
  signal: AbortSignal,
) => Promise<{ readonly value: T; readonly index: number }>

/** Dependencies of a blocking watch. */
export interface BlockingWatchDependencies {
  readonly clock: Clock
  readonly random: Random
  /**
   * Called for each new result. Not called for the first result if a `get()` or `getWithTimeout()` call is still
   * waiting for that result.
   */
  readonly onChange: () => void
  /** Called when a query fails. The query is retried, and the last result stays in use. */
  readonly onFailure: (error: unknown) => void
}

/** A watch on a value that is fetched with a query, possibly from another datacenter. */
export interface QueryWatch<T> extends WatchHandle {
  /**
   * Returns the latest result, after waiting for the first response or failure.
   *
   * @throws the query's error if there has never been a result
   */
  get(): Promise<T>
  /**
   * Returns the latest result, or undefined if none arrives within a short wait. A first result that arrives after the
   * wait is reported as a change.
   */
  getWithTimeout(waitMs?: number): Promise<T | undefined>
}

/** Repeats a blocking query in a loop, from the time the watch is constructed until `end()` is called. */
export class BlockingWatch<T> implements QueryWatch<T> {
  readonly #done = new AbortController()
  readonly #first = Promise.withResolvers<void>()
  readonly #clock: Clock
  #initialWait: Promise<void> | undefined
  /**
   * Whether `get()` and `getWithTimeout()` have stopped waiting for the first result. If so, the next result must be
   * reported as a change.
   */
  #isSettled = false
  #result: { readonly value: T } | undefined
  #error: unknown

  constructor(query: BlockingQueryFn<T>, { onChange, onFailure, ...dependencies }: BlockingWatchDependencies) {
    const { signal } = this.#done
    this.#clock = dependencies.clock
    void watchWithRetry(() => changedResults(query, dependencies.clock, signal), {
      ...dependencies,
      signal,
      retry: RETRY,
      onValue: (value) => {
        this.#result = { value }
        if (this.#isSettled) onChange()
        this.#settle()
      },
      onFailure: (error) => {
        this.#error = error
        this.#settle()
        onFailure(error)
      },
    })
  }

  async get(): Promise<T> {
    await this.#first.promise
    if (!this.#result) throw this.#error
    return this.#result.value
  }

  async getWithTimeout(waitMs = INITIAL_WAIT_MS): Promise<T | undefined> {
    if (!this.#isSettled) {
      this.#initialWait ??= sleep(this.#clock, waitMs)
      await Promise.race([this.#first.promise, this.#initialWait])
      this.#isSettled = true
    }
    return this.#result?.value
  }

  end(): void {
    this.#error = new Error('the proxy config is no longer being watched')
    this.#settle()
    this.#done.abort(this.#error)
  }

  /** Wakes the `get()` and `getWithTimeout()` calls that are waiting for the first result or failure. */
  #settle(): void {
    this.#isSettled = true
    this.#first.resolve()
  }
}

async function* changedResults<T>(query: BlockingQueryFn<T>, clock: Clock, signal: AbortSignal): AsyncGenerator<T> {
  for (let known = 0; ;) {
    const { value, index } = await query(known, signal)
    if (index === known) await sleep(clock, UNCHANGED_PAUSE_MS, signal)
    else yield value
    known = index
  }
}

/** A set of watches of one type, keyed by name. */
export class WatchMap<P extends WatchHandle> implements WatchHandle {
  /** Created on first use: each sidecar has several of these sets, and most stay empty. */
  #watches: Map<string, P> | undefined

  /** Returns the watch with this name, creating it if necessary. */
  of(name: string, make: () => P): P {
    this.#watches ??= new Map()
    const part = this.#watches.get(name) ?? make()
    this.#watches.set(name, part)
    return part
  }

  /** Stops and removes all watches except the named ones. */
  keepOnly(names: Iterable<string>): void {
    if (!this.#watches) return
    const kept = new Set(names)
    for (const [name, part] of this.#watches) {
      if (kept.has(name)) continue
      part.end()
      this.#watches.delete(name)
    }
  }

  end(): void {
    this.keepOnly([])
  }
}
