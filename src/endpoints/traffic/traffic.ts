/**
 * Hanse.TrafficSummary and Hanse.TrafficSeries: the observed traffic of the whole federation.
 *
 * The server that receives the request determines the time range and queries one server in each datacenter (gather.ts).
 * Each of those servers queries the other servers in its datacenter (parts.ts). Partial results are added up, so the
 * total does not depend on which servers coordinated the query.
 */
import {
  type EdgeCounters,
  TrafficRequest,
  TrafficSeries,
  type TrafficStats,
  type TrafficStep,
  TrafficSummary,
} from '#codec'
import {
  computeTrafficStats,
  MAX_WINDOW_MS,
  mergeEdgeCounters,
  REPORT_INTERVAL_MS,
  seriesBounds,
  windowBounds,
} from '#traffic'
import { type CallContext, callOperation } from '../operation.ts'
import { trafficError } from './errors.ts'
import { type MergedTraffic, queryTrafficInAllDatacenters } from './gather.ts'
import { fairQueueClientKey } from './parts.ts'
import { requireTrafficQueryState, trafficQueryCacheKey } from './queries.ts'
import { type CoalescingQueryQueue, RESULT_TTL_MS } from './query-limits.ts'
import { authorizeServiceFilter, validateTrafficFilter } from './visibility.ts'

export { datacenterTraffic, serverTraffic } from './parts.ts'

const invalid = (problem: string) => trafficError('TRAFFIC_QUERY_INVALID', { problem })

/**
 * Returns traffic statistics over one time range, for every service and source-destination edge that the token may see.
 */
export const summary = callOperation({
  name: 'Hanse.TrafficSummary',
  args: TrafficRequest,
  reply: TrafficSummary,
  scope: 'here',
  authorize: (args: TrafficRequest, permissions) => authorizeServiceFilter(args, permissions),
  run: (context, args) =>
    shared(requireTrafficQueryState(context).summaries, context, args, async () => {
      const [StartMs, EndMs] = windowBounds(...periodOf(context, args))
      const { coverage, tallies, view, firstSinceMs } = await queryTrafficInAllDatacenters(context, args, [
        StartMs,
        EndMs,
      ])
      const figures = (edges: readonly EdgeCounters[]) => figuresOver(edges, StartMs, EndMs, firstSinceMs)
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
      return TrafficSummary.of({ StartMs, EndMs, Datacenters: coverage, Services: services, Edges: edges })
    }),
})

/** Returns a time series of one service's inbound and outbound traffic. */
export const series = callOperation({
  name: 'Hanse.TrafficSeries',
  args: TrafficRequest,
  reply: TrafficSeries,
  scope: 'here',
  authorize: (args: TrafficRequest, permissions) => authorizeServiceFilter(args, permissions),
  run: (context, args) =>
    shared(requireTrafficQueryState(context).series, context, args, async () => {
      if (args.Service === '') throw invalid('a time series query must specify a service')
      const bounds = seriesBounds(...periodOf(context, args))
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
  args: TrafficRequest,
  query: () => Promise<R>,
): Promise<R> {
  validateTrafficFilter(args)
  const second = Math.floor(context.wallMs() / RESULT_TTL_MS)
  return queries.run(`${second} ${trafficQueryCacheKey(context, args)}`, fairQueueClientKey(context), query)
}

/**
 * Returns a query's time range, clipped to the servers' retention period. Including time for which the data has expired
 * would make every rate too low.
 *
 * @throws HanseError TRAFFIC_QUERY_INVALID
 */
function periodOf(context: CallContext, args: TrafficRequest): [nowMs: number, windowMs: number, endMs: number] {
  const { WindowMs, EndMs } = args
  if (WindowMs < REPORT_INTERVAL_MS || WindowMs > MAX_WINDOW_MS) throw invalid('the window must be between 5s and 1h')
  const nowMs = context.wallMs()
  const endMs = Math.min(EndMs || nowMs, nowMs)
  const keptMs = MAX_WINDOW_MS - (nowMs - endMs)
  if (keptMs <= 0)
    throw invalid('the end time is more than an hour ago, but the servers retain only one hour of traffic data')
  // Round the window up to a multiple of the report interval. For example, a 7-second window would contain either one
  // or two of a proxy's 5-second reports, making the rate 29% too low or 43% too high.
  const windowMs = Math.ceil(WindowMs / REPORT_INTERVAL_MS) * REPORT_INTERVAL_MS
  return [nowMs, Math.min(windowMs, keptMs), endMs]
}

type Starts = MergedTraffic['firstSinceMs']

/**
 * Computes traffic statistics for a set of edges over a time range. Rates exclude any time before the reporting
 * datacenters started collecting, because traffic during that time is unknown, not zero.
 */
function figuresOver(edges: readonly EdgeCounters[], startMs: number, endMs: number, starts: Starts): TrafficStats {
  let sinceMs = endMs
  for (const { SourceDatacenter, DestinationDatacenter, DeniedAtCallee } of edges) {
    const calleeMs = DeniedAtCallee > 0 ? starts.get(DestinationDatacenter) : undefined
    sinceMs = Math.min(sinceMs, starts.get(SourceDatacenter) ?? endMs, calleeMs ?? endMs)
  }
  // Round up to whole report intervals, because a report covers a full interval even if it arrives just after the
  // server started.
  const observedMs = Math.ceil((endMs - sinceMs) / REPORT_INTERVAL_MS) * REPORT_INTERVAL_MS
  return computeTrafficStats(edges, observedMs > 0 ? Math.min(observedMs, endMs - startMs) : endMs - startMs)
}

function stepsOf(tallies: readonly EdgeCounters[], bounds: readonly number[], starts: Starts): TrafficStep[] {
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
function totalOf(tallies: readonly EdgeCounters[], bounds: readonly number[], starts: Starts): TrafficStats {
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
  tallies: readonly EdgeCounters[],
  figures: (edges: readonly EdgeCounters[]) => TrafficStats,
  namesOf: (edge: EdgeCounters) => Names,
): (Names & { readonly Figures: TrafficStats })[] {
  const groups = Map.groupBy(tallies, (edge) => Object.values(namesOf(edge)).join('\0'))
  return [...groups]
    .sort(([one], [other]) => (one < other ? -1 : 1))
    .map(([, edges]) => ({ ...namesOf(edges[0] as EdgeCounters), Figures: figures(edges) }))
}
