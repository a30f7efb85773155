/**
 * The parts that rulesets are made of. Each is kept until one of its inputs is another, or until something has changed that
 * it was read from, so that a change makes only those parts anew that depend on it.
 *
 * Inputs are compared by identity: all that is read from the tables, and all that a part holds, stays the same object for as
 * long as it is equal.
 */
import { type BackoffLimits, type Clock, type Random, sleep } from '#base'
import { follow } from '#client'
import type { ReadTx, State } from '#state'

/** A question that has failed is asked again after such a pause. */
const RETRY: BackoffLimits = { minMs: 500, maxMs: 10_000 }
/** The pause after an answer that is not new, in case the server does not wait for a change. */
const UNCHANGED_PAUSE_MS = 1_000
/** How long a ruleset waits for what it can do without at first. */
const PATIENCE_MS = 5_000
/** The same for what another datacenter has to answer. It may be silent, and intentions wait with the ruleset. */
export const REMOTE_PATIENCE_MS = 400

type Inputs = readonly unknown[]

const areSame = (before: Inputs, now: Inputs) =>
  before.length === now.length && before.every((input, index) => Object.is(input, now[index]))

/** A part that can be ended: from then on it watches nothing. */
export interface Endable {
  end(): void
}

/** A part that is made from other parts. */
export class DerivedPart<T> implements Endable {
  #kept: { readonly inputs: Inputs; readonly value: T } | undefined

  /** @param make - called when there is no value for these inputs yet */
  get(inputs: Inputs, make: () => T): T {
    if (!this.#kept || !areSame(this.#kept.inputs, inputs)) this.#kept = { inputs, value: make() }
    return this.#kept.value
  }

  end(): void {
    this.#kept = undefined
  }
}

/** A part that is read from the tables. */
export class TablePart<T> implements Endable {
  readonly #state: State
  readonly #onChange: () => void
  #kept: { readonly inputs: Inputs; readonly value: T; readonly unwatch: () => void } | undefined

  /** @param onChange - called when something has changed that the value was read from */
  constructor(state: State, onChange: () => void) {
    this.#state = state
    this.#onChange = onChange
  }

  /** @param query - called when there is no value for these inputs yet, or what it read has changed since */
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

/** Asks a question. With an index above 0 the answer is one that is newer than it, or that of the moment after a long wait. */
export type Ask<T> = (minIndex: number, signal: AbortSignal) => Promise<{ readonly value: T; readonly index: number }>

/** What a part needs that follows a question. */
export interface FollowDependencies {
  readonly clock: Clock
  readonly random: Random
  /** Called at each new answer after the first one, or after the first failure. */
  readonly onChange: () => void
  /** Told of a question that fails. It is asked again, and the last answer stays in use. */
  readonly onFailure: (error: unknown) => void
}

/** A part that somebody else knows, as the servers of another datacenter. */
export interface FollowedPart<T> extends Endable {
  /** The last answer, once the question has been answered or has failed. @throws why there is no answer at all */
  get(): Promise<T>
  /** The last answer; undefined where there is none after a moment. The first one is told as a change then. */
  soon(patienceMs?: number): Promise<T | undefined>
}

/** A question that is followed from the beginning to the end. */
export class FollowedQuestion<T> implements FollowedPart<T> {
  readonly #done = new AbortController()
  readonly #first = Promise.withResolvers<void>()
  readonly #clock: Clock
  #patience: Promise<void> | undefined
  /** Whether the next answer is a change for those who have asked. */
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
    this.#error = new Error('the ruleset is not wanted any more')
    this.#answered()
    this.#done.abort(this.#error)
  }

  /** Ends the wait for the first answer, or for its failure. */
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

/** Parts of one kind, by name. */
export class NamedParts<P extends Endable> implements Endable {
  readonly #parts = new Map<string, P>()

  /** The part of this name, made when there is none. */
  of(name: string, make: () => P): P {
    const part = this.#parts.get(name) ?? make()
    this.#parts.set(name, part)
    return part
  }

  /** Ends all others. */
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
