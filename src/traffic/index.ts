/**
 * traffic/: stores the last hour of the traffic metrics that proxies report, and merges the query results of several
 * servers. This module does no I/O.
 */

export { computeTrafficStats, mergeEdgeCounters, sanitizeDatacenterCounters } from './figures.ts'
export { GRPC_SERVER_ERRORS } from './grpc-errors.ts'
export { isValidTrafficPeer, MAX_LATENCY_POINTS, MAX_PEER_NAME_LENGTH, MAX_REPORT_SAMPLES } from './samples.ts'
export { LatencySketch } from './sketch.ts'
export {
  proxyKey,
  TRAFFIC_LIMITS,
  type TrafficReporter,
  type TrafficSink,
  TrafficStore,
} from './store.ts'
export type { EdgeServicePair } from './tally.ts'
export { type ServiceReadAuthorizer, TRAFFIC_METRICS } from './totals.ts'
export { MAX_SERIES_STEPS, MAX_WINDOW_MS, REPORT_INTERVAL_MS, seriesBounds, windowBounds } from './windows.ts'
