/**
 * The listeners and clusters through which the kubelet and Prometheus reach a pod's application without mTLS. Each
 * listener serves a single path.
 */
import { GRPC_HEALTH_CHECK_PATH } from '#codec'
import {
  type LocalApp,
  POD_LISTENERS_CONFIG_KEY,
  type PodListener,
  parsePodListeners,
  primaryService,
  type SidecarConfig,
} from '#mesh'
import { packAny } from '../../messages.ts'
import { buildCluster, TCP_CONNECT_CHECK } from '../cluster.ts'
import { httpConnectionManager } from '../http-manager.ts'
import type { Cluster, Filter, HttpFilter, Listener } from '../kinds.ts'
import { buildEnvoyAddress, msToProtoDuration, NO_TIMEOUTS } from '../values.ts'
import { podListenerLuaFilter } from './kubelet-filter.ts'
import { localAppAtPort, localAppCluster, unverifiedTlsSocket } from './local-cluster.ts'
import { GRPC_STATUS_FILTER, HTTP_STATUS_FILTER } from './status-filters.ts'

/**
 * Minimum interval between Envoy's connection attempts for a TCP probe. Envoy also uses this interval while the port is
 * closed, because refused attempts do not affect the application.
 */
const MIN_CONNECT_INTERVAL_MS = 250

/** gRPC servers require ALPN. */
const GRPC_OVER_TLS = { transport_socket: unverifiedTlsSocket('h2') }

/** Returns the probe, lifecycle hook and metrics listeners in a sidecar's `Config`. */
export const configuredPodListeners = ({ Config }: SidecarConfig): readonly PodListener[] =>
  parsePodListeners(Config[POD_LISTENERS_CONFIG_KEY])

/** Returns the name of the cluster for a probe, lifecycle hook or metrics listener. */
export const podListenerClusterName = (listener: PodListener): string =>
  `exposed_cluster_${listener.port}_${appProtocolOf(listener)}`

/** Like the kubelet, Envoy uses the probe's protocol, regardless of the service's. */
function appProtocolOf({ kind, protocol }: PodListener): string {
  if (kind === 'connect') return 'tcp'
  if (kind === 'grpc') return 'grpcs'
  return protocol === 'https' || protocol === 'http2' ? protocol : 'http'
}

/** Returns the Envoy clusters for the pod's probe, lifecycle hook and metrics listeners. */
export function podListenerClusters(proxyConfig: SidecarConfig): Cluster[] {
  // If several listeners share a cluster, the last listener's settings win, so sort the shortest interval last.
  const listeners = configuredPodListeners(proxyConfig).toSorted((a, b) => b.delayMs - a.delayMs)
  return [...new Map(listeners.map((each) => [podListenerClusterName(each), each]))].map(([name, listener]) => {
    const app = localAppAtPort(primaryService(proxyConfig).Public.LocalApp, listener.port)
    if (listener.kind === 'connect') return connectCluster(name, app, listener)
    if (listener.kind === 'grpc') return localAppCluster('kubelet', name, app, 'grpc', GRPC_OVER_TLS)
    return localAppCluster('kubelet', name, app, appProtocolOf(listener))
  })
}

/**
 * Builds the cluster for a `tcpSocket` probe. Envoy only health-checks the port and routes no traffic to it, so no
 * client can send bytes to the application.
 */
function connectCluster(name: string, app: LocalApp, { delayMs }: PodListener): Cluster {
  const addresses = [...new Set([app.Address, app.FallbackAddress])].filter((each) => each !== '')
  const interval = msToProtoDuration(Math.max(delayMs, MIN_CONNECT_INTERVAL_MS))
  return buildCluster('kubelet', {
    name,
    connectTimeoutMs: 1_000,
    endpoints: addresses.map((Address) => ({ address: buildEnvoyAddress({ Address, Port: app.Port }) })),
    // Connect from loopback. MySQL blocks any other address after many empty connections, and blocking the pod IP would
    // also block mesh traffic.
    upstream_bind_config: {
      source_address: { address: '127.0.0.1', port_value: 0 },
      extra_source_addresses: [{ address: { address: '::1', port_value: 0 } }],
    },
    health_checks: [
      {
        ...TCP_CONNECT_CHECK,
        // This cluster has no traffic, so Envoy uses only the two `no_traffic_*` intervals.
        no_traffic_interval: msToProtoDuration(MIN_CONNECT_INTERVAL_MS),
        no_traffic_healthy_interval: interval,
        interval,
      },
    ],
  })
}

