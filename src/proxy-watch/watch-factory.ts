/**
 * Creates the watches for one proxy's config, or for a value that proxies share. A config must never contain an
 * instance that the proxy could not read itself, so a watch is shared in one of three scopes:
 * - the server, if its value needs no authorization, or if each user checks its own permissions
 * - a view: all tokens that may read the same services and nodes. Such a watch has no token
 * - one token, for RPC operations
 */
import { isDeepStrictEqual } from 'node:util'
import { type Clock, countRecomputation, errorMessageOf, type Logger, NS_PER_MS } from '#base'
import type { CompiledDiscoveryChain, QueryMeta } from '#codec'
import {
  type AclPermissions,
  type CallOperation,
  describeLocalToken,
  type ReadOperation,
  type ReadOperationArgs,
} from '#endpoints'
import type { ReadTx } from '#state'
import type { ProxyWatchDependencies, ProxyWatchServer } from './dependencies.ts'
import { KnownCallersWatch } from './known-callers.ts'
import { newSubsetWaitMs } from './new-subsets.ts'
import { type OnChange, SharedWatches, type WatchRef } from './shared-watches.ts'
import {
  Alarm,
  type BlockingQueryFn,
  BlockingWatch,
  type QueryWatch,
  reuseIfEqual,
  StateWatch,
  type WatchHandle,
} from './watches.ts'

/** Wait time of each blocking query. */
const WAIT_MS = 300_000
/**
 * A query starts when a token's permissions change here, which another datacenter learns later. That does not end a
 * blocking query, so the first ones there are short.
 */
const REMOTE_WAIT = { firstMs: 1_000, factor: 4 }

/** The watches that all proxy configs on a server share. */
export interface SharedWatchPools {
  readonly queries: SharedWatches<QueryWatch<unknown>>
  readonly chains: SharedWatches<SharedChain>
  readonly parts: SharedWatches<WatchHandle>
  readonly callers: SharedWatches<KnownCallersWatch>
  /** The chains whose new version waits for another datacenter's gateways. */
  readonly heldChains: Set<WatchHandle>
}

export const createWatchPools = (): SharedWatchPools => ({
  queries: new SharedWatches(),
  chains: new SharedWatches(),
  parts: new SharedWatches(),
  callers: new SharedWatches(),
  heldChains: new Set(),
})

/** The ACL token that a proxy's watches use, and the callback that the watches call after a change. */
export interface WatchOwner {
  readonly token: string
  /** Identifies the token's permissions. */
  readonly rightsKey: string
  readonly allows: AclPermissions['allows']
  readonly onChange: OnChange
}

/** What the tokens that share watches have in common. */
interface View {
  readonly key: string
  readonly readsEverything: boolean
  /** Other datacenters treat a local token as anonymous. What they grant to a global token is not known here. */
  readonly tokens: 'anonymous' | 'local' | 'global'
}

function viewOf({ token, rightsKey, allows }: WatchOwner, { endpoints }: ProxyWatchDependencies): View {
  const readsEverything = allows.serviceReadAll() && allows.nodeReadAll()
  const scope = endpoints.isLocalToken(token) ? 'local' : 'global'
  const tokens = token === '' ? 'anonymous' : scope
  return { key: JSON.stringify([tokens, readsEverything || rightsKey]), readsEverything, tokens }
}

/** The index alone does not tell, because other permissions change a result without changing its index. */
const isSameResult = (before: QueryMeta, now: QueryMeta): boolean =>
  before.Index === now.Index && isDeepStrictEqual(before, { ...now, LastContact: before.LastContact })

type Compile = (tx: ReadTx) => CompiledDiscoveryChain

/**
 * A discovery chain that proxies share. A compilation failure is not thrown, because invalid config entries for one
 * upstream must not delay updates to a proxy's intentions.
 */
class SharedChain implements WatchHandle {
  readonly #part: StateWatch<CompiledDiscoveryChain>
  readonly #alarm: Alarm
  readonly #datacenter: string
  readonly #clock: Clock
  readonly #log: Logger
  readonly #metrics: ProxyWatchDependencies['metrics']
  readonly #held: Set<WatchHandle>
  #lastValid: CompiledDiscoveryChain | undefined
  /** When the chain began to wait for another datacenter's gateways; undefined if it is not waiting. */
  #waitingSinceMs: number | undefined

