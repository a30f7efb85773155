/**
 * Observed service traffic: the response types of the two traffic API endpoints (src/codec/shapes/traffic.ts), and
 * hooks that poll those endpoints.
 */
import { type LiveQueryState, useLiveQuery } from './live.ts'
import { withQueryParams } from './request.ts'

/**
 * Traffic metrics for an edge (a caller and callee pair), a service, or one interval of a time series. `Requests` is 0
 * for TCP traffic.
 */
export interface TrafficStats {
  readonly Requests: number
  /** The number of requests that failed: a 5xx response, a gRPC server error, a timeout, or no response. */
  readonly Errors: number
  /** Requests, or TCP connections, that an intention denied. They are not errors. */
  readonly Denied: number
  readonly Connections: number
  readonly FailedConnections: number
  readonly OpenConnections: number
  readonly BytesSent: number
  readonly BytesReceived: number
  /** The length of the measured period. Divide a count by this duration to get a rate. */
  readonly DurationMs: number
  readonly RequestsPerSecond: number
  readonly SuccessRate: number | null
  readonly P50Ms: number | null
  readonly P95Ms: number | null
  readonly P99Ms: number | null
  /** The number of responses for each HTTP status and gRPC failure. */
  readonly Statuses?: Readonly<Record<string, number>>
}

/**
 * The calls from one service to another. Callers that the ACL token cannot read are combined into an edge with an empty
 * `Source`.
 */
export interface TrafficEdge {
  readonly Source: string
  readonly SourceDatacenter: string
  readonly Destination: string
  readonly DestinationDatacenter: string
  readonly Figures: TrafficStats
}

/** Returns the cluster peer that the datacenter of an edge names, as `peer:NAME`; otherwise empty. */
export const peerOfLocation = (datacenter: string): string => /^peer:(.*)$/.exec(datacenter)?.[1] ?? ''

/** The calls that one service received in one datacenter. */
export interface ServiceTraffic {
  readonly Service: string
  readonly Datacenter: string
  readonly Figures: TrafficStats
}

/** The calls that one pod or other instance received. */
export interface InstanceTraffic extends ServiceTraffic {
  readonly Node: string
  readonly Instance: string
}

/** The plaintext connections from one address to one port. */
export interface OutsideCaller {
  readonly Service: string
  readonly Datacenter: string
  readonly Port: number
  /** Empty for the sum of the addresses beyond the limit. */
  readonly Address: string
  readonly Origin: string
  readonly IsRefused?: boolean
  readonly Caller: string
  readonly Connections: number
  readonly LastMs: number
}

/** The connections from one service to one destination outside the mesh. */
export interface EgressCall {
  readonly Service: string
  readonly Datacenter: string
  readonly Namespace: string
  readonly ServerName: string
  /** Empty for the sum of the destinations beyond the limit. */
  readonly Address: string
  readonly Port: number
  /** A service without sidecars that a route leads to. `Port` is then 0. */
  readonly RouteBackend?: string
  readonly IsBlocked: boolean
  readonly Connections: number
  readonly LastMs: number
}

/**
 * The traffic collection status of one datacenter, which shows whether any calls from that datacenter may be missing.
 */
export interface TrafficCoverage {
  readonly Datacenter: string
  /** `ok`, `partial`, `unreachable`, `unsupported`, `disabled` or `forbidden`. */
  readonly Status: string
  readonly Detail: string
  readonly SinceMs: number
  readonly Proxies: number
  readonly SilentServices: readonly string[] | null
  readonly IsTruncated: boolean
  /** Whether ACLs may hide some of this datacenter's services from the token. */
  readonly IsFiltered: boolean
  readonly LacksInstances?: boolean
  readonly IsEgressTruncated?: boolean
}

/** The traffic of the federation in one period. */
export interface TrafficSummary {
  readonly StartMs: number
  readonly EndMs: number
  readonly Datacenters: readonly TrafficCoverage[] | null
  readonly Services: readonly ServiceTraffic[] | null
  readonly Edges: readonly TrafficEdge[] | null
  readonly Instances?: readonly InstanceTraffic[]
  readonly OutsideCallers?: readonly OutsideCaller[]
  readonly Egress?: readonly EgressCall[]
}

/** One interval of a traffic time series. */
export interface TrafficSeriesPoint {
  readonly StartMs: number
  readonly EndMs: number
  readonly Figures: TrafficStats
}

/** Time series of a service's inbound and outbound traffic, oldest interval first. */
export interface TrafficSeries {
  readonly Datacenters: readonly TrafficCoverage[] | null
  readonly Inbound: readonly TrafficSeriesPoint[] | null
  readonly Outbound: readonly TrafficSeriesPoint[] | null
  /** The metrics aggregated over all intervals. */
  readonly InboundTotal: TrafficStats
  readonly OutboundTotal: TrafficStats
}

/** The parameters of a traffic query. There is no `dc` parameter, because the server always queries all datacenters. */
export type TrafficQuery = {
  /** A duration from `5s` to `1h`. */
  readonly window?: string | undefined
  readonly service?: string | undefined
  readonly namespace?: string | undefined
  readonly datacenter?: string | undefined
  /** Aggregates the results into one edge per pair of datacenters, without service names. */
  readonly group?: 'datacenter'
  readonly pods?: 'true'
}

function usePolled<T>(path: string, query: TrafficQuery): LiveQueryState<T> {
  return useLiveQuery<T>(withQueryParams(path, query), { polls: true })
}

/** Watches the services and edges that match a query. */
export function useTraffic(query: TrafficQuery = {}): LiveQueryState<TrafficSummary> {
  return usePolled('/v1/internal/traffic', query)
}

/** Watches one service's traffic over time. */
export function useTrafficSeries(query: TrafficQuery & { readonly service: string }): LiveQueryState<TrafficSeries> {
  return usePolled('/v1/internal/traffic/series', query)
}