/** Returns the Envoy listeners for the pod's probes, lifecycle hooks and metrics. */
export function podListeners(proxyConfig: SidecarConfig): Listener[] {
  const { Address } = primaryService(proxyConfig).Public
  return configuredPodListeners(proxyConfig).map((listener) => ({
    // Use the same name as the listener of an exposed path on this port, so that switching between the two kinds
    // updates the listener in place.
    name: exposedPathListenerName(listener.target.split('?')[0] ?? '', Address, listener.listenerPort),
    address: buildEnvoyAddress({ Address, Port: listener.listenerPort }),
    filter_chains: [{ filters: [managerOf(listener)] }],
    traffic_direction: 'INBOUND',
  }))
}

/** Returns the name of a listener that serves a path without mTLS. */
export const exposedPathListenerName = (path: string, address: string, port: number): string =>
  `exposed_path_${path.replace(/[^a-zA-Z0-9]/g, '')}:${address}:${port}`

export const isExposedPathListener = ({ name = '' }: Listener): boolean => name.startsWith('exposed_path_')

function managerOf(listener: PodListener): Filter {
  const { kind, listenerPort } = listener
  const name = `exposed_path_filter_${kind}_${listenerPort}`
  const cluster = podListenerClusterName(listener)
  const request_headers_to_remove = ['x-forwarded-proto'].filter((header) => !listener.headers?.includes(header))
  // Disable Envoy's timeouts. The kubelet and Prometheus have their own timeouts, and a preStop hook may take the whole
  // grace period.
  const routes = matchesOf(listener).map((match) => ({
    match,
    route: { cluster, ...NO_TIMEOUTS },
    request_headers_to_remove,
  }))
  return httpConnectionManager('kubelet', {
    statPrefix: name,
    protocol: kind === 'grpc' ? 'http2' : 'http',
    filters: filtersOf(listener, cluster),
    routes: { name, virtual_hosts: [{ name, domains: ['*'], routes }] },
  })
}

function filtersOf(listener: PodListener, cluster: string): HttpFilter[] {
  const { kind, delayMs } = listener
  if (kind === 'connect') return [clusterHealthFilter(cluster)]
  if (kind === 'grpc') return [GRPC_STATUS_FILTER]
  return [
    ...(kind === 'request' ? [HTTP_STATUS_FILTER] : []),
    ...(delayMs > 0 ? [delayFilter(delayMs)] : []),
    podListenerLuaFilter(listener, cluster),
  ]
}

const READS = { name: ':method', string_match: { safe_regex: { regex: 'GET|HEAD' } } }

function matchesOf({ kind, target }: PodListener) {
  if (kind === 'connect') return []
  if (kind === 'grpc') return [{ path: GRPC_HEALTH_CHECK_PATH }]
  if (kind === 'request') return [{ prefix: '/', headers: [READS, { name: ':path', string_match: { exact: target } }] }]
  // Web frameworks often redirect the metrics path to the same path with a trailing slash, so serve both.
  return [target, `${target}/`].map((path) => ({ path, headers: [READS] }))
}

/** Answers every request with 200 while an endpoint of the cluster is healthy, and with 503 otherwise. */
const clusterHealthFilter = (cluster: string): HttpFilter => ({
  name: 'envoy.filters.http.health_check',
  typed_config: packAny('envoy.extensions.filters.http.health_check.v3.HealthCheck', {
    pass_through_mode: false,
    cluster_min_healthy_percentages: { [cluster]: { value: 1 } },
  }),
})

const delayFilter = (delayMs: number): HttpFilter => ({
  name: 'envoy.filters.http.fault',
  typed_config: packAny('envoy.extensions.filters.http.fault.v3.HTTPFault', {
    delay: { fixed_delay: msToProtoDuration(delayMs), percentage: { numerator: 100 } },
  }),
})