  constructor(
    datacenter: string,
    { state, clock, log, metrics }: ProxyWatchDependencies,
    held: Set<WatchHandle>,
    onChange: () => void,
  ) {
    this.#held = held
    this.#part = new StateWatch(state, onChange)
    this.#alarm = new Alarm(clock, () => {
      this.#part.end()
      onChange()
    })
    this.#datacenter = datacenter
    this.#clock = clock
    this.#log = log
    this.#metrics = metrics
  }

  /**
   * Returns the discovery chain, or the chain's last valid version if compilation fails.
   *
   * @param compile - called if no chain is cached, or if a config entry that the chain depends on has changed
   * @param placeholder - called if `compile` throws and there is no earlier valid version
   */
  get(compile: Compile, placeholder: Compile): CompiledDiscoveryChain {
    return this.#part.get([], (tx) => {
      countRecomputation(this.#metrics, 'chain')
      this.#held.delete(this)
      try {
        this.#lastValid = reuseIfEqual(this.#lastValid, this.#onceRoutable(tx, compile(tx)))
        return this.#lastValid
      } catch (error) {
        const chain = this.#lastValid ?? placeholder(tx)
        const facts = { service: chain.ServiceName, error: errorMessageOf(error) }
        this.#log.warn(
          'failed to compile a discovery chain: proxies keep the last valid version of the chain, if any',
          facts,
        )
        return chain
      }
    })
  }

  end(): void {
    this.#part.end()
    this.#alarm.end()
    this.#held.delete(this)
  }

  /** Returns `next`, or the previous chain while remote gateways may not know a subset that `next` adds. */
  #onceRoutable(tx: ReadTx, next: CompiledDiscoveryChain): CompiledDiscoveryChain {
    const previous = this.#lastValid
    if (!previous) return next
    const nowMs = this.#clock.nowMs()
    const sinceMs = this.#waitingSinceMs ?? nowMs
    const untilMs = sinceMs + newSubsetWaitMs(tx, this.#datacenter, previous, next)
    const waits = nowMs < untilMs
    this.#waitingSinceMs = waits ? sinceMs : undefined
    this.#alarm.set(waits ? untilMs : undefined)
    if (waits) this.#held.add(this)
    return waits ? previous : next
  }
}

/** A reference to an upstream's shared chain. */
export type DiscoveryChainRef = WatchRef<SharedChain>

/** A reference to a blocking query that may be shared with other proxies. */
class SharedQueryRef<R> implements QueryWatch<R> {
  readonly #use: WatchRef<QueryWatch<unknown>>

  constructor(use: WatchRef<QueryWatch<unknown>>) {
    this.#use = use
  }

  get(): Promise<R> {
    // The cast is safe: the key includes the operation, which determines the result type.
    return this.#use.part.get() as Promise<R>
  }

  getWithTimeout(waitMs?: number): Promise<R | undefined> {
    return this.#use.part.getWithTimeout(waitMs) as Promise<R | undefined>
  }

  end(): void {
    this.#use.end()
  }
}

/** Creates watches that all notify the same change callback. */
export class WatchFactory {
  readonly here: ProxyWatchServer
  readonly dependencies: ProxyWatchDependencies
  readonly #pools: SharedWatchPools
  readonly #owner: WatchOwner
  readonly #view: View

  constructor(
    here: ProxyWatchServer,
    dependencies: ProxyWatchDependencies,
    pools: SharedWatchPools,
    owner: WatchOwner,
    view = viewOf(owner, dependencies),
  ) {
    this.here = here
    this.dependencies = dependencies
    this.#pools = pools
    this.#owner = owner
    this.#view = view
  }

  /** Rebuilds the proxy config. */
  notify(isUrgent = false): void {
    this.#owner.onChange(isUrgent)
  }

