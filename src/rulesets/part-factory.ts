/**
 * Makes the parts of one proxy's ruleset. Operations are asked with the proxy's own token, so that it is told of no instance
 * which it could not read by itself.
 */
import { type Logger, messageOf } from '#base'
import type { CompiledDiscoveryChain, QueryMeta } from '#codec'
import type { CallOperation, ReadArgs, ReadOperation, Rights } from '#endpoints'
import type { ReadTx } from '#state'
import { CommonParts, type PartUse } from './common-parts.ts'
import type { RulesetDependencies, RulesetServer } from './dependencies.ts'
import { type Ask, type Endable, type FollowedPart, FollowedQuestion, TablePart } from './parts.ts'

/** How long one question waits for a change. */
const WAIT_MS = 300_000
const NS_PER_MS = 1e6

/** What the rulesets of a server have in common. */
export interface RulesetCommons {
  readonly answers: CommonParts<FollowedPart<unknown>>
  readonly chains: CommonParts<CommonChain>
  readonly parts: CommonParts<Endable>
}

export const rulesetCommons = (): RulesetCommons => ({
  answers: new CommonParts(),
  chains: new CommonParts(),
  parts: new CommonParts(),
})

/** For whom the parts of a ruleset are made. */
export interface PartOwner {
  readonly token: string
  /** Names what the token allows. */
  readonly rightsKey: string
  readonly onChange: () => void
}

type Compile = (tx: ReadTx) => CompiledDiscoveryChain

/** A discovery chain that proxies share. Invalid entries of one upstream must not hold back a proxy's intentions. */
class CommonChain implements Endable {
  readonly #part: TablePart<CompiledDiscoveryChain>
  readonly #log: Logger
  #lastValid: CompiledDiscoveryChain | undefined

  constructor(part: TablePart<CompiledDiscoveryChain>, log: Logger) {
    this.#part = part
    this.#log = log
  }

  /**
   * The chain, or its last valid version.
   *
   * @param compile - called when there is no chain, or an entry has changed that it was compiled from
   * @param placeholder - called when that throws, and there is no valid version
   */
  get(compile: Compile, placeholder: Compile): CompiledDiscoveryChain {
    return this.#part.get([], (tx) => {
      try {
        this.#lastValid = compile(tx)
        return this.#lastValid
      } catch (error) {
        const chain = this.#lastValid ?? placeholder(tx)
        const facts = { service: chain.ServiceName, error: messageOf(error) }
        this.#log.warn('failed to compile a discovery chain: proxies keep its last valid version, if any', facts)
        return chain
      }
    })
  }

  end(): void {
    this.#part.end()
  }
}

/** The chain of an upstream. */
export type ChainPart = PartUse<CommonChain>

/** The answer to a read that others may have asked, too. */
class CommonAnswer<R> implements FollowedPart<R> {
  readonly #use: PartUse<FollowedPart<unknown>>

  constructor(use: PartUse<FollowedPart<unknown>>) {
    this.#use = use
  }

  get(): Promise<R> {
    // The operation is in the part's key, and decides what its answers are.
    return this.#use.part.get() as Promise<R>
  }

  soon(patienceMs?: number): Promise<R | undefined> {
    return this.#use.part.soon(patienceMs) as Promise<R | undefined>
  }

  end(): void {
    this.#use.end()
  }
}

/** Makes parts that all tell the same function of their changes. */
export class PartFactory {
  readonly here: RulesetServer
  readonly dependencies: RulesetDependencies
  readonly #commons: RulesetCommons
  readonly #owner: PartOwner

  constructor(here: RulesetServer, dependencies: RulesetDependencies, commons: RulesetCommons, owner: PartOwner) {
    this.here = here
    this.dependencies = dependencies
    this.#commons = commons
    this.#owner = owner
  }

  /** Makes a part that is read from this server's tables. */
  table<T>(): TablePart<T> {
    return new TablePart(this.dependencies.state, this.#owner.onChange)
  }

  /**
   * Makes a part that is an upstream's chain.
   *
   * @param key - says all that the chain is compiled from, besides config entries
   */
  chain(key: string): ChainPart {
    const { state, log } = this.dependencies
    const make = (onChange: () => void) => new CommonChain(new TablePart(state, onChange), log)
    return this.#commons.chains.use(key, this.#owner.onChange, make)
  }

  /** Makes parts of the same rights that tell another function of their changes. */
  telling(onChange: () => void): PartFactory {
    const { token, rightsKey } = this.#owner
    return new PartFactory(this.here, this.dependencies, this.#commons, { token, rightsKey, onChange })
  }

  /**
   * Makes a part that others with the same rights may have, too.
   *
   * @param key - names what the part is, and says all that it is made from
   */
  common<P extends Endable>(key: string, make: (onChange: () => void) => P): Pick<PartUse<P>, 'part' | 'end'> {
    const { token, rightsKey, onChange } = this.#owner
    const use = this.#commons.parts.use(JSON.stringify([token, rightsKey, key]), onChange, make)
    // What stands under a key was made by the function that belongs to it.
    return { part: use.part as P, end: () => use.end() }
  }

  /** Makes a part that is the answer to a read, wherever its arguments send it. */
  read<A extends ReadArgs, R extends QueryMeta>(operation: ReadOperation<A, R>, args: A): FollowedPart<R> {
    const { token, rightsKey, onChange } = this.#owner
    const key = JSON.stringify([token, rightsKey, operation.name, args])
    const make = (tellAll: () => void) => this.#question(operation.name, this.#asking(operation, args), tellAll)
    return new CommonAnswer(this.#commons.answers.use(key, onChange, make))
  }

  #asking<A extends ReadArgs, R extends QueryMeta>(operation: ReadOperation<A, R>, args: A): Ask<R> {
    const { token } = this.#owner
    const { endpoints } = this.dependencies
    return async (MinQueryIndex, signal) => {
      const asked = { ...args, MinQueryIndex, MaxQueryTime: WAIT_MS * NS_PER_MS }
      const value = await endpoints.call(operation, asked, { signal, token })
      return { value, index: value.Index }
    }
  }

  /** Why a datacenter does not know who the proxy is; undefined where it does. */
  localTokenNote(datacenter: string): string | undefined {
    return this.dependencies.endpoints.localTokenNote(this.#owner.token, datacenter)
  }

  /** Calls an operation that cannot be waited for. */
  call<A extends object, R>(operation: CallOperation<A, R>, args: A, signal: AbortSignal): Promise<R> {
    return this.dependencies.endpoints.call(operation, args, { signal, token: this.#owner.token })
  }

  /** What the proxy may do. A ruleset is made anew when it may do something else. */
  async rights(): Promise<Rights> {
    return this.dependencies.endpoints.rightsOf(this.#owner.token)
  }

  /** Makes a part that follows any question. @param what - names it in the log */
  follow<T>(what: string, ask: Ask<T>): FollowedPart<T> {
    return this.#question(what, ask, this.#owner.onChange)
  }

  #question<T>(what: string, ask: Ask<T>, onChange: () => void): FollowedPart<T> {
    const { clock, random, log } = this.dependencies
    const onFailure = (error: unknown) =>
      log.debug('a part of a ruleset is not known', { what, error: messageOf(error) })
    return new FollowedQuestion(ask, { clock, random, onChange, onFailure })
  }
}
