/**
 * xDS resources for a mesh gateway, which routes connections by SNI without terminating TLS.
 *
 * Envoy lower-cases the requested SNI, so all names here are lower case.
 *
 * Source: docs/protocol/federation.md §6.
 */
import {
  datacenterSni,
  type EnvoyFeatures,
  type GatewayBindAddress,
  type MeshGatewayProxyConfig,
  type MeshGatewayServiceTarget,
  type ResolvedEndpoint,
  type SlowStartSettings,
  serverSni,
  tunnelSni,
  usesIpFreebind,
} from '#mesh'
import { packAny } from '../../messages.ts'
import { buildCluster } from '../cluster.ts'
import { withServerSettings } from '../hop-clusters.ts'
import { type Hop, ONLY_GATEWAY_CONNECT_TIMEOUT_MS, REPLACEABLE } from '../hops.ts'
import { CLOSE_CONNECTION_FILTER, type TcpDestination, tcpProxyFilter } from '../http-manager.ts'
import type { Cluster, Filter, FilterChain, Listener, ProxyResources } from '../kinds.ts'
import { PANIC_IF_ALL_EJECTED } from '../outbound/cluster-set.ts'
import { roundRobinConfig } from '../outbound/clusters.ts'
import {
  clusterDiscoverySettings,
  dnsClusterSettings,
  dnsDiscoveryType,
  edsResourcesOf,
  fastRefreshDnsClusterSettings,
} from '../outbound/discovery.ts'
import { instanceOutlierDetection, listedEndpoints, mayHaveSeveral } from '../outbound/outlier-detection.ts'
import { buildEnvoyAddress, PANIC_MODE_DISABLED, TLS_INSPECTOR } from '../values.ts'
import { instanceClusterFields, instanceSelectionFilters, keyedLoadAssignment } from './instance-selection.ts'

/**
 * Ejects an unreachable remote gateway. The first ejection lasts only a second, because the gateway may just not be
 * listening yet. If most gateways are ejected, Envoy enters panic mode and uses all gateways. So a tunnel
 * agent, which is its cluster's only endpoint, is always dialed.
 */
export const REMOTE_GATEWAY_OUTLIER_DETECTION: Cluster['outlier_detection'] = {
  consecutive_5xx: 2,
  interval: '1s',
  base_ejection_time: '1s',
  max_ejection_time: '30s',
  max_ejection_percent: 100,
}

/**
 * Envoy keeps a connection that the destination has closed for as long as the client likes, and only an idle timeout
 * ends it. That would close quiet calls too, but servers send keepalives, and anyone can guess their names.
 */
const SERVER_IDLE: TcpDestination = { idle_timeout: '300s' }
/** The last filter chain would forward these SNIs to the clusters of the same names, which are not for callers. */
const OWN_CLUSTERS_CHAIN: FilterChain = {
  filter_chain_match: {
    server_names: ['local_agent', 'self_admin', 'self_ready', 'hanse_login', 'prometheus_backend', 'tunnel_agent'],
  },
  filters: [CLOSE_CONNECTION_FILTER],
}

/** Returns all resources of a mesh gateway. */
export function meshGatewayResources(proxyConfig: MeshGatewayProxyConfig, envoy: EnvoyFeatures): ProxyResources {
  const expires = envoy.constantGatewayChains
  const remote = [...remoteServices(proxyConfig), ...remoteServers(proxyConfig, expires), ...tunnelAgent(proxyConfig)]
  const servers = localServers(proxyConfig)
  const routesInstances = (envoy.constantGatewayChains || proxyConfig.RoutesInstances) && envoy.acceptsInstanceSni
  const { Config, ConnectTimeoutMs, Services } = proxyConfig
  const services = serviceResources(Services, {
    Config,
    ConnectTimeoutMs,
    envoy,
    // Also without other datacenters: one may call before its federation state arrives here.
    routesInstances: routesInstances === true,
  })
  const chains = [
    ...sniChains('gatewayToRemote', remote),
    ...(envoy.constantGatewayChains ? anyServerChain(proxyConfig) : sniChains('gatewayToLocal', servers)),
    ...(expires ? [OWN_CLUSTERS_CHAIN] : []),
    {
      filters: routesInstances ? instanceSelectionFilters(LOCAL_STAT_PREFIX, envoy) : bySni(LOCAL_STAT_PREFIX),
    },
  ]
  const clusters = [...remote, ...servers]
  return {
    secrets: [],
    clusters: [
      ...remote.map((each) => remoteCluster(proxyConfig, each)),
      ...servers.map((each) => localCluster(proxyConfig, each)),
      ...services.flatMap((each) => each.clusters),
    ],
    endpoints: [
      ...clusters.flatMap(({ name, endpoints }) => edsResourcesOf(name, endpoints)),
      ...services.flatMap(({ endpoints }) => endpoints),
    ],
    listeners: proxyConfig.Binds.map((bind) => ({
      ...sniListener(bind, chains),
      ...(usesIpFreebind(bind, proxyConfig.Config) && { freebind: true }),
    })),
    routes: [],
  }
}

