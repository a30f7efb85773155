/**
 * Resolves a proxy's tracing and access logs. A server can turn them on for all of its Envoys, but a proxy's own
 * settings and `proxy-defaults` take precedence.
 */

import { isIP } from 'node:net'
import { errorMessageOf, formatHostPort, type HostPort } from '#base'
import { AccessLogs } from '#codec'
import type { EnvoyFeatures, ProxyConfig } from '#mesh'
import { packAny } from '../messages.ts'
import { PATH_WITHOUT_QUERY, tryParseJsonObject } from './access-logs.ts'
import { buildCluster, inlineEndpoints } from './cluster.ts'
import type { Cluster } from './kinds.ts'
import type { ProxyTelemetry } from './listener-settings.ts'
import { dnsClusterSettings } from './outbound/discovery.ts'
import type { RenderContext } from './render-context.ts'
import { OWN_IDENTITY } from './sidecar-parts.ts'
import { buildEnvoyAddress } from './values.ts'

/** The server settings `traffic.access_logs` and `traffic.tracing`. */
export interface TelemetryDefaults {
  readonly accessLogs: boolean
  /** Unset if tracing is off. `collector` receives OTLP over gRPC, without TLS. */
  readonly tracing?: { readonly collector: HostPort; readonly samplingPercent: number } | undefined
}

const COLLECTOR_CLUSTER = 'hanse_otlp_collector'
/** The keys of a proxy's `Config` with which users set up their own tracer. */
const OWN_TRACING_KEYS = ['envoy_listener_tracing_json', 'envoy_tracing_json']
const TRACING = 'envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager.Tracing'

/** Replaces Envoy's own tag, which has the query. */
const URL_WITHOUT_QUERY = {
  tag: 'http.url',
  value: `%REQ(X-FORWARDED-PROTO)%://%REQ(:AUTHORITY)%${PATH_WITHOUT_QUERY}`,
}

/** Reads `service.name` from the variable that the injector sets, so that all services can share a listener. */
const FROM_ENVIRONMENT = {
  name: 'envoy.tracers.opentelemetry.resource_detectors.environment',
  typed_config: packAny(
    'envoy.extensions.tracers.opentelemetry.resource_detectors.v3.EnvironmentResourceDetectorConfig',
    {},
  ),
}

/** Combines a proxy's own settings with the server's defaults, and reports the settings that are invalid. */
export function resolveTelemetry(
  config: ProxyConfig,
  defaults: TelemetryDefaults | undefined,
  { envoy, isFallback, messages, onProblem }: RenderContext,
): ProxyTelemetry {
  const { AccessLogs: own, Config } = config
  if (isFallback) return { accessLogs: { ...own, Enabled: false } }
  const report = (reason: string) => onProblem({ kind: 'listeners', names: [], reason })
  if (own.JSONFormat !== '' && !tryParseJsonObject(own.JSONFormat)) {
    report('AccessLogs.JSONFormat is not a JSON object: using the default log format')
  }
  const accessLogs = defaults?.accessLogs && !own.Enabled ? AccessLogs.of({ Enabled: true }) : own
  const tracing = Config['envoy_listener_tracing_json']
  if (typeof tracing !== 'string' || tracing === '') {
    const tracer = Config['envoy_tracing_json'] ? { hasBootstrapTracer: true as const } : {}
    return { accessLogs, ...tracer, ...buildDefaultTracing(config, defaults, envoy) }
  }
  try {
    return { accessLogs, tracing: messages.read(TRACING, tracing) }
  } catch (error) {
    report(`envoy_listener_tracing_json: ${errorMessageOf(error)}`)
    return { accessLogs }
  }
}

/**
 * Returns the default tracer and its cluster; undefined if tracing is off, if the proxy has its own tracer, or for a
 * mesh gateway (which handles no HTTP).
 */
function buildDefaultTracing(
  { Kind, Service, Config }: ProxyConfig,
  defaults: TelemetryDefaults | undefined,
  envoy: EnvoyFeatures,
): Pick<ProxyTelemetry, 'meshTracing' | 'collector'> | undefined {
  if (!defaults?.tracing || Kind === 'mesh-gateway' || OWN_TRACING_KEYS.some((key) => Config[key])) return undefined
  const { collector, samplingPercent } = defaults.tracing
  const authority = formatHostPort(collector.host, collector.port)
  const typed_config = packAny('envoy.config.trace.v3.OpenTelemetryConfig', {
    ...(Service === OWN_IDENTITY ? { resource_detectors: [FROM_ENVIRONMENT] } : { service_name: Service }),
    grpc_service: { envoy_grpc: { cluster_name: COLLECTOR_CLUSTER, authority }, timeout: '5s' },
  })
  const provider = { name: 'envoy.tracers.opentelemetry', typed_config }
  const url = envoy.formatsSpanTags ? { custom_tags: [URL_WITHOUT_QUERY] } : { max_path_tag_length: 0 }
  return {
    meshTracing: { random_sampling: { value: samplingPercent }, provider, ...url },
    collector: collectorCluster(collector),
  }
}

/**
 * Returns the cluster for the OTLP collector. Spans go directly to the collector, because transparent proxy rules do
 * not redirect Envoy's own connections.
 */
function collectorCluster({ host, port }: HostPort): Cluster {
  const address = buildEnvoyAddress({ Address: host, Port: port })
  const load_assignment = inlineEndpoints(COLLECTOR_CLUSTER, [{ address }])
  return buildCluster('auxiliary', {
    name: COLLECTOR_CLUSTER,
    ...(isIP(host) === 0
      ? // A name that resolves slowly must not delay the proxy's listeners.
        { ...dnsClusterSettings('STRICT_DNS', load_assignment), wait_for_warm_on_init: false }
      : { type: 'STATIC', load_assignment }),
    protocol: 'grpc',
  })
}
