/**
 * Schemas of observed service traffic: what proxies report, and what queries return.
 *
 * Service names are qualified (`<namespace>_<service>`), and a sidecar's traffic is that of its service. Times are
 * milliseconds since the epoch.
 */
import { bool, bytes, float, list, pointer, string, struct, uint } from '../schema/schema.ts'

/** Counts over a period. `Requests` is 0 for TCP traffic. */
const counts = {
  Requests: uint,
  /** Requests that got a 5xx response, a gRPC server error or no response, or timed out. */
  Errors: uint,
  /** Requests, or TCP connections, that an intention denied. They are not errors. */
  Denied: uint,
  /** Connections that were opened in the period. */
  Connections: uint,
  /** Connection attempts that failed. */
  FailedConnections: uint,
  /** Connections that were open at the end of the period. */
  OpenConnections: uint,
  /** Bytes from the caller to the callee. */
  BytesSent: uint,
  BytesReceived: uint,
}

/** `Count` requests took about `Ms` milliseconds. */
export const LatencyPoint = struct('LatencyPoint', { Ms: float, Count: float })
export type LatencyPoint = ReturnType<typeof LatencyPoint.of>

/** The traffic between the reporting proxy's service and one other service, since the previous report. */
export const TrafficSample = struct('TrafficSample', {
  Peer: string,
  PeerDatacenter: string,
  /**
   * If true, the peer is the caller, and the sample has only `Denied` and, in `Requests`, how many of those were HTTP
   * requests. If false, `Denied` counts calls that the caller's proxy knows to be denied; `Requests` omits them.
   */
  IsInbound: bool,
  ...counts,
  Latency: list(LatencyPoint),
})
export type TrafficSample = ReturnType<typeof TrafficSample.of>

/** What one or more servers know of an edge in one step of a query. Servers exchange and merge these. */
export const EdgeTally = struct('EdgeTally', {
  Source: string,
  SourceDatacenter: string,
  Destination: string,
  DestinationDatacenter: string,
  /** The index of the step; 0 in a summary. */
  Step: uint,
  OpenConnections: uint,
  Requests: uint,
  Errors: uint,
  Connections: uint,
  FailedConnections: uint,
  BytesSent: uint,
  BytesReceived: uint,
  /** Calls that the caller's proxy knows to be denied. They are not among `Requests`. */
  DeniedAtCaller: uint,
  DeniedAtCallee: uint,
  /** How many of `DeniedAtCallee` were HTTP requests. */
  DeniedRequests: uint,
  /** A packed latency sketch. */
  Latency: bytes,
})
export type EdgeTally = ReturnType<typeof EdgeTally.of>

/** The body of `PUT /v1/internal/proxy-traffic/:id`, with which a built-in sidecar reports. */
export const TrafficReport = struct('TrafficReport', { Samples: list(TrafficSample) })
export type TrafficReport = ReturnType<typeof TrafficReport.of>

/** The figures of an edge, of a service, or of one step in a series. */
export const TrafficFigures = struct('TrafficFigures', {
  ...counts,
  /** The time by which to divide a count to get its rate: the period, without any part before collection began. */
  DurationMs: uint,
  RequestsPerSecond: float,
  /** The share of requests, from 0 to 1, that were neither errors nor denied; null without requests. */
  SuccessRate: pointer(float),
  /** Latency percentiles as the caller's proxy saw them; null without responses. */
  P50Ms: pointer(float),
  P95Ms: pointer(float),
  P99Ms: pointer(float),
})
export type TrafficFigures = ReturnType<typeof TrafficFigures.of>

/** The calls from one service to another. `Source` is empty for the sum of the callers that the token may not read. */
export const TrafficEdge = struct('TrafficEdge', {
  Source: string,
  SourceDatacenter: string,
  Destination: string,
  DestinationDatacenter: string,
  Figures: TrafficFigures,
})
export type TrafficEdge = ReturnType<typeof TrafficEdge.of>

/** The calls that one service received in one datacenter. */
export const ServiceTraffic = struct('ServiceTraffic', { Service: string, Datacenter: string, Figures: TrafficFigures })
export type ServiceTraffic = ReturnType<typeof ServiceTraffic.of>

/** How completely one datacenter's callers are covered. */
export const TrafficCoverage = struct('TrafficCoverage', {
  Datacenter: string,
  /**
   * `ok`; `partial` if some of its servers did not respond; `unreachable`; `unsupported` for Consul and earlier
   * releases; `disabled`; or `forbidden` if it does not accept the token.
   */
  Status: string,
  /** The cause, unless the status is `ok`. */
  Detail: string,
  /** Since when all of its servers have been collecting. Earlier traffic may be missing. */
  SinceMs: uint,
  /** The number of proxies that report now. */
  Proxies: uint,
  /** Readable mesh services with an instance that does not report, so that its calls are missing. */
  SilentServices: list(string),
  /** Whether a limit has dropped edges in the period. */
  IsTruncated: bool,
  /** Whether the token may not read every service. The calls to the others leave no trace in the response. */
  IsFiltered: bool,
  /** Whether this is the datacenter of the server that was asked. */
  IsLocal: bool,
  /** What the datacenter does with calls that match no intention: `allow` or `deny`. Empty if it did not respond. */
  DefaultIntentionPolicy: string,
})
export type TrafficCoverage = ReturnType<typeof TrafficCoverage.of>

/**
 * The response of `GET /v1/internal/traffic`, with the parameters `window` (5s to 1h, default 1m), `end` (a time,
 * default now), `service`, `namespace` and `datacenter`. A filter selects the services that match and the edges of
 * which one end matches. With `group=datacenter`, there are no services, and the edges have no service names and are
 * summed for each pair of datacenters.
 */
export const TrafficSummary = struct('TrafficSummary', {
  StartMs: uint,
  EndMs: uint,
  Datacenters: list(TrafficCoverage),
  Services: list(ServiceTraffic),
  Edges: list(TrafficEdge),
})
export type TrafficSummary = ReturnType<typeof TrafficSummary.of>

/** One step of a series. */
export const TrafficStep = struct('TrafficStep', { StartMs: uint, EndMs: uint, Figures: TrafficFigures })
export type TrafficStep = ReturnType<typeof TrafficStep.of>

/**
 * The response of `GET /v1/internal/traffic/series`, with the parameters `service` (required), `datacenter`, `window`
 * and `end`: the calls that the service received and made, in consecutive steps, oldest first.
 */
export const TrafficSeries = struct('TrafficSeries', {
  Datacenters: list(TrafficCoverage),
  Inbound: list(TrafficStep),
  Outbound: list(TrafficStep),
  /** The figures over all steps. */
  InboundTotal: TrafficFigures,
  OutboundTotal: TrafficFigures,
})
export type TrafficSeries = ReturnType<typeof TrafficSeries.of>