type ClusterSettings = Pick<MeshGatewayProxyConfig, 'Config' | 'ConnectTimeoutMs'>
type ServiceSettings = ClusterSettings & { readonly envoy: EnvoyFeatures; readonly routesInstances: boolean }
type ServiceResources = Pick<ProxyResources, 'clusters' | 'endpoints'> & { readonly settings: string }

/** The gateways of a datacenter differ only during a rollout. */
const MAX_VARIANTS = 4
const renderedServices = new WeakMap<MeshGatewayServiceTarget, readonly ServiceResources[]>()

/** Renders only the changed services. The clusters are final, so later stages and the encoder skip the others too. */
function serviceResources(targets: readonly MeshGatewayServiceTarget[], settings: ServiceSettings): ServiceResources[] {
  const key = JSON.stringify(settings)
  return targets.map((target) => {
    const variants = renderedServices.get(target) ?? []
    const known = variants.find((each) => each.settings === key)
    if (known) return known
    const [name, endpoints] = [target.SNI.toLowerCase(), listedEndpoints(target.Endpoints)]
    const instances = settings.routesInstances ? instanceCluster(target, settings) : undefined
    const clusters = [
      localCluster(settings, { name, endpoints }, target.SlowStart),
      ...(instances ? [instances.cluster] : []),
    ]
    const rendered = {
      settings: key,
      clusters: clusters.map((each) => withServerSettings(each, settings.envoy, settings.Config)),
      endpoints: [...edsResourcesOf(name, endpoints), ...(instances?.endpoints ?? [])],
    }
    renderedServices.set(target, [rendered, ...variants].slice(0, MAX_VARIANTS))
    return rendered
  })
}

/** A cluster and its endpoints. */
interface Destination {
  readonly name: string
  readonly endpoints: readonly ResolvedEndpoint[]
}

interface NamedDestination extends Destination {
  /**
   * The SNI pattern for the filter chain; undefined if the cluster is selected only by an SNI that equals the cluster's
   * name.
   */
  readonly asked?: string
  readonly statistics: string
  /** Whether the filter chain has the servers' idle timeout, and also matches the cluster's name. */
  readonly expires?: boolean
}

const LOCAL_STAT_PREFIX = 'mesh_gateway_local.default'
const serverStatPrefix = (datacenter: string) => `mesh_gateway_local_server.default.${datacenter}`

/**
 * Returns one destination per remote datacenter. Traffic for any service in that datacenter goes to the datacenter's
 * gateways. A datacenter without gateways is included, because removing its filter chain would close its connections.
 */
function remoteServices({ TrustDomain, OtherDatacenters }: MeshGatewayProxyConfig): NamedDestination[] {
  if (TrustDomain === '') return []
  return OtherDatacenters.map(({ Name, Gateways }) => {
    const name = datacenterSni(TrustDomain, Name).toLowerCase()
    return { name, asked: `*.${name}`, endpoints: Gateways, statistics: `mesh_gateway_remote.default.${Name}` }
  })
}

/** Returns the destinations for server-to-server traffic to other datacenters. */
function remoteServers(
  { Domain, ExposesServers, OtherDatacenters }: MeshGatewayProxyConfig,
  expires: boolean,
): NamedDestination[] {
  if (!ExposesServers) return []
  return OtherDatacenters.map(({ Name, ServerGateways }) => {
    const name = serverSni(Domain, Name)
    return {
      name,
      asked: `*.${name}`,
      endpoints: ServerGateways,
      expires,
      statistics: `mesh_gateway_remote.default.${Name}`,
    }
  })
}

/**
 * Returns a hub's destination for tunnels. Its filter chain never changes, because that would close them all. It has no
 * idle timeout, because it also carries quiet calls.
 */
function tunnelAgent({ Domain, Datacenter, AcceptsTunnelsAt }: MeshGatewayProxyConfig): NamedDestination[] {
  if (!AcceptsTunnelsAt) return []
  const asked = tunnelSni(Domain, Datacenter, '*')
  return [{ name: 'tunnel_agent', asked, endpoints: [AcceptsTunnelsAt], statistics: 'mesh_gateway_tunnel.default' }]
}

/**
 * Returns the destinations for this datacenter's Hanse servers. There is one destination per server. An extra
 * destination reaches any server, for clients that do not know a server's node name yet.
 */
function localServers({ Datacenter, Domain, ExposesServers, Servers }: MeshGatewayProxyConfig): NamedDestination[] {
  if (!ExposesServers || Servers.length === 0) return []
  const statistics = serverStatPrefix(Datacenter)
  const all = Servers.map(({ Node, Address, Port }) => ({
    name: serverSni(Domain, Datacenter, Node),
    endpoints: [{ Address, Port, Healthy: true, Weight: 1 }],
  }))
  return [
    { name: serverSni(Domain, Datacenter), endpoints: all.flatMap(({ endpoints }) => endpoints), statistics },
    ...all.map((each) => ({ ...each, asked: each.name, statistics })),
  ]
}

