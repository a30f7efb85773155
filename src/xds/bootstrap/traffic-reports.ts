/**
 * Makes Envoy report its traffic to the Hanse servers, with a metrics service sink.
 *
 * The sink has no filter, and sends every used statistic at each flush. Only the short list (short-stats.ts) makes the
 * reports small. An upstream Lua filter could shrink them too, but Envoy crashes at exit if a gRPC stream with such a
 * filter is still open.
 */
import { type Message, packAny } from '../messages.ts'
import type { HttpFilter } from '../resources/kinds.ts'
import { XDS_SERVER_CLUSTER } from '../traffic/protocol.ts'

/** The gRPC metadata that authenticates a proxy. */
export type GrpcAuthMetadata = readonly { readonly key: string; readonly value: string }[]

/**
 * Returns the stats sink for traffic reports. Counters are sent as deltas, so a server can process a report without
 * having seen earlier reports.
 */
export const trafficStatsSink = (credentials: GrpcAuthMetadata): Message<'envoy.config.metrics.v3.StatsSink'> => ({
  name: 'envoy.stat_sinks.metrics_service',
  typed_config: packAny('envoy.config.metrics.v3.MetricsServiceConfig', {
    transport_api_version: 'V3',
    grpc_service: { initial_metadata: credentials, envoy_grpc: { cluster_name: XDS_SERVER_CLUSTER } },
    report_counters_as_deltas: true,
    histogram_emit_mode: 'SUMMARY',
  }),
})

/**
 * Returns an upstream HTTP filter that adds the proxy's credentials to requests to the Hanse servers. The gRPC access
 * log for denied calls relies on this filter, so that listeners do not have to contain the ACL token.
 */
export const addCredentialsFilter = (credentials: GrpcAuthMetadata): HttpFilter => ({
  name: 'envoy.filters.http.header_mutation',
  typed_config: {
    '@type': 'type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation',
    mutations: {
      request_mutations: credentials.map(({ key, value }) => ({
        // Escape `%`, because Envoy reads the value as a format string.
        append: { header: { key, value: value.replaceAll('%', '%%') }, append_action: 'ADD_IF_ABSENT' },
      })),
    },
  },
})
