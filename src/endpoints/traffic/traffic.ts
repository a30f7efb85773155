/**
 * Hanse.TrafficSummary and Hanse.TrafficSeries: the observed traffic of the whole federation.
 *
 * The server that receives the request determines the time range and queries one server in each datacenter (gather.ts).
 * Each of those servers queries the other servers in its datacenter (partial-results.ts). Partial results are added up, so the
 * total does not depend on which servers coordinated the query.
 */
import {
  peerOfLocation,
  type TrafficEdgeCounters,
  TrafficQueryRequest,
  TrafficSeries,
  type TrafficSeriesPoint,
  type TrafficStats,
  TrafficSummary,
} from '#codec'
import {
  alignQueryWindow,
  chartStepBoundaries,
  computeTrafficStats,
  MAX_QUERY_WINDOW_MS,
  mergeEdgeCounters,
  parseInstanceSource,
  TRAFFIC_REPORT_INTERVAL_MS,
} from '#traffic'
import { type CallContext, defineCallOperation } from '../operation.ts'
import { trafficError } from './errors.ts'
import { type MergedTraffic, queryTrafficInAllDatacenters } from './gather.ts'
import { fairQueueClientKey } from './partial-results.ts'
import { requireTrafficQueryState, trafficQueryCacheKey } from './queries.ts'
import { type CoalescingQueryQueue, TRAFFIC_QUERY_CACHE_TTL_MS } from './query-limits.ts'
import { authorizeServiceFilter, validateTrafficQueryFilter } from './visibility.ts'

export { collectReachedLimits, queryDatacenterTraffic, queryServerTraffic } from './partial-results.ts'

const invalid = (problem: string) => trafficError('TRAFFIC_QUERY_INVALID', { problem })

/**
 * Returns traffic statistics over one time range, for every service and source-destination edge that the token may see.
 */
export const summary = defineCallOperation({
  name: 'Hanse.TrafficSummary',
  args: TrafficQueryRequest,
  reply: TrafficSummary,
  scope: 'here',
  authorize: (args: TrafficQueryRequest, permissions) => authorizeServiceFilter(args, permissions),
  run: (context, args) =>
    shared(requireTrafficQueryState(context).summaries, context, args, async () => {
      const [StartMs, EndMs] = alignQueryWindow(...periodOf(context, args))
      const { coverage, tallies, instances, outside, egress, limited, view, firstSinceMs } =
        await queryTrafficInAllDatacenters(context, args, [StartMs, EndMs])
      const figures = (edges: readonly TrafficEdgeCounters[]) => figuresOver(edges, StartMs, EndMs, firstSinceMs)
      const { IsGroupedByDatacenter } = args
      const received = tallies.filter((edge) => view.matches(edge.Destination, edge.DestinationDatacenter))
      const services = sums(IsGroupedByDatacenter ? [] : received, figures, (edge) => ({
        Service: edge.Destination,
        Datacenter: edge.DestinationDatacenter,
      }))
      const edges = sums(tallies, figures, (edge) => ({
        Source: IsGroupedByDatacenter ? '' : edge.Source,
        SourceDatacenter: edge.SourceDatacenter,
        Destination: IsGroupedByDatacenter ? '' : edge.Destination,
        DestinationDatacenter: edge.DestinationDatacenter,
      }))
      const Instances = sums(instances, figures, (row) => ({
        Service: row.Destination,
        Datacenter: row.DestinationDatacenter,
        ...parseInstanceSource(row.Source)!,
      }))
      return TrafficSummary.of({
        StartMs,
        EndMs,
        Datacenters: coverage,
        Services: services,
        Edges: edges,
        OutsideCallers: IsGroupedByDatacenter || outside.length === 0 ? null : outside,
        Egress: IsGroupedByDatacenter || egress.length === 0 ? null : egress,
        RateLimited:
          IsGroupedByDatacenter || limited.length === 0
            ? null
            : limited.map(({ Connections, ...each }) => ({ ...each, Requests: Connections })),
        Instances,
      })
    }),
})

/** Returns a time series of one service's inbound and outbound traffic. */
export const series = defineCallOperation({
  name: 'Hanse.TrafficSeries',
  args: TrafficQueryRequest,
  reply: TrafficSeries,
  scope: 'here',
  authorize: (args: TrafficQueryRequest, permissions) => authorizeServiceFilter(args, permissions),
  run: (context, args) =>
    shared(requireTrafficQueryState(context).series, context, args, async () => {
      if (args.Service === '') throw invalid('a time series query must specify a service')
      const bounds = chartStepBoundaries(...periodOf(context, args))
      const { coverage, tallies, view, firstSinceMs } = await queryTrafficInAllDatacenters(context, args, bounds)
      const inbound = tallies.filter((edge) => view.matches(edge.Destination, edge.DestinationDatacenter))
      const outbound = tallies.filter((edge) => view.matches(edge.Source, edge.SourceDatacenter))
      return TrafficSeries.of({
        Datacenters: coverage,
        Inbound: stepsOf(inbound, bounds, firstSinceMs),
        Outbound: stepsOf(outbound, bounds, firstSinceMs),
        InboundTotal: totalOf(inbound, bounds, firstSinceMs),
        OutboundTotal: totalOf(outbound, bounds, firstSinceMs),
      })
    }),
})

