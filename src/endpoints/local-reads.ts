/**
 * Serves local reads: resolves the token, fetches the result from the query cache, and blocks if requested.
 * `endpoints.ts` has already routed the read to this datacenter.
 */
import type { Clock, Metrics, Random } from '#base'
import {
  type BlockingQueryCallbacks,
  type BlockingQueryLimiter,
  blockingQueryClientKey,
  type CacheableQuery,
  type CachedResult,
  QUERY_CACHE_LIMITS,
  QueryCache,
  type QueryCacheLimits,
  TokenScopedResult,
  waitForChange,
} from '#cache'
import type { QueryMeta } from '#codec'
import type { State } from '#state'
import { selectRequestToken } from './addressing.ts'
import type { CallOptions } from './endpoints-options.ts'
import { catchUpWithStore, type LeaderContact, satisfiesConsistencyMode, toLeaderContact } from './freshness.ts'
import type { RequestPermissionResolver } from './members/request-permissions.ts'
import type { ReadContext, ReadOperation, ReadOperationArgs } from './operation.ts'
import type { OperationDependencies } from './operation-dependencies.ts'
import { type AclPermissions, ALL_PERMISSIONS, type AuthorizationContext } from './permissions.ts'
import { CacheableQueryBuilder } from './queries.ts'
import { blockingQueryWaitMs, type QueryTimeouts, withJitterMs } from './timeouts.ts'

export interface LocalReadExecutorDependencies {
  readonly state: State
  readonly ports: OperationDependencies
  readonly clock: Clock
  readonly random: Random
  readonly metrics: Metrics
  readonly limits?: Partial<QueryCacheLimits>
  readonly waits: QueryTimeouts
  readonly permissions: RequestPermissionResolver
  readonly facts: AuthorizationContext
  readonly context: ReadContext
}

export class LocalReadExecutor {
  readonly #dependencies: LocalReadExecutorDependencies
  readonly #cache: QueryCache
  readonly #queries: CacheableQueryBuilder

  constructor(dependencies: LocalReadExecutorDependencies) {
    const { state, context, limits } = dependencies
    this.#dependencies = dependencies
    this.#cache = new QueryCache({ ...dependencies, limits: { ...QUERY_CACHE_LIMITS, ...limits } })
    this.#queries = new CacheableQueryBuilder({ state, context, answers: this.#cache })
  }

  /** The slots for blocking queries. */
  get waiterSlots(): BlockingQueryLimiter {
    return this.#cache.places
  }

  /** Returns whether local state is fresh enough to serve this read without a round trip to the store. */
  isFreshEnough(args: Pick<ReadOperationArgs, 'RequireConsistent' | 'AllowStale' | 'MaxStaleDuration'>): boolean {
    return satisfiesConsistencyMode(this.#dependencies.ports.freshness, args)
  }

  /** Returns the current freshness metadata for a response. */
  contact(): LeaderContact {
    return toLeaderContact(this.#dependencies.ports.freshness)
  }

  /**
   * Returns the cached result of a read that local state can serve. The result stays valid only as long as the token is
   * allowed to see it.
   *
   * @returns undefined if the primary must resolve the token
   * @throws HanseError from the operation
   */
  cached<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
  ): CachedResult<R> | undefined {
    const permissions = this.#dependencies.permissions.resolveLocally(operation, args)
    return permissions && this.#tokenScoped(operation, args, permissions, undefined)
  }

  /**
   * Like `cached()`, but waits for token resolution, for the requested consistency and, with `MinQueryIndex`, for a
   * change.
   */
  async result<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    options: CallOptions,
  ): Promise<CachedResult<R>> {
    const { state, clock, ports, metrics, permissions: requests } = this.#dependencies
    const known = requests.resolve(operation, args, options)
    let permissions = known instanceof Promise ? await known : known
    if (!this.isFreshEnough(args)) {
      // Authorize first, so that a denied request causes no round trip to the store.
      this.#authorizedQuery(operation, args, permissions)
      await catchUpWithStore({ state, clock, freshness: ports.freshness }, args)
      // Resolve the token again. After catching up, the tables may show that the token was deleted, that the requested
      // object now exists, or that the object has a different owner.
      permissions = await requests.resolve(operation, args, options)
    }
    const result = this.#tokenScoped(operation, args, permissions, options.callerDatacenter)
    metrics.count('consul.rpc.query')
    if (args.MinQueryIndex === 0) return result
    const { remoteAddress, signal } = options
    const wait = { timeoutMs: this.waitMs(args.MaxQueryTime), remoteAddress, signal, operation: operation.name }
    return waitForChange(result, args.MinQueryIndex, wait)
  }

  /** Authorizes a read and builds its query. */
  #authorizedQuery<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    permissions: AclPermissions,
  ): CacheableQuery<R> {
    operation.authorize?.(args, permissions, this.#dependencies.facts)
    return this.#queries.of(operation, args, permissions)
  }

  /** Returns the cached result, wrapped so that it is also invalidated when the token's permissions change. */
  #tokenScoped<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    permissions: AclPermissions,
    callerDatacenter: string | undefined,
  ): CachedResult<R> {
    const query = this.#authorizedQuery(operation, args, permissions)
    const result = this.#cache.get(query)
    if (permissions === ALL_PERMISSIONS) return result
    const { permissions: requests } = this.#dependencies
    const token = selectRequestToken(operation, args)
    const stands = () => requests.isCurrent(operation.name, token, callerDatacenter, permissions)
    // The token may have lost access while the query was blocked, because the token's permissions or the object's owner
    // changed.
    const reauthorize = (next: CachedResult<R>, remoteAddress: string): CachedResult<R> | Promise<CachedResult<R>> => {
      if (!stands()) return this.result(operation, { ...args, MinQueryIndex: 0 }, { remoteAddress, callerDatacenter })
      if (operation.authorize === undefined) return next
      const allowed = this.#authorizedQuery(operation, args, permissions)
      // The ACL check used the current state, so the result must be current too.
      return next.validity.invalidated ? this.#cache.get(allowed) : next
    }
    return new TokenScopedResult(result, {
      isCurrent: stands,
      onChange: (callback) => requests.onChange(token, permissions, callback),
      wait: (minIndex, timeoutMs, remoteAddress, end) => {
        const options = { timeoutMs, client: blockingQueryClientKey(remoteAddress, permissions.accessor) }
        return this.#cache.wait(query, minIndex, options, {
          ended: (next) => complete(() => reauthorize(next, remoteAddress), end),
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
    return blockingQueryWaitMs(this.#dependencies.waits, maxQueryTimeNs)
  }

  /** `cappedWaitMs()` plus jitter, so that blocking queries do not all time out at once. */
  waitMs(maxQueryTimeNs: number): number {
    return withJitterMs(this.cappedWaitMs(maxQueryTimeNs), this.#dependencies.random)
  }
}

/** Completes a blocking query with the result of `make`, which may be asynchronous. */
function complete<R>(make: () => CachedResult<R> | Promise<CachedResult<R>>, end: BlockingQueryCallbacks<R>): void {
  let made: CachedResult<R> | Promise<CachedResult<R>>
  try {
    made = make()
  } catch (error) {
    end.failed(error)
    return
  }
  if (made instanceof Promise) void made.then(end.ended.bind(end), end.failed.bind(end))
  else end.ended(made)
}
