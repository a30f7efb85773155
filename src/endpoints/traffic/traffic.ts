/**
 * Hanse.TrafficSummary and Hanse.TrafficSeries: the observed traffic of the whole federation.
 *
 * The asked server fixes the period, and asks one server of each datacenter (gather.ts), which asks its peers
 * (parts.ts). The parts are sums, so the result does not depend on which servers took part.
 */
import {
  type EdgeTally,
  type TrafficFigures,
  TrafficRequest,
  TrafficSeries,
  type TrafficStep,
  TrafficSummary,
} from '#codec'
import { figuresOf, MAX_WINDOW_MS, mergeTallies, REPORT_INTERVAL_MS, seriesBounds, windowBounds } from '#traffic'
import { type CallContext, callOperation } from '../operation.ts'
import { trafficError } from './errors.ts'
import { type Gathered, gather } from './gather.ts'
import { clientOf } from './parts.ts'
import { queriesOf, resultKey } from './queries.ts'
import { RESULT_TTL_MS, type SharedQueries } from './query-limits.ts'
import { checkFilter, requireFilteredService } from './visibility.ts'

export { datacenterTraffic, serverTraffic } from './parts.ts'

const invalid = (problem: string) => trafficError('TRAFFIC_QUERY_INVALID', { problem })

/** Returns the figures of every visible service and edge over one period. */
export const summary = callOperation({
  name: 'Hanse.TrafficSummary',
  args: TrafficRequest,
  reply: TrafficSummary,
  scope: 'here',
  authorize: (args: TrafficRequest, permissions) => requireFilteredService(args, permissions),
  run: (context, args) =>
    shared(queriesOf(context).summaries, context, args, async () => {
      const [StartMs, EndMs] = windowBounds(...periodOf(context, args))
      const { coverage, tallies, view, firstSinceMs } = await gather(context, args, [StartMs, EndMs])
      const figures = (edges: readonly EdgeTally[]) => figuresOver(edges, StartMs, EndMs, firstSinceMs)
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

/** Returns the calls that one service received and made, in steps. */
export const series = callOperation({
  name: 'Hanse.TrafficSeries',
  args: TrafficRequest,
  reply: TrafficSeries,
  scope: 'here',
  authorize: (args: TrafficRequest, permissions) => requireFilteredService(args, permissions),
  run: (context, args) =>
    shared(queriesOf(context).series, context, args, async () => {
      if (args.Service === '') throw invalid('a series needs a service')
      const bounds = seriesBounds(...periodOf(context, args))
      const { coverage, tallies, view, firstSinceMs } = await gather(context, args, bounds)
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
  queries: SharedQueries<R>,
  context: CallContext,
  args: TrafficRequest,
  query: () => Promise<R>,
): Promise<R> {
  checkFilter(args)
  const second = Math.floor(context.wallMs() / RESULT_TTL_MS)
  return queries.run(`${second} ${resultKey(context, args)}`, clientOf(context), query)
}

/**
 * Returns the period of a query, without the part that the servers have already dropped: it would lower every rate.
 *
 * @throws HanseError TRAFFIC_QUERY_INVALID
 */
function periodOf(context: CallContext, args: TrafficRequest): [nowMs: number, windowMs: number, endMs: number] {
  const { WindowMs, EndMs } = args
  if (WindowMs < REPORT_INTERVAL_MS || WindowMs > MAX_WINDOW_MS) throw invalid('the window must be between 5s and 1h')
  const nowMs = context.wallMs()
  const endMs = Math.min(EndMs || nowMs, nowMs)
  const keptMs = MAX_WINDOW_MS - (nowMs - endMs)
  if (keptMs <= 0) throw invalid('the end is more than an hour ago, and the servers keep only the last hour')
  // Seven seconds hold one report of a proxy or two, so its rate would be 29 % too low or 43 % too high.
  const windowMs = Math.ceil(WindowMs / REPORT_INTERVAL_MS) * REPORT_INTERVAL_MS
  return [nowMs, Math.min(windowMs, keptMs), endMs]
}

type Starts = Gathered['firstSinceMs']

/**
 * Returns the figures of edges over a period. The time before their datacenters began to collect is unknown rather than
 * idle, so it does not lower the rates.
 */
function figuresOver(edges: readonly EdgeTally[], startMs: number, endMs: number, starts: Starts): TrafficFigures {
  let sinceMs = endMs
  for (const { SourceDatacenter, DestinationDatacenter, DeniedAtCallee } of edges) {
    const calleeMs = DeniedAtCallee > 0 ? starts.get(DestinationDatacenter) : undefined
    sinceMs = Math.min(sinceMs, starts.get(SourceDatacenter) ?? endMs, calleeMs ?? endMs)
  }
  // A report covers a whole interval, however soon after the server's start it arrives.
  const observedMs = Math.ceil((endMs - sinceMs) / REPORT_INTERVAL_MS) * REPORT_INTERVAL_MS
  return figuresOf(edges, observedMs > 0 ? Math.min(observedMs, endMs - startMs) : endMs - startMs)
}

function stepsOf(tallies: readonly EdgeTally[], bounds: readonly number[], starts: Starts): TrafficStep[] {
  const byStep = Map.groupBy(tallies, ({ Step }) => Step)
  return bounds.slice(1).map((EndMs, step) => {
    const StartMs = bounds[step] ?? EndMs
    return { StartMs, EndMs, Figures: figuresOver(byStep.get(step) ?? [], StartMs, EndMs, starts) }
  })
}

/** Connections that stay open appear in every step, so only those of the last step count. */
function totalOf(tallies: readonly EdgeTally[], bounds: readonly number[], starts: Starts): TrafficFigures {
  const lastStep = bounds.length - 2
  const inOneStep = tallies.map((each) => ({
    ...each,
    Step: 0,
    OpenConnections: each.Step === lastStep ? each.OpenConnections : 0,
  }))
  return figuresOver(mergeTallies(inOneStep), Math.min(...bounds), Math.max(...bounds), starts)
}

/** Sums the edges that have the same names, and sorts the sums by those names. */
function sums<Names extends Record<string, string>>(
  tallies: readonly EdgeTally[],
  figures: (edges: readonly EdgeTally[]) => TrafficFigures,
  namesOf: (edge: EdgeTally) => Names,
): (Names & { readonly Figures: TrafficFigures })[] {
  const groups = Map.groupBy(tallies, (edge) => Object.values(namesOf(edge)).join('\0'))
  return [...groups]
    .sort(([one], [other]) => (one < other ? -1 : 1))
    .map(([, edges]) => ({ ...namesOf(edges[0] as EdgeTally), Figures: figures(edges) }))
}