async function shared<R>(
  queries: CoalescingQueryQueue<R>,
  context: CallContext,
  args: TrafficQueryRequest,
  query: () => Promise<R>,
): Promise<R> {
  validateTrafficQueryFilter(args)
  const second = Math.floor(context.wallMs() / TRAFFIC_QUERY_CACHE_TTL_MS)
  return queries.run(`${second} ${trafficQueryCacheKey(context, args)}`, fairQueueClientKey(context), query)
}

/**
 * Returns a query's time range, clipped to the servers' retention period. Including time for which the data has expired
 * would make every rate too low.
 *
 * @throws HanseError TRAFFIC_QUERY_INVALID
 */
function periodOf(context: CallContext, args: TrafficQueryRequest): [nowMs: number, windowMs: number, endMs: number] {
  const { WindowMs, EndMs } = args
  if (WindowMs < TRAFFIC_REPORT_INTERVAL_MS || WindowMs > MAX_QUERY_WINDOW_MS)
    throw invalid('the window must be between 5s and 1h')
  const nowMs = context.wallMs()
  const endMs = Math.min(EndMs || nowMs, nowMs)
  const keptMs = MAX_QUERY_WINDOW_MS - (nowMs - endMs)
  if (keptMs <= 0)
    throw invalid('the end time is more than an hour ago, but the servers retain only one hour of traffic data')
  // Round the window up to a multiple of the report interval. For example, a 7-second window would contain either one
  // or two of a proxy's 5-second reports, making the rate 29% too low or 43% too high.
  const windowMs = Math.ceil(WindowMs / TRAFFIC_REPORT_INTERVAL_MS) * TRAFFIC_REPORT_INTERVAL_MS
  return [nowMs, Math.min(windowMs, keptMs), endMs]
}

type Starts = MergedTraffic['firstSinceMs']

/**
 * Computes traffic statistics for a set of edges over a time range. Rates exclude any time before the reporting
 * datacenters started collecting, because traffic during that time is unknown, not zero.
 */
function figuresOver(
  edges: readonly TrafficEdgeCounters[],
  startMs: number,
  endMs: number,
  starts: Starts,
): TrafficStats {
  let sinceMs = endMs
  for (const { SourceDatacenter, DestinationDatacenter, DeniedAtCallee } of edges) {
    const calleeMs =
      DeniedAtCallee > 0 || peerOfLocation(SourceDatacenter) ? starts.get(DestinationDatacenter) : undefined
    sinceMs = Math.min(sinceMs, starts.get(SourceDatacenter) ?? endMs, calleeMs ?? endMs)
  }
  // Round up to whole report intervals, because a report covers a full interval even if it arrives just after the
  // server started.
  const observedMs = Math.ceil((endMs - sinceMs) / TRAFFIC_REPORT_INTERVAL_MS) * TRAFFIC_REPORT_INTERVAL_MS
  return computeTrafficStats(edges, observedMs > 0 ? Math.min(observedMs, endMs - startMs) : endMs - startMs)
}

function stepsOf(
  tallies: readonly TrafficEdgeCounters[],
  bounds: readonly number[],
  starts: Starts,
): TrafficSeriesPoint[] {
  const byStep = Map.groupBy(tallies, ({ Step }) => Step)
  return bounds.slice(1).map((EndMs, step) => {
    const StartMs = bounds[step] ?? EndMs
    return { StartMs, EndMs, Figures: figuresOver(byStep.get(step) ?? [], StartMs, EndMs, starts) }
  })
}

/**
 * Sums the tallies of all time steps. Open connections are taken from the last step only, because a long-lived
 * connection appears in every step.
 */
function totalOf(tallies: readonly TrafficEdgeCounters[], bounds: readonly number[], starts: Starts): TrafficStats {
  const lastStep = bounds.length - 2
  const inOneStep = tallies.map((each) => ({
    ...each,
    Step: 0,
    OpenConnections: each.Step === lastStep ? each.OpenConnections : 0,
  }))
  return figuresOver(mergeEdgeCounters(inOneStep), Math.min(...bounds), Math.max(...bounds), starts)
}

/**
 * Groups edges by the names that `namesOf` returns, and computes each group's statistics. The result is sorted by name.
 */
function sums<Names extends Record<string, string>>(
  tallies: readonly TrafficEdgeCounters[],
  figures: (edges: readonly TrafficEdgeCounters[]) => TrafficStats,
  namesOf: (edge: TrafficEdgeCounters) => Names,
): (Names & { readonly Figures: TrafficStats })[] {
  const groups = Map.groupBy(tallies, (edge) => Object.values(namesOf(edge)).join('\0'))
  return [...groups]
    .sort(([one], [other]) => (one < other ? -1 : 1))
    .map(([, edges]) => ({ ...namesOf(edges[0] as TrafficEdgeCounters), Figures: figures(edges) }))
}
