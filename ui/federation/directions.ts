/**
 * Models the links between datacenters. Each link has two directions, each reported by its source datacenter.
 */
import type { DatacenterStatus, FederationStatus } from '#client'
import { compareHealthWorstFirst, type Health } from '../parts/health.tsx'
import { formatTrafficVolume, sumTrafficStats } from '../parts/traffic-figures.ts'
import type { TrafficStats, TrafficSummary } from '../server/traffic.ts'
import { type DatacenterStatusReport, healthOfDatacenter } from './federation.ts'
import { type DatacenterCoordinates, medianDatacenterRttMs } from './round-trip.ts'

/** One direction of a link. */
export interface LinkDirection {
  readonly from: string
  readonly to: string
  readonly health: Health
  /** A short status label. */
  readonly words: string
  /** The status of `to` as seen by `from`; undefined if unavailable. */
  readonly status: DatacenterStatus | undefined
  /**
   * Traffic that the mesh gateways in datacenter `from` send to datacenter `to`; undefined if no gateway reports
   * traffic.
   */
  readonly traffic: FederationStatus['Traffic'][string] | undefined
  /** The calls from services in `from` to services in `to` in the last minute; undefined if they are not known. */
  readonly calls: TrafficStats | undefined
}

/** A link between two datacenters, with the status from both sides. */
export interface DatacenterLink {
  /** The names of both datacenters, joined as they appear in the page URL. */
  readonly key: string
  readonly directions: readonly [LinkDirection, LinkDirection]
  /** The health of the worse direction. */
  readonly health: Health
  /** Round-trip time between the two datacenters' servers; undefined if unknown. */
  readonly rttMs: number | undefined
}

/** The link's total throughput in bytes per second, in both directions; undefined if no gateway reports traffic. */
export function linkThroughput({ directions }: DatacenterLink): number | undefined {
  const reported = directions.flatMap(({ traffic }) => (traffic === undefined ? [] : [traffic]))
  if (reported.length === 0) return undefined
  return reported.reduce((sum, { SentPerSecond, ReceivedPerSecond }) => sum + SentPerSecond + ReceivedPerSecond, 0)
}

/** The link's calls in both directions; undefined if none were observed. */
export function linkCallStats({ directions }: DatacenterLink): TrafficStats | undefined {
  const sum = sumTrafficStats(directions.flatMap(({ calls }) => calls ?? []))
  return formatTrafficVolume(sum) === '' ? undefined : sum
}

/** Returns a function that adds up the calls from one datacenter to another. */
function callsLookup(summary: TrafficSummary | undefined): (from: string, to: string) => TrafficStats | undefined {
  const edges = Map.groupBy(summary?.Edges ?? [], (edge) => `${edge.SourceDatacenter} ${edge.DestinationDatacenter}`)
  return (from, to) => {
    // Calls are counted in the source datacenter. If that datacenter reports no traffic data, return undefined
    // (unknown) instead of zero.
    const coverage = summary?.Datacenters?.find(({ Datacenter }) => Datacenter === from)
    if (coverage?.Status !== 'ok' && coverage?.Status !== 'partial') return undefined
    const found = edges.get(`${from} ${to}`) ?? []
    // If ACLs filtered the results, an empty list does not prove that the link is idle, so return undefined (unknown).
    return found.length === 0 && coverage.IsFiltered ? undefined : sumTrafficStats(found.map(({ Figures }) => Figures))
  }
}

/** Labels for a failed federation status request, by HTTP status. */
const UNKNOWN_REASONS: Readonly<Record<number, string>> = { 403: 'permission denied', 501: 'not reported by Consul' }

/** One link for each pair of datacenters, least healthy first. */
export function buildDatacenterLinks(
  views: readonly DatacenterStatusReport[],
  coordinates: readonly DatacenterCoordinates[],
  traffic?: TrafficSummary,
): readonly DatacenterLink[] {
  const callsBetween = callsLookup(traffic)
  const direction = (view: DatacenterStatusReport, { from: to }: DatacenterStatusReport) =>
    directionOf(view, to, callsBetween(view.from, to))
  const links = views.flatMap((one, index) =>
    views.slice(index + 1).map((other): DatacenterLink => {
      const directions = [direction(one, other), direction(other, one)] as const
      const [health = 'unknown'] = directions.map((each) => each.health).sort(compareHealthWorstFirst)
      const rttMs = medianDatacenterRttMs(coordinates, one.from, other.from)
      return { key: `${one.from}~${other.from}`, directions, health, rttMs }
    }),
  )
  return links.sort((left, right) => compareHealthWorstFirst(left.health, right.health))
}

function directionOf({ from, live }: DatacenterStatusReport, to: string, calls: LinkDirection['calls']): LinkDirection {
  const status = live.error === undefined ? live.value?.Datacenters.find(({ Name }) => Name === to) : undefined
  const traffic = live.error === undefined ? live.value?.Traffic[to] : undefined
  const known = (health: Health, words: string): LinkDirection => ({ from, to, health, words, status, traffic, calls })
  if (live.error !== undefined) {
    return known('unknown', UNKNOWN_REASONS[live.error.status] ?? `unknown: ${from} is not responding`)
  }
  if (status === undefined) return known('unknown', live.value === undefined ? 'loading' : 'never connected')
  if (status.State === 'unknown') return known('unknown', 'unknown')
  if (!status.RPC.OK) return known('critical', 'broken')
  const health = healthOfDatacenter(status)
  return known(health, health === 'passing' ? 'connected' : 'connected, with problems')
}
