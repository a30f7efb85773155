/**
 * Makes Envoy report its traffic to the Hanse servers, with a metrics service sink.
 *
 * The sink has no filter, and sends every used statistic at each flush. Only the short list (short-stats.ts) makes the
 * reports small. An upstream Lua filter could shrink them too, but Envoy crashes at exit if a gRPC stream with such a
 * filter is still open.
 */
import { type Message, packAny } from '../messages.ts'
import { XDS_SERVER_CLUSTER } from '../traffic/protocol.ts'

/**
 * The stats sink for traffic reports. Counters are sent as deltas, so a server can process a report without
 * having seen earlier reports.
 */
export const TRAFFIC_STATS_SINK: Message<'envoy.config.metrics.v3.StatsSink'> = {
  name: 'envoy.stat_sinks.metrics_service',
  typed_config: packAny('envoy.config.metrics.v3.MetricsServiceConfig', {
    transport_api_version: 'V3',
    grpc_service: { envoy_grpc: { cluster_name: XDS_SERVER_CLUSTER } },
    report_counters_as_deltas: true,
    histogram_emit_mode: 'SUMMARY',
  }),
}
