/**
 * Stats sinks that Envoy pushes its metrics to: StatsD, DogStatsD and the telemetry collector.
 */
import { isIP } from 'node:net'
import { withoutBrackets } from '#base'
import { telemetryCollectorSocketPath } from '#mesh'
import { type Message, packAny } from '../messages.ts'
import type { Cluster } from '../resources/kinds.ts'
import { type BootstrapSettings, invalidSettingError } from './settings.ts'
import { singleEndpointCluster } from './static-resources.ts'

type StatsSink = Message<'envoy.config.metrics.v3.StatsSink'>
type Address = Message<'envoy.config.core.v3.Address'>

/** Sinks, and the clusters that they need. */
export interface StatsSinks {
  readonly sinks: readonly StatsSink[]
  readonly clusters: readonly Cluster[]
}

const COLLECTOR_CLUSTER = 'consul_telemetry_collector_loopback'
/** The setting, the name and the message type of each kind of StatsD sink. */
const STATSD_SINKS = [
  ['envoy_statsd_url', 'envoy.stat_sinks.statsd', 'envoy.config.metrics.v3.StatsdSink'],
  ['envoy_dogstatsd_url', 'envoy.stat_sinks.dog_statsd', 'envoy.config.metrics.v3.DogStatsdSink'],
] as const

/**
 * Builds the configured sinks.
 *
 * @throws BOOTSTRAP_SETTING
 */
export function buildStatsSinks(settings: BootstrapSettings, proxyId: string): StatsSinks {
  const statsd = STATSD_SINKS.flatMap(([key, name, type]) => {
    const address = sinkAddress(settings, key)
    return address ? [{ name, typed_config: packAny(type, { address }) }] : []
  })
  const folder = settings.text('envoy_telemetry_collector_bind_socket_dir')
  const sinks = [...settings.messages('envoy_extra_stats_sinks_json'), ...statsd]
  if (folder === undefined) return { sinks, clusters: [] }
  const collector = collectorCluster(telemetryCollectorSocketPath(folder, proxyId))
  return { sinks: [...sinks, COLLECTOR_SINK], clusters: [collector] }
}

const collectorCluster = (path: string) =>
  singleEndpointCluster('internal', { pipe: { path } }, { name: COLLECTOR_CLUSTER, protocol: 'grpc' })

const COLLECTOR_SINK: StatsSink = {
  name: 'envoy.stat_sinks.metrics_service',
  typed_config: packAny('envoy.config.metrics.v3.MetricsServiceConfig', {
    transport_api_version: 'V3',
    grpc_service: { envoy_grpc: { cluster_name: COLLECTOR_CLUSTER } },
    emit_tags_as_labels: true,
  }),
}

/** Parses a sink's URL. A UDP sink needs an IP address, because Envoy does not resolve host names for sinks. */
function sinkAddress(settings: BootstrapSettings, key: string): Address | undefined {
  const url = settings.url(key)
  if (url === undefined) return undefined
  if (url.protocol === 'unix:' && key === 'envoy_dogstatsd_url') return { pipe: { path: url.pathname } }
  const host = withoutBrackets(url.hostname)
  if (url.protocol !== 'udp:' || isIP(host) === 0 || url.port === '') {
    throw invalidSettingError(key, `"${url.href}" is not a udp:// URL with an IP address and a port`)
  }
  return { socket_address: { address: host, port_value: Number(url.port), protocol: 'UDP' } }
}
