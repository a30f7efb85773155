/**
 * Polls the prepared queries that are upstreams of one sidecar. Prepared queries do not support blocking.
 */
import { HanseError, sleep } from '#base'
import { PreparedQueryExecuteRequest, type PreparedQueryExecuteResponse, QuerySource } from '#codec'
import { preparedQuery } from '#endpoints'
import {
  buildPreparedQueryUpstream,
  preparedQueryUpstreams,
  type UpstreamContext,
  type UpstreamWithClusters,
} from '#mesh'
import type { WatchFactory } from './watch-factory.ts'
import { type QueryWatch, REMOTE_INITIAL_FETCH_TIMEOUT_MS, WatchMap } from './watches.ts'

const POLL_INTERVAL_MS = 10_000
/**
 * For this long after polling starts, an empty failover result is treated as pending, because a server that has just
 * started cannot reach other datacenters yet.
 */
const FAILOVER_GRACE_MS = 15_000
/** HTTP statuses which mean that the query does not exist, or that the token may not execute it. */
const FINAL_STATUSES: ReadonlySet<number> = new Set([403, 404])

/** A prepared query that is being polled. */
interface PolledQuery {
  readonly part: QueryWatch<PreparedQueryExecuteResponse>
  /**
   * Whether the query failed with one of FINAL_STATUSES. The upstream's endpoints are then reported as empty rather
   * than pending.
   */
  isFinal: boolean
  end(): void
}

/** The prepared query watches of one sidecar. */
export class PreparedQueryWatch {
  readonly #factory: WatchFactory
  /** The polled queries, keyed by datacenter and query name. */
  readonly #queries = new WatchMap<PolledQuery>()

  constructor(factory: WatchFactory) {
    this.#factory = factory
  }

  /** Builds the prepared query upstreams. `node` is the sidecar's node, for queries that sort by proximity */
  build(context: UpstreamContext, node: string): Promise<readonly UpstreamWithClusters[]> {
    const wanted = preparedQueryUpstreams(context).map((upstream) => {
      const datacenter = upstream.Datacenter || context.datacenter
      return { upstream, datacenter, key: `${datacenter}/${upstream.DestinationName}` }
    })
    this.#queries.keepOnly(wanted.map(({ key }) => key))
    return Promise.all(
      wanted.map(async ({ upstream, datacenter, key }) => {
        const query = this.#queries.of(key, () => this.#poll(upstream.DestinationName, datacenter, node))
        // Limit the wait, because even a local query may fail over to an unreachable datacenter.
        const found = await query.part.getWithTimeout(REMOTE_INITIAL_FETCH_TIMEOUT_MS)
        return buildPreparedQueryUpstream(context, upstream, found, !found && !query.isFinal)
      }),
    )
  }

  /** Stops all watches. */
  end(): void {
    this.#queries.end()
  }

  #poll(name: string, Datacenter: string, node: string): PolledQuery {
    const { here, dependencies } = this.#factory
    const Agent = QuerySource.of({ Datacenter: here.datacenter, Node: node })
    const args = PreparedQueryExecuteRequest.of({ Datacenter, QueryIDOrName: name, Connect: true, Agent })
    let last: { readonly value: PreparedQueryExecuteResponse; readonly index: number } | undefined
    const graceEndMs = dependencies.clock.nowMs() + FAILOVER_GRACE_MS
    const part = this.#factory.watchQuery(`prepared query ${name}`, async (minIndex, signal) => {
      if (minIndex > 0) await sleep(dependencies.clock, POLL_INTERVAL_MS, signal)
      const value = await this.#factory.call(preparedQuery.execute, args, signal).catch((error: unknown) => {
        query.isFinal = error instanceof HanseError && FINAL_STATUSES.has(error.status)
        throw error
      })
      if (!last && value.Failovers > 0 && !value.Nodes?.length && dependencies.clock.nowMs() < graceEndMs) {
        throw new Error('no failover datacenter has returned an instance yet')
      }
      if (!last || fingerprint(last.value) !== fingerprint(value)) last = { value, index: (last?.index ?? 0) + 1 }
      return last
    })
    const query: PolledQuery = { part, isFinal: false, end: () => part.end() }
    return query
  }
}

/** A fingerprint of a result that does not depend on the order of its instances. */
const fingerprint = ({ Service, Datacenter, Nodes }: PreparedQueryExecuteResponse): string =>
  JSON.stringify([
    Service,
    Datacenter,
    (Nodes ?? [])
      .map(({ Node, Service: instance, Checks }) =>
        [
          Node?.Node,
          instance?.ID,
          Node?.ModifyIndex,
          instance?.ModifyIndex,
          ...(Checks ?? []).map((each) => each.Status),
        ].join(),
      )
      .sort(),
  ])
