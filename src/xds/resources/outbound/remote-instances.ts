/**
 * Load balancing over the instances behind mesh gateways. Each instance is an endpoint whose host name is its SNI.
 * Envoy keeps one endpoint per address, so these endpoints have internal addresses instead of the gateways' addresses:
 *
 *     target's cluster (mTLS) -> internal listener (TCP proxy) -> cluster of mesh gateways
 *
 * See docs/decisions/0023-remote-instances.md.
 */
import { isIP } from 'node:net'
import {
  type EnvoyFeatures,
  isL7Protocol,
  type RemoteInstance,
  type ResolvedCluster,
  type ResolvedTarget,
  type ResolvedUpstream,
  usesClientHttpVersion,
} from '#mesh'
import { packAny } from '../../messages.ts'
import { buildCluster, type ClusterOptions, internalUpstreamSocket } from '../cluster.ts'
import { FAR_HTTP2_AGE_MS, ONLY_GATEWAY_CONNECT_TIMEOUT_MS } from '../hops.ts'
import { tcpProxyFilter } from '../http-manager.ts'
import type { Cluster, Listener, LoadAssignment, ProxyResources } from '../kinds.ts'
import type { RenderContext } from '../render-context.ts'
import { sendingHostSni } from '../tls/tls.ts'
import { ADS_CONFIG_SOURCE, msToProtoDuration, speaksHttp2 } from '../values.ts'
import { PANIC_IF_ALL_EJECTED } from './cluster-set.ts'
import { dnsClusterSettings, loadAssignment } from './discovery.ts'
import { SHARED_GATEWAY_OUTLIER_DETECTION } from './outlier-detection.ts'

const MESH_GATEWAYS = 'mesh_gateways'
/** The namespace of the cluster metadata that names the cluster of gateways. */
const METADATA = 'hanse_mesh_gateways'
/** The maximum age of an HTTP/1.1 connection whose endpoint is a mesh gateway. */
const SERVICE_CONNECTION_AGE = '10s'
/**
 * The maximum age of an HTTP/1.1 connection to one instance. A gateway that lags behind may have substituted another
 * instance, and a stopping gateway waits only slightly longer for its connections to end.
 */
const INSTANCE_CONNECTION_AGE = '30s'
/** The number of unresponsive gateways that use up a target's connect timeout. */
const GATEWAYS_PER_CONNECT_TIMEOUT = 5
const MIN_GATEWAY_CONNECT_TIMEOUT_MS = 1_000

const gatewayClusterName = ({ Gateway, Datacenter }: ResolvedTarget) =>
  Gateway === 'local' ? MESH_GATEWAYS : `${MESH_GATEWAYS}~${Datacenter}`

/** Differs from the cluster's name, so that neither form of the cluster ever gets the endpoints of the other. */
export const instancesEdsName = ({ Name }: ResolvedTarget): string => `instances~${Name}`

/**
 * Whether a target's endpoints are instances rather than gateways. Health and reachability have no say in it, because
 * Envoy can take a quarter of a second to replace a cluster, and applies no intention in the meantime.
 */
export const hasInstanceEndpoints = ({ Remote }: ResolvedTarget): boolean =>
  Boolean(Remote?.IsPooled && Remote.IsRoutable)

function instancesOf({ Endpoints, Remote, SNI }: ResolvedTarget): readonly RemoteInstance[] {
  if (!Endpoints.some(({ Healthy }) => Healthy)) return []
  if (Remote?.Instances?.length) return Remote.Instances
  // The service's SNI lets the gateway choose. With two such endpoints, one failure does not eject the whole target.
  return ['any0', 'any1'].map((Key) => ({ Key, SNI, Weight: 1, IsNew: false }))
}

/** Returns the EDS resource with a target's instances, if its endpoints are instances. */
export function remoteInstanceEndpoints(target: ResolvedTarget): LoadAssignment[] {
  if (!hasInstanceEndpoints(target)) return []
  const lb_endpoints = instancesOf(target).map(({ Key, SNI, Weight, IsNew }) => {
    // A new ID makes Envoy drain the endpoint's pools, which may pass a stopping gateway or reach a substitute.
    const envoy_internal_address = {
      server_listener_name: MESH_GATEWAYS,
      endpoint_id: `${Key}-${target.Remote?.PathID}${IsNew ? '-new' : ''}`,
    }
    return {
      endpoint: { address: { envoy_internal_address }, hostname: SNI },
      // By default Envoy hashes the address, which changes with the path.
      metadata: { filter_metadata: { 'envoy.lb': { hash_key: Key } } },
      health_status: 'HEALTHY' as const,
      load_balancing_weight: Weight,
    }
  })
  return [{ cluster_name: instancesEdsName(target), endpoints: [{ lb_endpoints }] }]
}

/** Changes the options of a target's cluster so that Envoy chooses the instance. */
export function choosingInstances(
  { load_assignment: _, transport_socket: tls, ...options }: ClusterOptions,
  target: ResolvedTarget,
  upstream: ResolvedUpstream,
): ClusterOptions {
  return {
    ...options,
    discovery: {
      type: 'EDS',
      eds_cluster_config: { eds_config: ADS_CONFIG_SOURCE, service_name: instancesEdsName(target) },
    },
    transport_socket: sendingHostSni(tls!),
    metadata: { filter_metadata: { [METADATA]: { cluster: gatewayClusterName(target) } } },
    ...connectionAge(INSTANCE_CONNECTION_AGE, upstream),
  }
}

