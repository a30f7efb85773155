/**
 * Schemas of observed service traffic: what proxies report, and what queries return.
 *
 * Service names are qualified (`<namespace>_<service>`), and a sidecar's traffic is attributed to its service. Times
 * are milliseconds since the epoch.
 */
import {
  bool,
  bytes,
  float,
  jsonOmitEmpty,
  list,
  map,
  pointer,
  string,
  struct,
  uint,
  wireOmitEmpty,
  withJsonCodec,
} from '../schema/schema.ts'
import { OutsideCaller } from './namespace-policy.ts'

const PEER_PREFIX = 'peer:'

/**
 * Returns what traffic records have in place of the datacenter of a cluster peer's service. No datacenter's name has a
 * colon, and unlike a field of its own, no older server or client can drop it.
 */
export const peerLocation = (peer: string): string => `${PEER_PREFIX}${peer}`

/** Returns the cluster peer that the datacenter of a traffic record names; empty for a datacenter of the federation. */
export const peerOfLocation = (datacenter: string): string =>
  datacenter.startsWith(PEER_PREFIX) ? datacenter.slice(PEER_PREFIX.length) : ''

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
  /** Those of `FailedConnections` that the caller's Envoy closed, because the port is HTTP and the bytes were not. */
  ProtocolErrors: jsonOmitEmpty(wireOmitEmpty(uint)),
  /** Connections that were open at the end of the period. */
  OpenConnections: uint,
  /** Bytes from the caller to the callee. */
  BytesSent: uint,
  BytesReceived: uint,
}

/** One point of a latency distribution: `Count` requests took about `Ms` milliseconds. */
export const LatencyPoint = struct('LatencyPoint', { Ms: float, Count: float })
export type LatencyPoint = ReturnType<typeof LatencyPoint.of>

/** `Count` responses had this HTTP status, or this gRPC status if `Code` is below 100. */
export const StatusCount = struct('StatusCount', { Code: uint, Count: uint })
export type StatusCount = ReturnType<typeof StatusCount.of>

/** The traffic between the reporting proxy's service and one other service, since the previous report. */
export const TrafficSample = struct('TrafficSample', {
  Peer: string,
  PeerDatacenter: string,
  /**
   * The direction of the traffic. If true, `Peer` is the caller and only denials are reported: `Denied` counts them,
   * and `Requests` is the number of denials that were HTTP requests. If false, `Peer` is the callee: `Denied` counts
   * the calls that the reporting proxy recognized as denied, and `Requests` excludes those calls. A cluster peer's proxies
   * report nothing, so an inbound sample of its service has the admitted calls too.
   */
  IsInbound: bool,
  ...counts,
  Latency: list(LatencyPoint),
  Statuses: jsonOmitEmpty(list(StatusCount)),
})
export type TrafficSample = ReturnType<typeof TrafficSample.of>

/**
 * The traffic counters for one edge (a source and destination service) in one time interval of a query. Servers
 * exchange and merge these records.
 */
export const TrafficEdgeCounters = struct('EdgeTally', {
  Source: string,
  SourceDatacenter: string,
  Destination: string,
  DestinationDatacenter: string,
  /** The index of the time interval within the query window. Always 0 in a summary query. */
  Step: uint,
  OpenConnections: uint,
  Requests: uint,
  Errors: uint,
  Connections: uint,
  FailedConnections: uint,
  ProtocolErrors: wireOmitEmpty(uint),
  BytesSent: uint,
  BytesReceived: uint,
  /** Calls that the caller's proxy recognized as denied by an intention. They are not included in `Requests`. */
  DeniedAtCaller: uint,
  DeniedAtCallee: uint,
  /** How many of `DeniedAtCallee` were HTTP requests. */
  DeniedRequests: uint,
  /** The latency histogram in its binary encoding. */
  Latency: bytes,
  /** The number of responses with each status, in their binary encoding. */
  Statuses: wireOmitEmpty(bytes),
})
export type TrafficEdgeCounters = ReturnType<typeof TrafficEdgeCounters.of>

