/**
 * Memoization and watch primitives for proxy configs. Each value is cached until one of its inputs changes or the state
 * that it read is modified, so a change recomputes only the values that depend on it.
 *
 * Inputs are compared by identity: records from the state and memoized values keep their object identity while they are
 * unchanged.
 */
import { type BackoffLimits, type Clock, type Random, sleep } from '#base'
import { follow } from '#client'
import type { ReadTx, State } from '#state'

/** Backoff for retrying a failed query. */
const RETRY: BackoffLimits = { minMs: 500, maxMs: 10_000 }
/** Pause after an unchanged result, in case the server did not block. */
const UNCHANGED_PAUSE_MS = 1_000
/** How long the first build waits for an input that it can do without. */
const PATIENCE_MS = 5_000
/**
 * The same wait for an input from another datacenter. It is short because that datacenter may be unreachable, and
 * intention updates wait for the build.
 */
export const REMOTE_PATIENCE_MS = 400

type Inputs = readonly unknown[]

const areSame = (before: Inputs, now: Inputs) =>
  before.length === now.length && before.every((input, index) => Object.is(input, now[index]))

/** A watch or memo that can be stopped. */
export interface Endable {
  end(): void
}

/** Memoizes a value that is derived from other values. */
export class DerivedPart<T> implements Endable {
  #kept: { readonly inputs: Inputs; readonly value: T } | undefined

  /** @param make - called if the inputs differ from those of the cached value */
  get(inputs: Inputs, make: () => T): T {
    if (!this.#kept || !areSame(this.#kept.inputs, inputs)) this.#kept = { inputs, value: make() }
    return this.#kept.value
  }

  end(): void {
    this.#kept = undefined
  }
}

/** Memoizes a query on the local state, and invalidates it when the state changes. */
export class TablePart<T> implements Endable {
  readonly #state: State
  readonly #onChange: () => void
  #kept: { readonly inputs: Inputs; readonly value: T; readonly unwatch: () => void } | undefined

  /** @param onChange - called when state that the query read has changed */
  constructor(state: State, onChange: () => void) {
    this.#state = state
    this.#onChange = onChange
  }

  /** @param query - called if the inputs have changed or the cached value was invalidated */
  get(inputs: Inputs, query: (tx: ReadTx) => T): T {
    if (this.#kept && areSame(this.#kept.inputs, inputs)) return this.#kept.value
    this.end()
    const { value, watch } = this.#state.read(query)
    const unwatch = watch.onFire(() => {
      this.#kept = undefined
      this.#onChange()
    })
    this.#kept = { inputs, value, unwatch }
    return value
  }

  end(): void {
    this.#kept?.unwatch()
    this.#kept = undefined
  }
}

/**
 * A blocking query. If `minIndex` is above 0, it resolves with a newer result, or with the current result on timeout.
 */
export type Ask<T> = (minIndex: number, signal: AbortSignal) => Promise<{ readonly value: T; readonly index: number }>

/** Dependencies of a blocking watch. */
export interface FollowDependencies {
  readonly clock: Clock
  readonly random: Random
  /** Called for each new result, once the first result or failure has arrived. */
  readonly onChange: () => void
  /** Called when a query fails. The query is retried, and the last result stays in use. */
  readonly onFailure: (error: unknown) => void
}

/** A watch on a value that is fetched with a query, possibly from another datacenter. */
export interface FollowedPart<T> extends Endable {
  /**
   * Returns the latest result, after waiting for the first response or failure.
   *
   * @throws the query's error if there has never been a result
   */
  get(): Promise<T>
  /**
   * Returns the latest result, or undefined if none arrives within a short wait. The first result is then reported as a
   * change.
   */
  soon(patienceMs?: number): Promise<T | undefined>
}

/** Repeats a blocking query from construction until `end()`. */
export class FollowedQuestion<T> implements FollowedPart<T> {
  readonly #done = new AbortController()
  readonly #first = Promise.withResolvers<void>()
  readonly #clock: Clock
  #patience: Promise<void> | undefined
  /** Whether readers have stopped waiting, so that the next result must be reported as a change. */
  #isAnswered = false
  #answer: { readonly value: T } | undefined
  #error: unknown

  constructor(ask: Ask<T>, { onChange, onFailure, ...dependencies }: FollowDependencies) {
    const { signal } = this.#done
    this.#clock = dependencies.clock
    void follow(() => newAnswers(ask, dependencies.clock, signal), {
      ...dependencies,
      signal,
      retry: RETRY,
      onAnswer: (value) => {
        this.#answer = { value }
        if (this.#isAnswered) onChange()
        this.#answered()
      },
      onFailure: (error) => {
        this.#error = error
        this.#answered()
        onFailure(error)
      },
    })
  }

  async get(): Promise<T> {
    await this.#first.promise
    if (!this.#answer) throw this.#error
    return this.#answer.value
  }

  async soon(patienceMs = PATIENCE_MS): Promise<T | undefined> {
    if (!this.#isAnswered) {
      this.#patience ??= sleep(this.#clock, patienceMs)
      await Promise.race([this.#first.promise, this.#patience])
      this.#isAnswered = true
    }
    return this.#answer?.value
  }

  end(): void {
    this.#error = new Error('the proxy config is no longer being watched')
    this.#answered()
    this.#done.abort(this.#error)
  }

  /** Releases the readers that wait for the first result or failure. */
  #answered(): void {
    this.#isAnswered = true
    this.#first.resolve()
  }
}

async function* newAnswers<T>(ask: Ask<T>, clock: Clock, signal: AbortSignal): AsyncGenerator<T> {
  for (let known = 0; ; ) {
    const { value, index } = await ask(known, signal)
    if (index === known) await sleep(clock, UNCHANGED_PAUSE_MS, signal)
    else yield value
    known = index
  }
}

/** A set of watches of one type, keyed by name. */
export class NamedParts<P extends Endable> implements Endable {
  readonly #parts = new Map<string, P>()

  /** Returns the watch with this name, creating it if necessary. */
  of(name: string, make: () => P): P {
    const part = this.#parts.get(name) ?? make()
    this.#parts.set(name, part)
    return part
  }

  /** Stops and removes all other watches. */
  keepOnly(names: Iterable<string>): void {
    const kept = new Set(names)
    for (const [name, part] of this.#parts) {
      if (kept.has(name)) continue
      part.end()
      this.#parts.delete(name)
    }
  }

  end(): void {
    this.keepOnly([])
  }
}
