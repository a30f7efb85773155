/**
 * Serves local reads: resolves the token, fetches the result from the query cache, and blocks if requested.
 * `endpoints.ts` has already routed the read to this datacenter.
 */
import type { Clock, Metrics, Random } from '#base'
import type { QueryMeta } from '#codec'
import type { State } from '#state'
import { type Judged, judgedBy } from './addressing.ts'
import type { CallOptions } from './endpoints-options.ts'
import { type Contact, catchUp, contactOf, freshEnough } from './freshness.ts'
import {
  changed,
  HeldAnswer,
  LIVE_LIMITS,
  type LiveAnswer,
  LiveAnswers,
  type LiveLimits,
  type Question,
  type WaitEnd,
} from './live-answers.ts'
import type { ReadArgs, ReadContext, ReadOperation, RoutedArgs } from './operation.ts'
import type { Ports } from './ports.ts'
import { Questions } from './questions.ts'
import { ALL_RIGHTS, type Facts, type Rights } from './rights.ts'
import type { TokenResolver } from './token-resolver.ts'
import { askerAt, type WaitPlaces } from './wait-places.ts'
import { cappedWaitMs, stretchedMs, type Waits } from './waits.ts'

export interface ReadAnswersDependencies {
  readonly state: State
  readonly ports: Ports
  readonly clock: Clock
  readonly random: Random
  readonly metrics: Metrics
  readonly limits?: Partial<LiveLimits>
  readonly waits: Waits
  readonly tokens: TokenResolver
  readonly facts: Facts
  readonly context: ReadContext
}

/** Resolves the permissions of a request. @throws HanseError ACL_NOT_FOUND */
export function rightsFor<A extends RoutedArgs>(
  tokens: TokenResolver,
  operation: Judged<A>,
  args: A,
  { internal, remoteAddress }: CallOptions,
): Rights | Promise<Rights> {
  return internal ? ALL_RIGHTS : tokens.resolve(judgedBy(operation, args), remoteAddress)
}

export class ReadAnswers {
  readonly #dependencies: ReadAnswersDependencies
  readonly #answers: LiveAnswers
  readonly #questions: Questions

  constructor(dependencies: ReadAnswersDependencies) {
    const { state, context, limits } = dependencies
    this.#dependencies = dependencies
    this.#answers = new LiveAnswers({ ...dependencies, limits: { ...LIVE_LIMITS, ...limits } })
    this.#questions = new Questions({ state, context, answers: this.#answers })
  }

  /** The slots for blocking queries. */
  get places(): WaitPlaces {
    return this.#answers.places
  }

  /** Returns whether local state is fresh enough to serve this read without a round trip to the store. */
  fresh(args: Pick<ReadArgs, 'RequireConsistent' | 'AllowStale' | 'MaxStaleDuration'>): boolean {
    return freshEnough(this.#dependencies.ports.freshness, args)
  }

  /** Returns the current freshness metadata for a response. */
  contact(): Contact {
    return contactOf(this.#dependencies.ports.freshness)
  }

  /**
   * Returns the cached result of a read that local state can serve, valid for as long as the token may see it.
   *
   * @returns undefined if the primary must resolve the token
   * @throws HanseError from the operation
   */
  now<A extends ReadArgs, R extends QueryMeta>(operation: ReadOperation<A, R>, args: A): LiveAnswer<R> | undefined {
    const rights = this.#dependencies.tokens.now(judgedBy(operation, args))
    return rights && this.#held(operation, args, rights)
  }

  /**
   * Like `now()`, but waits for token resolution, for the requested consistency and, with `MinQueryIndex`, for a
   * change.
   */
  async answer<A extends ReadArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    options: CallOptions,
  ): Promise<LiveAnswer<R>> {
    const { state, clock, ports, metrics, tokens } = this.#dependencies
    const known = rightsFor(tokens, operation, args, options)
    let rights = known instanceof Promise ? await known : known
    if (!this.fresh(args)) {
      // Authorize first, so that a denied request causes no round trip to the store.
      this.#question(operation, args, rights)
      await catchUp({ state, clock, freshness: ports.freshness }, args)
      // Resolve again: the tables may now show that the token is deleted, or that the requested object exists or has a
      // different owner.
      rights = await rightsFor(tokens, operation, args, options)
    }
    const answer = this.#held(operation, args, rights)
    metrics.count('consul.rpc.query')
    if (args.MinQueryIndex === 0) return answer
    const { remoteAddress, signal } = options
    const wait = { timeoutMs: this.waitMs(args.MaxQueryTime), remoteAddress, signal, operation: operation.name }
    return changed(answer, args.MinQueryIndex, wait)
  }

  /** Authorizes a read and builds its query. */
  #question<A extends ReadArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    rights: Rights,
  ): Question<R> {
    operation.authorize?.(args, rights, this.#dependencies.facts)
    return this.#questions.of(operation, args, rights)
  }

  /** Returns the cached result, scoped to one token. */
  #held<A extends ReadArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    rights: Rights,
  ): LiveAnswer<R> {
    const question = this.#question(operation, args, rights)
    const answer = this.#answers.get(question)
    if (rights === ALL_RIGHTS) return answer
    const { tokens } = this.#dependencies
    const token = judgedBy(operation, args)
    const stands = () => tokens.holds(token, rights)
    // The token may have lost access while blocked, because its permissions or the object's owner changed.
    const again = (next: LiveAnswer<R>, remoteAddress: string): LiveAnswer<R> | Promise<LiveAnswer<R>> => {
      if (!stands()) return this.answer(operation, { ...args, MinQueryIndex: 0 }, { remoteAddress })
      if (operation.authorize === undefined) return next
      const allowed = this.#question(operation, args, rights)
      // The ACL check used the current state, so the result must be current too.
      return next.validity.outdated ? this.#answers.get(allowed) : next
    }
    return new HeldAnswer(answer, {
      stands,
      onChange: (callback) => tokens.onChange(token, callback),
      wait: (minIndex, timeoutMs, remoteAddress, end) => {
        const options = { timeoutMs, asker: askerAt(remoteAddress, rights.accessor) }
        return this.#answers.wait(question, minIndex, options, {
          ended: (next) => hand(() => again(next, remoteAddress), end),
          failed: (error) => end.failed(error),
        })
      },
    })
  }

  /**
   * Returns the timeout of a blocking query, without jitter.
   *
   * @param maxQueryTimeNs - the requested wait time; 0 for the default
   */
  cappedWaitMs(maxQueryTimeNs: number): number {
    return cappedWaitMs(this.#dependencies.waits, maxQueryTimeNs)
  }

  /** `cappedWaitMs()` plus jitter, so that blocking queries do not all time out at once. */
  waitMs(maxQueryTimeNs: number): number {
    return stretchedMs(this.cappedWaitMs(maxQueryTimeNs), this.#dependencies.random)
  }
}

/** Completes a blocking query with the result of `make`, which may be asynchronous. */
function hand<R>(make: () => LiveAnswer<R> | Promise<LiveAnswer<R>>, end: WaitEnd<R>): void {
  let made: LiveAnswer<R> | Promise<LiveAnswer<R>>
  try {
    made = make()
  } catch (error) {
    end.failed(error)
    return
  }
  if (made instanceof Promise) void made.then(end.ended.bind(end), end.failed.bind(end))
  else end.ended(made)
}
