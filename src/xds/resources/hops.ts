/**
 * The kinds of hop that Envoy forwards traffic over, and the connection settings of each. cluster.ts and
 * http-manager.ts apply them. Envoy's default applies to every setting that a row omits.
 *
 * Changing `tcpProxy` or `manager` changes filter chains, which makes Envoy drain their connections.
 */
import type { Message } from '../messages.ts'
import type { Cluster } from './kinds.ts'
import { RETRY_BUDGET, type Thresholds } from './outbound/upstream-limits.ts'

interface HopSettings {
  /** The cluster's connect timeout, unless one is configured. */
  readonly connectTimeoutMs?: number
  /** The cluster's circuit breaker thresholds. Each configured threshold takes precedence. */
  readonly thresholds?: Thresholds
  /** TCP keepalive on the cluster's connections, in seconds. */
  readonly tcpKeepalive?: NonNullable<Cluster['upstream_connection_options']>['tcp_keepalive']
  /** The protocol options of an HTTP cluster. */
  readonly upstreamHttp?: Message<'envoy.extensions.upstreams.http.v3.HttpProtocolOptions'>
  readonly tcpProxy?: Message<'envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy'>
  readonly manager?: Message<'envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager'>
}

/** As many attempts as in the built-in proxy. An instance may have just moved, or a resolved address be unreachable. */
const RETRIES = { max_connect_attempts: 4 }
const PROXIED = { tracing: { random_sampling: {} }, upgrade_configs: [{ upgrade_type: 'websocket' }] }
const HTTP1 = { explicit_http_config: { http_protocol_options: {} } }

const TABLE = {
  /** From a sidecar's public listener to its application. */
  application: { manager: PROXIED },
  /** From a client without mTLS to one path of the application. */
  exposedPath: { manager: PROXIED },
  /** From the kubelet or Prometheus to the application. Like the kubelet, Envoy opens a connection for each request. */
  kubelet: {
    upstreamHttp: { common_http_protocol_options: { max_requests_per_connection: 1 }, ...HTTP1 },
    manager: { ...PROXIED, upgrade_configs: [], request_headers_timeout: '10s' },
  },
  /** To a mesh service. A sidecar's listeners use this row for remote targets too, because targets come and go. */
  upstream: { tcpProxy: RETRIES, manager: PROXIED },
  /** To a mesh service in another datacenter. */
  remoteUpstream: { thresholds: RETRY_BUDGET },
  /** To the members of an aggregate cluster. Envoy counts retries against the cluster that the route references. */
  aggregate: { thresholds: RETRY_BUDGET },
  /** From a sidecar to the sidecar of the instance whose address the application dialed. */
  dialedDirectly: { connectTimeoutMs: 5_000, tcpProxy: RETRIES },
  /** From a sidecar to an original destination outside the mesh. */
  passthrough: { connectTimeoutMs: 5_000 },
  /** From a sidecar to the terminating gateway of an external destination. */
  externalDestination: { thresholds: RETRY_BUDGET, tcpProxy: RETRIES, manager: PROXIED },
  /** From a terminating gateway to a linked service, or from a proxy to AWS Lambda. */
  externalService: { connectTimeoutMs: 5_000, tcpProxy: RETRIES, manager: PROXIED },
  /** From an external client into an ingress or API gateway. */
  ingress: { tcpProxy: RETRIES, manager: PROXIED },
  /** TLS from a gateway to an application. The timeout covers both the mesh's and the application's handshake. */
  backendTls: { connectTimeoutMs: 10_000, thresholds: RETRY_BUDGET, tcpProxy: RETRIES },
  /** From a mesh gateway to a service or server in its datacenter. */
  gatewayToLocal: { connectTimeoutMs: 5_000, tcpProxy: RETRIES },
  /** From a mesh gateway to another datacenter's gateways. */
  gatewayToRemote: {
    // Short, so that several gateways can be tried before the downstream sidecar times out.
    connectTimeoutMs: 1_000,
    // Without keepalive, the next request on a dead idle connection would hang.
    tcpKeepalive: { keepalive_time: 5, keepalive_interval: 1, keepalive_probes: 3 },
    tcpProxy: RETRIES,
  },
  /** To the xDS server. Envoy rarely writes to the stream, so only keepalive detects that the server's host is down. */
  xdsServer: {
    connectTimeoutMs: 1_000,
    tcpKeepalive: { keepalive_time: 30, keepalive_interval: 10, keepalive_probes: 3 },
  },
  /** Envoy's own calls to a JWKS endpoint, a trace collector or an extension's service. */
  auxiliary: { connectTimeoutMs: 5_000 },
  /** To Envoy's admin interface and to local metrics endpoints. */
  admin: { connectTimeoutMs: 5_000, upstreamHttp: HTTP1, manager: { codec_type: 'HTTP1' } },
  /** The health checks that Envoy sends to itself to close denied connections. */
  revocation: { manager: PROXIED },
  /** Resources that connect to nothing outside this Envoy. */
  internal: {},
} satisfies Record<string, HopSettings>

export type Hop = keyof typeof TABLE
export const HOPS: Readonly<Record<Hop, HopSettings>> = TABLE