/** How often a proxy has reached a limit since its previous report. `Upstream` is set for an upstream's limit. */
export const LimitSample = struct('LimitSample', { Limit: string, Upstream: string, Count: uint })
export type LimitSample = ReturnType<typeof LimitSample.of>

/** The body of `PUT /v1/internal/proxy-traffic/:id`: the traffic report of a built-in sidecar. */
export const TrafficReport = struct('TrafficReport', {
  Samples: list(TrafficSample),
  Limits: jsonOmitEmpty(list(LimitSample)),
})
export type TrafficReport = ReturnType<typeof TrafficReport.of>

/** It is not copied for JSON, because V8 would give each copy with a key like 503 an array of 6 kB. */
const statusCounts = withJsonCodec(map(uint), { toJson: (value) => value, fromJson: map(uint).fromJson })

/** Traffic statistics for a pair of services (an edge), for one service, or for one interval of a time series. */
export const TrafficStats = struct('TrafficFigures', {
  ...counts,
  /**
   * The length of the period, excluding any time before collection began. Divide a count by this value to get a rate.
   */
  DurationMs: uint,
  RequestsPerSecond: float,
  /** The share of requests, from 0 to 1, that were neither errors nor denied; null without requests. */
  SuccessRate: pointer(float),
  /** Latency percentiles as the caller's proxy saw them; null without responses. */
  P50Ms: pointer(float),
  P95Ms: pointer(float),
  P99Ms: pointer(float),
  /**
   * The number of responses for each HTTP status ("503") and each gRPC failure ("UNAVAILABLE"). A gRPC failure also has
   * an HTTP status. Built-in sidecars count no statuses.
   */
  Statuses: jsonOmitEmpty(statusCounts),
})
export type TrafficStats = ReturnType<typeof TrafficStats.of>

/**
 * The calls from one service to another. Callers that the ACL token may not read are aggregated into an edge with an
 * empty `Source`.
 */
export const TrafficEdge = struct('TrafficEdge', {
  Source: string,
  SourceDatacenter: string,
  Destination: string,
  DestinationDatacenter: string,
  Figures: TrafficStats,
})
export type TrafficEdge = ReturnType<typeof TrafficEdge.of>

/** The calls that one service received in one datacenter. */
export const ServiceTraffic = struct('ServiceTraffic', { Service: string, Datacenter: string, Figures: TrafficStats })
export type ServiceTraffic = ReturnType<typeof ServiceTraffic.of>

/** The calls that a sidecar passed to one instance of a service. `Instance` is a pod's name, or a service ID. */
export const InstanceTraffic = struct('InstanceTraffic', {
  Service: string,
  Datacenter: string,
  Node: string,
  Instance: string,
  Figures: TrafficStats,
})
export type InstanceTraffic = ReturnType<typeof InstanceTraffic.of>

/** The connections from one service to one destination outside the mesh. */
export const EgressCall = struct('EgressCall', {
  /** The caller's identity. */
  Service: string,
  Datacenter: string,
  /** The namespace of the caller's pods; empty outside Kubernetes. */
  Namespace: string,
  /** The TLS server name that the application sent, if any. Nothing has verified it. */
  ServerName: string,
  /** With a server name, its latest address. Empty in the record that sums up the destinations beyond the limit. */
  Address: string,
  Port: uint,
  /** A service without sidecars to which a route has sent the calls. Such a record has no address, and `Port` is 0. */
  RouteBackend: jsonOmitEmpty(wireOmitEmpty(string)),
  /** Whether the sidecar closed the connections. Otherwise it passed them through in audit mode. */
  IsBlocked: bool,
  /** The connections since `FirstMs`, whatever the query's window. On a port with an HTTP Destination, the requests. */
  Connections: uint,
  FirstMs: uint,
  /** When a connection was last known to be open. */
  LastMs: uint,
})
export type EgressCall = ReturnType<typeof EgressCall.of>