/**
 * Returns the options that renew pooled connections if a mesh gateway chooses the instance. Without a maximum age, a new
 * path changes the cluster. That drains its pools, but also makes Envoy forget which gateways it has ejected.
 */
export function connectionRenewal(
  { Remote, Peer, Gateway }: ResolvedTarget,
  upstream: ResolvedUpstream,
): Partial<ClusterOptions> {
  // Behind a relay, the proxy does not see a peer's gateway leave.
  const isRelayed = Peer && Gateway === 'local' && isL7Protocol(upstream.Protocol)
  if (!Remote || !(Remote.IsPooled || isRelayed || mayUseHttp2(upstream))) return {}
  const age = connectionAge(SERVICE_CONNECTION_AGE, upstream)
  return age.http ? age : { metadata: { filter_metadata: { hanse_gateway_path: { id: Remote.PathID } } } }
}

const mayUseHttp2 = ({ Protocol, Chain }: ResolvedUpstream) => speaksHttp2(Protocol) || usesClientHttpVersion(Chain)

/**
 * An old connection takes no new requests, and stays open until its streams end. With HTTP/2 it could thus exhaust
 * a `MaxConnections` that was chosen for one connection per gateway.
 */
function connectionAge(http1Age: string, upstream: ResolvedUpstream): Partial<ClusterOptions> {
  const { Protocol, Limits } = upstream
  const max_connection_duration = mayUseHttp2(upstream) ? msToProtoDuration(FAR_HTTP2_AGE_MS) : http1Age
  const http = { common_http_protocol_options: { max_connection_duration } }
  if (!speaksHttp2(Protocol)) return { http: { ...http, explicit_http_config: { http_protocol_options: {} } } }
  return Limits.MaxConnections > 0 ? {} : { http }
}

/**
 * Connects the clusters of remote instances to the mesh gateways. The listener is constant and always present, because
 * Envoy gets endpoints before listeners, and because removing a listener closes its connections.
 */
export function withMeshGatewayListener(
  _: unknown,
  resources: ProxyResources,
  { envoy }: RenderContext,
): ProxyResources {
  return envoy.remoteInstances ? { ...resources, listeners: [...resources.listeners, gatewayListener()] } : resources
}

/** Makes each cluster of remote instances pass the name of its mesh gateways to that listener. */
export const withGatewayMetadata = (_: unknown, resources: ProxyResources): ProxyResources => ({
  ...resources,
  clusters: resources.clusters.map(passingMetadata),
})

/** Returns the clusters of mesh gateways to which that listener connects. */
export function meshGatewayClusters(clusters: readonly ResolvedCluster[], envoy: EnvoyFeatures): Cluster[] {
  if (!envoy.remoteInstances) return []
  const isPooled = ({ Remote }: ResolvedTarget) => Remote?.IsPooled
  const targets = clusters
    .filter(({ Targets }) => Targets.some(isPooled))
    .flatMap(({ Targets }) => Targets.filter(isPooled))
  return [...Map.groupBy(targets, gatewayClusterName)].map(([name, users]) => gatewayCluster(name, users))
}

/** The endpoints are inline, so that the cluster is ready before the EDS clusters that depend on it. */
function gatewayCluster(name: string, targets: readonly ResolvedTarget[]): Cluster {
  const gateways = targets[0]!.Remote!.Gateways.filter(({ Healthy }) => Healthy)
  const load_assignment = loadAssignment(name, gateways)
  // Use the shortest timeout, so that no service's setting makes the others wait for a dead gateway.
  const timeoutMs = Math.min(...targets.map(({ ConnectTimeoutMs }) => ConnectTimeoutMs))
  const leastMs = gateways.length === 1 ? ONLY_GATEWAY_CONNECT_TIMEOUT_MS : MIN_GATEWAY_CONNECT_TIMEOUT_MS
  return buildCluster('toMeshGateway', {
    name,
    discovery: gateways.every(({ Address }) => isIP(Address))
      ? { type: 'STATIC', load_assignment }
      : dnsClusterSettings('STRICT_DNS', load_assignment),
    connectTimeoutMs: Math.max(leastMs, Math.ceil(timeoutMs / GATEWAYS_PER_CONNECT_TIMEOUT)),
    outlier_detection: SHARED_GATEWAY_OUTLIER_DETECTION,
    ...PANIC_IF_ALL_EJECTED,
  })
}

function passingMetadata(cluster: Cluster): Cluster {
  const { metadata, transport_socket } = cluster
  if (!metadata?.filter_metadata?.[METADATA] || !transport_socket) return cluster
  return { ...cluster, transport_socket: internalUpstreamSocket(transport_socket, METADATA) }
}

function gatewayListener(): Listener {
  const format_string = { text_format_source: { inline_string: `%DYNAMIC_METADATA(${METADATA}:cluster)%` } }
  const selectCluster = {
    name: 'envoy.filters.network.set_filter_state',
    typed_config: packAny('envoy.extensions.filters.network.set_filter_state.v3.Config', {
      on_new_connection: [{ object_key: 'envoy.tcp_proxy.cluster', format_string }],
    }),
  }
  return {
    name: MESH_GATEWAYS,
    stat_prefix: MESH_GATEWAYS,
    internal_listener: {},
    filter_chains: [{ filters: [selectCluster, tcpProxyFilter('toMeshGateway', MESH_GATEWAYS, { cluster: '' })] }],
  }
}