  /** Creates an alarm that rebuilds the proxy config. */
  alarm(): Alarm {
    return new Alarm(this.dependencies.clock, this.#owner.onChange)
  }

  /** Creates a watch on this server's state. */
  stateWatch<T>(): StateWatch<T> {
    return new StateWatch(this.dependencies.state, this.#owner.onChange)
  }

  /**
   * Returns a shared watch on an upstream's discovery chain.
   *
   * @param key - must identify all inputs of the chain other than config entries
   */
  chain(key: string): DiscoveryChainRef {
    const make = (onChange: () => void) =>
      new SharedChain(this.here.datacenter, this.dependencies, this.#pools.heldChains, onChange)
    return this.#pools.chains.use(key, this.#owner.onChange, make)
  }

  /** Returns the shared watch on the mesh's callers. */
  knownCallers(listsNames: boolean): WatchRef<KnownCallersWatch> {
    const { dependencies, here } = this
    const make = (onChange: () => void) => new KnownCallersWatch(dependencies, here.datacenter, listsNames, onChange)
    return this.#pools.callers.use(String(listsNames), this.#owner.onChange, make)
  }

  /** Returns a factory with the same token and a different change callback. */
  withOnChange(onChange: OnChange): WatchFactory {
    return new WatchFactory(this.here, this.dependencies, this.#pools, { ...this.#owner, onChange }, this.#view)
  }

  /** Returns a factory for inputs whose changes may deny a caller. */
  urgent(): WatchFactory {
    return this.withOnChange(() => this.#owner.onChange(true))
  }

  /** What the proxy may read. */
  get allows(): Pick<AclPermissions['allows'], 'serviceRead' | 'serviceReadAll' | 'nodeRead' | 'nodeReadAll'> {
    return this.#owner.allows
  }

  /** Whether the proxy may read all services and nodes. */
  get readsEverything(): boolean {
    return this.#view.readsEverything
  }

  /** Whether another datacenter responds to `read()` as it would to the proxy's own token. */
  get canQueryRemotely(): boolean {
    return this.#owner.token !== '' || this.#view.tokens !== 'global'
  }

  /**
   * Returns a watch that is shared between all proxies. The caller must check the proxy's permissions.
   *
   * @param key - must identify the kind of watch and all of its inputs
   */
  serverWatch<P extends WatchHandle>(key: string, make: (onChange: OnChange) => P): WatchRef<P> {
    // The cast is safe: each key is only used with one `make` function.
    return this.#pools.parts.use(key, this.#owner.onChange, make) as WatchHandle as WatchRef<P>
  }

  /** Like serverWatch(), but shared within the proxy's view. `make` gets a factory without a token. */
  viewWatch<P extends WatchHandle>(key: string, make: (factory: WatchFactory) => P): WatchRef<P> {
    const view = this.#view
    return this.serverWatch(`view ${view.key} ${key}`, (onChange) => {
      const owner = { token: '', rightsKey: view.key, allows: this.#owner.allows, onChange }
      return make(new WatchFactory(this.here, this.dependencies, this.#pools, owner, view))
    })
  }

  /** Like serverWatch(), but shared only between proxies with the same token and permissions. */
  tokenWatch<P extends WatchHandle>(key: string, make: (factory: WatchFactory) => P): WatchRef<P> {
    const { token, rightsKey } = this.#owner
    return this.serverWatch(JSON.stringify(['token', token, rightsKey, key]), (onChange) =>
      make(this.withOnChange(onChange)),
    )
  }

  /** Returns a shared blocking query on a read operation, in the datacenter that `args` specifies. */
  read<A extends ReadOperationArgs, R extends QueryMeta>(operation: ReadOperation<A, R>, args: A): QueryWatch<R> {
    const { token, rightsKey, onChange } = this.#owner
    const key = JSON.stringify([token, rightsKey, operation.name, args])
    const make = (notifyAll: () => void) => this.#watch(operation.name, this.#blockingQuery(operation, args), notifyAll)
    return new SharedQueryRef(this.#pools.queries.use(key, onChange, make))
  }

  #blockingQuery<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
  ): BlockingQueryFn<R> {
    const { token } = this.#owner
    const { endpoints, clock } = this.dependencies
    let waitMs = args.Datacenter === this.here.datacenter ? WAIT_MS : REMOTE_WAIT.firstMs
    let last: { readonly value: R; readonly index: number } | undefined
    return async (known, signal) => {
      for (;;) {
        const MinQueryIndex = known > 0 && last ? last.value.Index : 0
        const asked = { ...args, MinQueryIndex, MaxQueryTime: waitMs * NS_PER_MS }
        const timeoutAtMs = clock.nowMs() + waitMs
        if (MinQueryIndex > 0) waitMs = Math.min(REMOTE_WAIT.factor * waitMs, WAIT_MS)
        const value = await endpoints.call(operation, asked, { signal, token })
        if (!last || !isSameResult(last.value, value)) last = { value, index: (last?.index ?? 0) + 1 }
        if (last.index !== known || clock.nowMs() < timeoutAtMs) return last
      }
    }
  }

  /**
   * Returns a warning text if the proxy's token is a datacenter-local token that `datacenter` cannot resolve; otherwise
   * undefined.
   */
  localTokenNote(datacenter: string): string | undefined {
    const here = this.here.datacenter
    return this.#view.tokens === 'local' && datacenter !== here ? describeLocalToken(here, datacenter) : undefined
  }

  /** Calls an operation that does not support blocking queries. */
  call<A extends object, R>(operation: CallOperation<A, R>, args: A, signal: AbortSignal): Promise<R> {
    return this.dependencies.endpoints.call(operation, args, { signal, token: this.#owner.token })
  }

  /** Returns the ACL permissions of the proxy's token. The proxy config is rebuilt when the permissions change. */
  async permissions(): Promise<AclPermissions> {
    return this.dependencies.endpoints.permissionsOf(this.#owner.token)
  }

  /**
   * Creates a watch on an arbitrary blocking query.
   *
   * @param what - the name of the watch in the log
   */
  watchQuery<T>(what: string, query: BlockingQueryFn<T>): QueryWatch<T> {
    return this.#watch(what, query, this.#owner.onChange)
  }

  /** Like watchQuery(), but shared between all proxies under `key`. The caller must check the proxy's permissions. */
  serverQuery<T>(key: string, query: BlockingQueryFn<T>): QueryWatch<T> {
    const make = (notifyAll: () => void) => this.#watch(key, query, notifyAll)
    return new SharedQueryRef(this.#pools.queries.use(key, this.#owner.onChange, make))
  }

  #watch<T>(what: string, query: BlockingQueryFn<T>, onChange: () => void): QueryWatch<T> {
    const { clock, random, log } = this.dependencies
    const onFailure = (error: unknown) =>
      log.debug('failed to fetch an input of a proxy config', { what, error: errorMessageOf(error) })
    return new BlockingWatch(query, { clock, random, onChange, onFailure })
  }
}