/** One filter chain for all local servers, which stays the same when servers come and go. */
function anyServerChain({ Datacenter, Domain, ExposesServers }: MeshGatewayProxyConfig): FilterChain[] {
  const name = serverSni(Domain, Datacenter)
  const filter_chain_match = { server_names: [`*.${name}`, name] }
  return ExposesServers ? [{ filter_chain_match, filters: bySni(serverStatPrefix(Datacenter), true) }] : []
}

const sniChains = (hop: Hop, destinations: readonly NamedDestination[]): FilterChain[] =>
  destinations.flatMap(({ asked: sniPattern, name, statistics, expires }) => {
    const filters = [tcpProxyFilter(hop, statistics, { cluster: name, ...(expires && SERVER_IDLE) })]
    return sniPattern === undefined
      ? []
      : [{ filter_chain_match: { server_names: [sniPattern, ...(expires ? [name] : [])] }, filters }]
  })

/** Returns the configured timeout, or a short one if another instance can take the connection. */
const localTimeoutMs = (configuredMs: number, endpoints: readonly ResolvedEndpoint[], hasSlowStart = false): number =>
  configuredMs || (mayHaveSeveral(endpoints, hasSlowStart) ? REPLACEABLE.gatewayConnectTimeoutMs : 0)

const localCluster = (
  { Config, ConnectTimeoutMs }: ClusterSettings,
  { name, endpoints }: Destination,
  slowStart?: SlowStartSettings | null,
) =>
  buildCluster('gatewayToLocal', {
    ...roundRobinConfig(slowStart),
    name,
    discovery: clusterDiscoverySettings(name, endpoints, dnsDiscoveryType(Config, 'STRICT_DNS')),
    connectTimeoutMs: localTimeoutMs(ConnectTimeoutMs, endpoints, Boolean(slowStart)),
    outlier_detection: instanceOutlierDetection(),
    ...PANIC_IF_ALL_EJECTED,
  })

/**
 * Returns a target's cluster for instance SNIs, whose traffic counts in the statistics of the target's main cluster.
 * It has no outlier detection: the caller ejects a failing instance, and must not reach another one in its place.
 */
function instanceCluster(
  { SNI, InstanceSNI, Endpoints }: MeshGatewayServiceTarget,
  { ConnectTimeoutMs, envoy }: ServiceSettings,
) {
  if (!InstanceSNI) return undefined
  const name = InstanceSNI.toLowerCase()
  const assignment = keyedLoadAssignment(name, Endpoints)
  const cluster = buildCluster('gatewayToLocal', {
    name,
    alt_stat_name: SNI.toLowerCase(),
    discovery: clusterDiscoverySettings(name, Endpoints, 'STRICT_DNS', (type) => dnsClusterSettings(type, assignment)),
    connectTimeoutMs: localTimeoutMs(ConnectTimeoutMs, Endpoints),
    ...instanceClusterFields(Endpoints.length, envoy),
    ...PANIC_MODE_DISABLED,
  })
  return { cluster, endpoints: cluster.type === 'EDS' ? [assignment] : [] }
}

function remoteCluster({ Config, ConnectTimeoutMs }: MeshGatewayProxyConfig, { name, endpoints }: Destination) {
  const dnsType = dnsDiscoveryType(Config, 'STRICT_DNS')
  return buildCluster('gatewayToRemote', {
    name,
    discovery: clusterDiscoverySettings(name, endpoints, dnsType, fastRefreshDnsClusterSettings),
    connectTimeoutMs: ConnectTimeoutMs || (mayHaveSeveral(endpoints, false) ? 0 : ONLY_GATEWAY_CONNECT_TIMEOUT_MS),
    outlier_detection: REMOTE_GATEWAY_OUTLIER_DETECTION,
  })
}

/** Filters that forward a connection to the cluster named by its SNI. */
const bySni = (statistics: string, expires = false): Filter[] => [
  {
    name: 'envoy.filters.network.sni_cluster',
    typed_config: packAny('envoy.extensions.filters.network.sni_cluster.v3.SniCluster', {}),
  },
  tcpProxyFilter('gatewayToLocal', statistics, { cluster: '', ...(expires && SERVER_IDLE) }),
]

/** Builds a listener that inspects the SNI. */
export const sniListener = (bind: GatewayBindAddress, chains: readonly FilterChain[]): Listener => ({
  name: `${bind.Name}:${bind.Address}:${bind.Port}`,
  address: buildEnvoyAddress(bind),
  filter_chains: chains,
  listener_filters: [TLS_INSPECTOR],
})
