/**
 * Answers the reads of this datacenter: once a caller's rights are known, from shared answers, which wait for a change if
 * asked to. Whether a read is of this datacenter at all, `endpoints.ts` has decided before.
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

/** The rights that a call has. @throws HanseError ACL_NOT_FOUND */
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

  /** Places for those who wait for a change. */
  get places(): WaitPlaces {
    return this.#answers.places
  }

  /** Whether what is here may answer such a read, without asking the store. */
  fresh(args: Pick<ReadArgs, 'RequireConsistent' | 'AllowStale' | 'MaxStaleDuration'>): boolean {
    return freshEnough(this.#dependencies.ports.freshness, args)
  }

  /** What an answer of this moment says of its freshness. */
  contact(): Contact {
    return contactOf(this.#dependencies.ports.freshness)
  }

  /**
   * The answer to a read that what is here may answer, as long as its caller may have it.
   *
   * @returns undefined where the primary has to say who asks
   * @throws HanseError of the operation
   */
  now<A extends ReadArgs, R extends QueryMeta>(operation: ReadOperation<A, R>, args: A): LiveAnswer<R> | undefined {
    const rights = this.#dependencies.tokens.now(judgedBy(operation, args))
    return rights && this.#held(operation, args, rights)
  }

  /** As `now()`, once it is known who asks, and the tables are as fresh as asked for and, with `MinQueryIndex`, have changed. */
  async answer<A extends ReadArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    options: CallOptions,
  ): Promise<LiveAnswer<R>> {
    const { state, clock, ports, metrics, tokens } = this.#dependencies
    const known = rightsFor(tokens, operation, args, options)
    let rights = known instanceof Promise ? await known : known
    if (!this.fresh(args)) {
      // Who may not ask is refused before the store is asked.
      this.#question(operation, args, rights)
      await catchUp({ state, clock, freshness: ports.freshness }, args)
      // Only now the tables may show that the token is gone, or that what the arguments name exists, or belongs to another.
      rights = await rightsFor(tokens, operation, args, options)
    }
    const answer = this.#held(operation, args, rights)
    metrics.count('consul.rpc.query')
    if (args.MinQueryIndex === 0) return answer
    const { remoteAddress, signal } = options
    const wait = { timeoutMs: this.waitMs(args.MaxQueryTime), remoteAddress, signal, operation: operation.name }
    return changed(answer, args.MinQueryIndex, wait)
  }

  /** The question that a read asks, once its caller's right to ask is checked. */
  #question<A extends ReadArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    rights: Rights,
  ): Question<R> {
    operation.authorize?.(args, rights, this.#dependencies.facts)
    return this.#questions.of(operation, args, rights)
  }

  /** The shared answer, in the hands of one caller. */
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
    // What the caller may see can have become less during a wait: by its rights, or since what it named is another's.
    const again = (next: LiveAnswer<R>, remoteAddress: string): LiveAnswer<R> | Promise<LiveAnswer<R>> => {
      if (!stands()) return this.answer(operation, { ...args, MinQueryIndex: 0 }, { remoteAddress })
      if (operation.authorize === undefined) return next
      const allowed = this.#question(operation, args, rights)
      // The right was asked of what the tables hold now, so the answer has to be of now.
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
   * How long someone waits for a change, without jitter.
   *
   * @param maxQueryTimeNs - as asked for; 0 for the default
   */
  cappedWaitMs(maxQueryTimeNs: number): number {
    return cappedWaitMs(this.#dependencies.waits, maxQueryTimeNs)
  }

  /** As `cappedWaitMs()`, but stretched by chance, so that many waits do not end together. */
  waitMs(maxQueryTimeNs: number): number {
    return stretchedMs(this.cappedWaitMs(maxQueryTimeNs), this.#dependencies.random)
  }
}

/** Ends a wait with what `make` gives, at once or in time. */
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
