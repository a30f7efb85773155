/**
 * Constants for traffic reports, shared by the Envoy bootstrap generator and the server.
 */
import { ENVOY_METHODS } from '#net'

/** The gRPC method of Envoy's metrics service. */
export const STREAM_METRICS_METHOD_PATH = ENVOY_METHODS.metrics
/** The gRPC method of Envoy's access log service. */
export const STREAM_ACCESS_LOGS_METHOD_PATH = ENVOY_METHODS.accessLogs

/**
 * The bootstrap's cluster for the Hanse servers. If traffic reports are enabled, the cluster adds the proxy's
 * credentials to every call.
 */
export const XDS_SERVER_CLUSTER = 'local_agent'
/** The key in Envoy's node metadata that is "true" if the bootstrap enables traffic reports. */
export const TRAFFIC_REPORTS_METADATA_KEY = 'hanse_reports'

/** The Envoy extension that filters access logs with an expression. */
export const CEL_FILTER = 'envoy.access_loggers.extension_filters.cel'
/**
 * The Envoy extensions that denial logs require. An Envoy that lacks any of them would reject every listener that logs
 * denials.
 */
export const DENIAL_LOG_EXTENSIONS = [CEL_FILTER, 'envoy.access_loggers.http_grpc', 'envoy.access_loggers.tcp_grpc']

/**
 * Maximum size of one report message. Envoy sends about 10 kB for each upstream that it has called, and less for unused
 * upstreams.
 */
export const MAX_TRAFFIC_REPORT_BYTES = 4 * 1024 * 1024

/** Maps the Envoy cluster statistics that the server reads to their field names in ClusterStats. */
export const CLUSTER_STAT_FIELDS = {
  upstream_rq_completed: 'responses',
  upstream_rq_5xx: 'errors',
  upstream_rq_timeout: 'timeouts',
  upstream_rq_total: 'attempts',
  upstream_rq_time: 'latency',
  upstream_cx_total: 'connections',
  upstream_cx_connect_fail: 'connectFailures',
  upstream_cx_none_healthy: 'noEndpoint',
  upstream_cx_active: 'openConnections',
  upstream_cx_tx_bytes_total: 'bytesSent',
  upstream_cx_rx_bytes_total: 'bytesReceived',
} as const

/** The counter of an upstream's HTTP connection manager for connections whose bytes are not HTTP. */
export const PROTOCOL_ERROR_STAT = 'downstream_cx_protocol_error'

/** Maps the overflow counters of a cluster's circuit breakers to their limits. */
export const CLUSTER_LIMIT_STATS = {
  upstream_cx_overflow: 'MaxConnections',
  upstream_rq_pending_overflow: 'MaxPendingRequests',
  upstream_rq_active_overflow: 'MaxConcurrentRequests',
} as const

/** Maps the counters of a sidecar's inbound filters to their limits. */
export const INBOUND_LIMIT_STATS = {
  'connection_limit.inbound_connection_limit.limited_connections': 'MaxInboundConnections',
  'local_ratelimit.http_local_rate_limit.enforced': 'RateLimits',
} as const

/** The gauge with a certificate's expiry, in `<listener or cluster>.ssl.certificate.<SDS secret>`. */
export const CERTIFICATE_EXPIRY_STAT = 'expiration_unix_time_seconds'
/** Matches that scope for a certificate that a user has supplied, and captures the secret's name. */
export const SUPPLIED_CERTIFICATE_SCOPE = /\.ssl\.certificate\.((?:certificate|authority|client):.+)/
