/**
 * Observed service traffic: the types of the two traffic routes (src/codec/shapes/traffic.ts), and hooks that poll them.
 */
import { type Live, useLive } from './live.ts'
import { RequestError, withQuery } from './request.ts'

/** The figures of an edge, of a service, or of one step in a series. `Requests` is 0 for TCP traffic. */
export interface TrafficFigures {
  readonly Requests: number
  /** Requests that got a 5xx response, a gRPC server error or no response, or timed out. */
  readonly Errors: number
  /** Requests, or TCP connections, that an intention denied. They are not errors. */
  readonly Denied: number
  readonly Connections: number
  readonly FailedConnections: number
  readonly OpenConnections: number
  readonly BytesSent: number
  readonly BytesReceived: number
  /** The time by which to divide a count to get its rate. */
  readonly DurationMs: number
  readonly RequestsPerSecond: number
  readonly SuccessRate: number | null
  readonly P50Ms: number | null
  readonly P95Ms: number | null
  readonly P99Ms: number | null
}

/** The calls from one service to another. `Source` is empty for the sum of the callers that the token may not read. */
export interface TrafficEdge {
  readonly Source: string
  readonly SourceDatacenter: string
  readonly Destination: string
  readonly DestinationDatacenter: string
  readonly Figures: TrafficFigures
}

/** The calls that one service received in one datacenter. */
export interface ServiceTraffic {
  readonly Service: string
  readonly Datacenter: string
  readonly Figures: TrafficFigures
}

/** How completely one datacenter's callers are covered. */
export interface TrafficCoverage {
  readonly Datacenter: string
  /** `ok`, `partial`, `unreachable`, `unsupported`, `disabled` or `forbidden`. */
  readonly Status: string
  readonly Detail: string
  readonly SinceMs: number
  readonly Proxies: number
  readonly SilentServices: readonly string[] | null
  readonly IsTruncated: boolean
  /** Whether the token may not read every service there. */
  readonly IsFiltered: boolean
}

/** The traffic of the federation in one period. */
export interface TrafficSummary {
  readonly StartMs: number
  readonly EndMs: number
  readonly Datacenters: readonly TrafficCoverage[] | null
  readonly Services: readonly ServiceTraffic[] | null
  readonly Edges: readonly TrafficEdge[] | null
}

/** One step of a series. */
export interface TrafficStep {
  readonly StartMs: number
  readonly EndMs: number
  readonly Figures: TrafficFigures
}

/** The calls that a service received and made, oldest first. */
export interface TrafficSeries {
  readonly Datacenters: readonly TrafficCoverage[] | null
  readonly Inbound: readonly TrafficStep[] | null
  readonly Outbound: readonly TrafficStep[] | null
  /** The figures over all steps. */
  readonly InboundTotal: TrafficFigures
  readonly OutboundTotal: TrafficFigures
}

/** The parameters of a traffic query. The server that serves the UI asks all datacenters, so there is no `dc`. */
export type TrafficQuery = {
  /** A duration from `5s` to `1h`. */
  readonly window?: string | undefined
  readonly service?: string | undefined
  readonly namespace?: string | undefined
  readonly datacenter?: string | undefined
  /** Asks for one edge for each pair of datacenters, without service names. */
  readonly group?: 'datacenter'
}

const EARLIER_RELEASE = new RequestError(
  404,
  'The server that responded runs an earlier release of Hanse, which does not collect traffic.',
)

/** During a rolling upgrade, a load balancer can send the request to a server that does not have the route. */
function usePolled<T>(path: string, query: TrafficQuery): Live<T> {
  const live = useLive<T>(withQuery(path, query), { polls: true })
  return live.error?.status === 404 ? { ...live, error: EARLIER_RELEASE } : live
}

/** Watches the services and edges that match a query. */
export function useTraffic(query: TrafficQuery = {}): Live<TrafficSummary> {
  return usePolled('/v1/internal/traffic', query)
}

/** Watches one service's traffic over time. */
export function useTrafficSeries(query: TrafficQuery & { readonly service: string }): Live<TrafficSeries> {
  return usePolled('/v1/internal/traffic/series', query)
}
