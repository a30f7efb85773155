/**
 * Makes Envoy report its traffic to the Hanse servers, with a metrics service sink.
 *
 * The sink sends every used statistic at each flush, and the server skips most of them. A statistics matcher would also
 * remove them from the user's own sinks and from Prometheus. An upstream Lua filter could shrink the reports, but Envoy
 * crashes at exit if a gRPC stream with such a filter is still open.
 */
import { type Message, typed } from '../messages.ts'
import type { HttpFilter } from '../resources/kinds.ts'
import { XDS_SERVER_CLUSTER } from '../traffic/protocol.ts'

/** The gRPC metadata that authenticates a proxy. */
export type Credentials = readonly { readonly key: string; readonly value: string }[]

/** Returns the sink. Counters are deltas, so that a server needs no earlier report to understand one. */
export const trafficSink = (credentials: Credentials): Message<'envoy.config.metrics.v3.StatsSink'> => ({
  name: 'envoy.stat_sinks.metrics_service',
  typed_config: typed('envoy.config.metrics.v3.MetricsServiceConfig', {
    transport_api_version: 'V3',
    grpc_service: { initial_metadata: credentials, envoy_grpc: { cluster_name: XDS_SERVER_CLUSTER } },
    report_counters_as_deltas: true,
    histogram_emit_mode: 'SUMMARY',
  }),
})

/**
 * Returns an upstream HTTP filter for the servers' cluster. It authenticates the access log of denials, so that the
 * listeners that configure that log contain no token.
 */
export const credentialsFilter = (credentials: Credentials): HttpFilter => ({
  name: 'envoy.filters.http.header_mutation',
  typed_config: {
    '@type': 'type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation',
    mutations: {
      request_mutations: credentials.map(({ key, value }) => ({
        // Envoy reads the value as a format string.
        append: { header: { key, value: value.replaceAll('%', '%%') }, append_action: 'ADD_IF_ABSENT' },
      })),
    },
  },
})