const limitedCaller = {
  Service: string,
  Datacenter: string,
  /** Empty for the total of all callers, or of a gateway's clients. */
  Caller: string,
  CallerDatacenter: string,
  FirstMs: uint,
  LastMs: uint,
}
/** The requests that a service's rate limits rejected between `FirstMs` and `LastMs`. A flood is not counted in full. */
export const RateLimitedCaller = struct('RateLimitedCaller', { ...limitedCaller, Requests: uint })
export type RateLimitedCaller = ReturnType<typeof RateLimitedCaller.of>
/** The same between servers, where all records of logged calls have their count in `Connections`. */
export const RateLimitRecord = struct('RateLimitRecord', { ...limitedCaller, Connections: uint })
export type RateLimitRecord = ReturnType<typeof RateLimitRecord.of>

/** Describes how complete the traffic data is for calls that originate in one datacenter. */
export const TrafficCoverage = struct('TrafficCoverage', {
  Datacenter: string,
  /**
   * `ok`; `partial` if some of the datacenter's servers did not respond; `unreachable`; `unsupported` for Consul;
   * `disabled`; or `forbidden` if the datacenter rejects the token.
   */
  Status: string,
  /** The reason for a status other than `ok`. */
  Detail: string,
  /**
   * The time since which all of the datacenter's servers have been collecting traffic data. Earlier traffic may be
   * missing.
   */
  SinceMs: uint,
  /** The number of proxies that currently report traffic. */
  Proxies: uint,
  /**
   * The mesh services with at least one instance that does not report traffic. Calls from those instances are missing.
   * Only services that the token may read are listed.
   */
  SilentServices: list(string),
  /** Whether the traffic of some service pairs (edges) is missing from the period because a limit was reached. */
  IsTruncated: bool,
  /**
   * True if the ACL token lacks read access to some services. Calls to those services are omitted from the response
   * entirely.
   */
  IsFiltered: bool,
  /** Whether this is the datacenter of the server that received the query. */
  IsLocal: bool,
  /** The action for calls that match no intention: `allow` or `deny`. Empty if the datacenter did not respond. */
  DefaultIntentionPolicy: string,
  /** Whether requested instances are missing, because a server reached a limit. */
  LacksInstances: jsonOmitEmpty(bool),
  /** Whether records of egress were dropped at a limit. */
  IsEgressTruncated: jsonOmitEmpty(bool),
})
export type TrafficCoverage = ReturnType<typeof TrafficCoverage.of>

/**
 * The response of `GET /v1/internal/traffic`, with the parameters `window` (5s to 1h, default 1m), `end` (a time,
 * default now), `service`, `namespace` and `datacenter`. The last three are filters: they select the matching services,
 * and the edges whose source or destination matches. With `group=datacenter`, `Services` is empty, and each edge is the
 * total between two datacenters, without service names.
 */
export const TrafficSummary = struct('TrafficSummary', {
  StartMs: uint,
  EndMs: uint,
  Datacenters: list(TrafficCoverage),
  Services: list(ServiceTraffic),
  Edges: list(TrafficEdge),
  OutsideCallers: jsonOmitEmpty(list(OutsideCaller)),
  Egress: jsonOmitEmpty(list(EgressCall)),
  RateLimited: jsonOmitEmpty(list(RateLimitedCaller)),
  /** Only with the parameter `pods`. */
  Instances: jsonOmitEmpty(list(InstanceTraffic)),
})
export type TrafficSummary = ReturnType<typeof TrafficSummary.of>

/** The traffic statistics for one interval of a time series. */
export const TrafficSeriesPoint = struct('TrafficStep', { StartMs: uint, EndMs: uint, Figures: TrafficStats })
export type TrafficSeriesPoint = ReturnType<typeof TrafficSeriesPoint.of>

/**
 * The response of `GET /v1/internal/traffic/series`, with the parameters `service` (required), `datacenter`, `window`
 * and `end`: the calls that the service received and made, in consecutive steps, oldest first.
 */
export const TrafficSeries = struct('TrafficSeries', {
  Datacenters: list(TrafficCoverage),
  Inbound: list(TrafficSeriesPoint),
  Outbound: list(TrafficSeriesPoint),
  /** The statistics for the whole window. */
  InboundTotal: TrafficStats,
  OutboundTotal: TrafficStats,
})
export type TrafficSeries = ReturnType<typeof TrafficSeries.of>
