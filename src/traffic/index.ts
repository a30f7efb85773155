/**
 * traffic/: stores the last hour of the traffic metrics that proxies report, and merges the query results of several
 * servers. This module does no I/O.
 */

export { limitConnectionRecords, MAX_CONNECTION_RECORDS_PER_RESPONSE } from './connection-records.ts'
export type { EdgeServicePair } from './edge-counters.ts'
export {
  type EgressCalls,
  type EgressSample,
  isValidEgressCall,
  mergeEgressCalls,
  toEgressServerName,
} from './egress-calls.ts'
export { GRPC_SERVER_ERRORS } from './grpc-errors.ts'
export { type InstanceTrafficStore, parseInstanceSource } from './instances.ts'
export { isValidRateLimitRecord, type LimitedCallers, mergeRateLimitRecords } from './limited-callers.ts'
export {
  isValidOutsideCaller,
  mergeOutsideCallers,
  type OutsideCallerSample,
  type OutsideCallers,
} from './outside-callers.ts'
export {
  isProxyLimit,
  mergeReachedLimits,
  type ProxyLimit,
  REACHED_LIMIT_TTL_MS,
  type ReachedLimits,
} from './reached-limits.ts'
export { isValidTrafficPeer, MAX_LATENCY_POINTS, MAX_PEER_NAME_LENGTH, MAX_SAMPLES_PER_REPORT } from './samples.ts'
export { LatencySketch } from './sketch.ts'
export { computeTrafficStats, mergeEdgeCounters, sanitizeDatacenterCounters } from './statistics.ts'
export { isCountedStatus, isGrpcStatus } from './statuses.ts'
export {
  proxyInstanceKey,
  type ReportingProxyIdentity,
  TRAFFIC_LIMITS,
  type TrafficSink,
  TrafficStore,
} from './store.ts'
export { type ServiceReadAuthorizer, TRAFFIC_METRICS } from './totals.ts'
export {
  alignQueryWindow,
  chartStepBoundaries,
  MAX_QUERY_WINDOW_MS,
  MAX_SERIES_STEPS,
  TRAFFIC_REPORT_INTERVAL_MS,
} from './windows.ts'
