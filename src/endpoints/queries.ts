/**
 * Builds cacheable queries from read operations and a token's permissions.
 *
 * A query has two stages. The first reads the data and applies ACL filtering. The second applies the client's filters,
 * sorting and limits to what remains, so that they reveal nothing about hidden records.
 */

import type { CacheableQuery, QueryCache } from '#cache'
import type { QueryMeta } from '#codec'
import type { State, Watch } from '#state'
import type { ReadContext, ReadOperation, ReadOperationArgs } from './operation.ts'
import { type AclPermissions, ALL_PERMISSIONS } from './permissions.ts'
import {
  isUnfilteredQuery,
  omitRequestOptions,
  omitRequestOptionsAndFilters,
  queryCacheKey,
  sourceNodeForDistanceSort,
  unfilteredQueryCacheKey,
} from './query-key.ts'

export interface CacheableQueryBuilderOptions {
  readonly state: State
  readonly context: ReadContext
  /** The query cache, which lets differently filtered requests share the first stage. */
  readonly answers: QueryCache
}

export class CacheableQueryBuilder {
  readonly #options: CacheableQueryBuilderOptions

  constructor(options: CacheableQueryBuilderOptions) {
    this.#options = options
  }

  /** Returns the query for a read. Tokens with equal permissions share its result. */
  of<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    permissions: AclPermissions,
  ): CacheableQuery<R> {
    operation.check?.(args)
    const { select } = operation
    const aclFiltered = this.#aclFiltered(operation, args, permissions)
    if (select === undefined || isUnfilteredQuery(args)) return aclFiltered
    const { state, answers, context } = this.#options
    return {
      key: queryCacheKey(operation, args) + keyOf(permissions),
      operation: operation.name,
      volatile: sourceNodeForDistanceSort(args) !== '' || operation.isVolatile?.(context) === true,
      args,
      run: () => {
        // The ACL-filtered data are read once, however many different filters clients apply.
        const from = answers.read(aclFiltered)
        const narrowed = state.read((tx) =>
          select(from.value, omitRequestOptions(args), { ...context, permissions, tx }),
        )
        return { ...narrowed, index: Math.max(from.index, narrowed.index), watch: eitherOf(from.watch, narrowed.watch) }
      },
    }
  }

  /** Returns the first-stage query, which reads the data and applies ACL filtering. */
  #aclFiltered<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    permissions: AclPermissions,
  ): CacheableQuery<R> {
    const { query, filter, reach: reachOf, among } = operation
    return {
      // Tokens with equal permissions share a result. If the operation has no ACL filter, all tokens share the same
      // result.
      key: unfilteredQueryCacheKey(operation, args) + (filter === undefined ? '' : keyOf(permissions)),
      operation: operation.name,
      volatile: operation.isVolatile?.(this.#options.context) === true,
      args,
      run: () => {
        const named = omitRequestOptionsAndFilters(args)
        const reach = permissions === ALL_PERMISSIONS ? 'all' : (reachOf?.(named, permissions) ?? 'all')
        const reading = this.#options.state.read((tx): R => {
          if (reach === 'some') among?.(tx)
          const found = query(tx, named, this.#options.context)
          if (permissions === ALL_PERMISSIONS || filter === undefined) return found
          const { reply, filtered } = filter(found, permissions, named, tx)
          return filtered || reach !== 'all' ? { ...reply, ResultsFilteredByACLs: permissions.authenticated } : reply
        })
        if (reach !== 'none') return reading
        // A read of nothing has the lowest index that the store reports.
        return { value: reading.value, index: this.#options.state.read(() => {}).index, watch: NEVER_FIRING_WATCH }
      },
    }
  }
}

/** A watch that never fires, for a token that may see nothing in the query's scope. */
const NEVER_FIRING_WATCH: Watch = { fired: false, onFire: () => () => {} }

const keyOf = ({ key }: AclPermissions): string => (key === '' ? '' : ` ${key}`)

/** Returns a watch that fires when either of two watches fires. */
function eitherOf(left: Watch, right: Watch): Watch {
  return {
    get fired() {
      return left.fired || right.fired
    },
    onFire(callback) {
      const ends: (() => void)[] = []
      const once = () => {
        for (const end of ends.splice(0)) end()
        callback()
      }
      ends.push(left.onFire(once), right.onFire(once))
      return () => {
        for (const end of ends.splice(0)) end()
      }
    },
  }
}
