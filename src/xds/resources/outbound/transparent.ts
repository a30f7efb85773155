/**
 * xDS resources for transparent proxy mode. The application's outbound connections are redirected to one listener,
 * which routes them by original destination.
 */

import { DNS_PORT, formatHostPort } from '#base'
import {
  type DirectlyDialedPods,
  type EnvoyFeatures,
  serviceSni,
  serviceSpiffeId,
  sniForEndpointSelector,
  type TransparentProxyUpstream,
  withVirtualIpv6,
} from '#mesh'
import { buildCluster } from '../cluster.ts'
import { DEFAULT_CHAIN } from '../connection-matchers.ts'
import { isDualStack } from '../dual-stack.ts'
import { HOPS } from '../hops.ts'
import { CLOSE_CONNECTION_FILTER, tcpProxyFilter } from '../http-manager.ts'
import type { Cluster, FilterChain, Listener } from '../kinds.ts'
import type { ClusterSettings, OutboundConfig, OutboundSettings, UpstreamSet } from '../sidecar-parts.ts'
import { upstreamMtlsSocket } from '../tls/tls.ts'
import {
  buildEnvoyAddress,
  cidrRange,
  hostRange,
  ORIGINAL_DST_FILTER,
  originalDstOverride,
  PASSTHROUGH_CLUSTER,
} from '../values.ts'
import {
  buildOriginalDstChainMatcher,
  type FilterChainsWithMatcher,
  type FilterChainWithAddresses,
  passingOwnIp,
} from './destination-matcher.ts'
import {
  externalDestinationClusters,
  externalDestinationFilterChains,
  externalRangeChains,
  inspectorListenerFilters,
} from './destinations.ts'
import { routeConfigName, upstreamNetworkFilter, upstreamStatPrefix } from './outbound.ts'
import { NO_CLUSTER, tableChains, tableMatcher } from './table-chains.ts'

/** The outbound listener binds to loopback, which is where the iptables or nftables rules redirect connections. */
const ADDRESS = '127.0.0.1'

/** The filter chain that closes connections to services that intentions deny. */
export const DENIED_CHAIN = 'denied'

const deniedChain = () => ({
  name: DENIED_CHAIN,
  filters: [tcpProxyFilter('passthrough', DENIED_CHAIN, { cluster: NO_CLUSTER.denied })],
})

/** The chain and cluster for what passes through although only mesh destinations are allowed. */
const EXEMPT = 'exempt'

/** Starts the name of each cluster for pod IPs. */
export const PODS_CLUSTER_PREFIX = 'pods_'

/** The name of an implicit upstream's filter chain. */
export const upstreamChainName = (id: string): string => `upstream~${id}`

/** Whether a filter chain is for the pod IPs or a host port of one service. */
export const isPodsChain = (name = ''): boolean => /^(?:pods|host)_/.test(name)

/** Whether a filter chain leads to a mesh service or its pods, and so is named after that service. */
export const isMeshUpstreamChain = (name: string): boolean =>
  /^(?:upstream|passthrough)~/.test(name) || isPodsChain(name)

/** The name of the listener for redirected connections. */
export const outboundListenerName = ({ Transparent }: UpstreamSet): string =>
  `outbound_listener:${ADDRESS}:${Transparent.Port}`

/**
 * Returns the listener for redirected connections. Envoy rejects a listener without filter chains, so no listener is
 * returned if there are no filter chains. Redirected connections are then refused.
 */
export function transparentProxyListeners(proxyConfig: OutboundConfig, { retainsChains }: EnvoyFeatures): Listener[] {
  const { Port, MeshOnly, RoutesPorts, Destinations } = proxyConfig.Transparent
  if (Port === 0) return []
  const routing =
    RoutesPorts || retainsChains
      ? routingByMatcher(proxyConfig, retainsChains)
      : { filter_chains: chainsByAddress(proxyConfig) }
  if (MeshOnly && routing.filter_chains?.length === 0) return []
  const passing = tcpProxyFilter('passthrough', `upstream.${PASSTHROUGH_CLUSTER}`, { cluster: PASSTHROUGH_CLUSTER })
  return [
    {
      name: outboundListenerName(proxyConfig),
      address: buildEnvoyAddress({ Address: ADDRESS, Port }),
      ...routing,
      listener_filters: [ORIGINAL_DST_FILTER, ...inspectorListenerFilters(Destinations)],
      traffic_direction: 'OUTBOUND',
      ...(MeshOnly ? {} : { default_filter_chain: { filters: [passing] } }),
    },
  ]
}

/** Returns filter chains that each have their own `filter_chain_match`, as in Consul. */
function chainsByAddress(proxyConfig: OutboundConfig): FilterChain[] {
  const { Upstreams, VirtualRanges } = proxyConfig.Transparent
  const inMesh: FilterChain[] = Upstreams.flatMap((each) => upstreamChains(proxyConfig, each)).map(
    ({ addresses, filters }) => ({ filter_chain_match: { prefix_ranges: addresses.map(hostRange) }, filters }),
  )
  // Envoy prefers the longest prefix.
  if (VirtualRanges)
    inMesh.push({ ...deniedChain(), filter_chain_match: { prefix_ranges: VirtualRanges.map(cidrRange) } })
  const outside = externalDestinationFilterChains(proxyConfig)
  return [...inMesh, ...repeatedAtPorts(inMesh, outside), ...outside]
}

/** Returns named filter chains, and the matcher that selects among them. */
function routingByMatcher(proxyConfig: OutboundConfig, retainsChains: boolean): FilterChainsWithMatcher {
  const { Upstreams, Pods, ClusterIPs, RefusedPorts, Denied = [], NodeAddresses, NameServers } = proxyConfig.Transparent
  const pods = Pods.flatMap((each): FilterChainWithAddresses[] => {
    const cluster = podsClusterName(proxyConfig, each)
    const statPrefix = `upstream.${each.Service}.default.default.${proxyConfig.Datacenter}`
    const filters = [tcpProxyFilter('dialedDirectly', statPrefix, { cluster })]
    const byPod = Map.groupBy(each.HostPorts ?? [], ({ PodAddress }) => PodAddress)
    return [
      { name: cluster, filters, addresses: [], addressPorts: each.AddressPorts },
      ...Array.from(byPod, ([pod, addressPorts]) => ({
        name: `host_${pod}_${cluster}`,
        filters: [originalDstOverride(formatHostPort(pod, each.SidecarPort)), ...filters],
        addresses: [],
        addressPorts,
      })),
    ]
  })
  const refused = {
    name: 'refused',
    filters: [CLOSE_CONNECTION_FILTER],
    addresses: ClusterIPs,
    addressPorts: RefusedPorts,
  }
  const denied = {
    ...deniedChain(),
    addresses: Denied.flatMap(({ Address, Port }) => (Port === 0 ? Address : [])),
    addressPorts: Denied.filter(({ Port }) => Port !== 0),
  }
  const exempt = {
    name: EXEMPT,
    filters: [tcpProxyFilter('passthrough', EXEMPT, { cluster: EXEMPT })],
    addresses: [],
    addressPorts: (NameServers ?? []).map((Address) => ({ Address, Port: DNS_PORT })),
  }
  const inMesh = [...Upstreams.flatMap((each) => upstreamChains(proxyConfig, each)), ...pods, refused, denied, exempt]
  const chains = isDualStack(proxyConfig) ? inMesh.map(withIpv6VirtualIps) : inMesh
  const external = externalDestinationFilterChains(proxyConfig)
  const { VirtualRanges } = proxyConfig.Transparent
  const virtual = VirtualRanges ? [{ ...deniedChain(), ranges: VirtualRanges, except: [] }] : []
  const [tables, ranged] = [tableMatcher(proxyConfig.Transparent), [...virtual, ...externalRangeChains(proxyConfig)]]
  const listed = buildOriginalDstChainMatcher(chains, external, NodeAddresses, tables, ranged)
  const routing = {
    ...listed,
    filter_chains: [...(listed.filter_chains ?? []), ...tableChains(proxyConfig.Transparent)],
  }
  if (!proxyConfig.Transparent.PassesOwnIP) return routing
  return passingOwnIp(routing, NameServers ? EXEMPT : retainsChains ? DEFAULT_CHAIN : undefined)
}

const withIpv6VirtualIps = (chain: FilterChainWithAddresses): FilterChainWithAddresses => ({
  ...chain,
  addresses: chain.addresses.flatMap(withVirtualIpv6),
  addressPorts: chain.addressPorts.flatMap((each) =>
    withVirtualIpv6(each.Address).map((Address) => ({ ...each, Address })),
  ),
})

/**
 * Copies the upstreams' filter chains for each port that an external destination uses. Envoy matches the destination
 * port first and does not backtrack, so on those ports Envoy never considers a filter chain that has no port match.
 * Each copy omits the addresses that an external destination claims on that port.
 */
function repeatedAtPorts(upstreams: readonly FilterChain[], destinations: readonly FilterChain[]): FilterChain[] {
  const byPort = Map.groupBy(destinations, ({ filter_chain_match: match }) => match?.destination_port ?? 0)
  return [...byPort].flatMap(([destination_port, chains]) => {
    const taken = new Set(chains.flatMap(rangesOf).map(({ address_prefix }) => address_prefix))
    return upstreams.flatMap((chain) => {
      const prefix_ranges = rangesOf(chain).filter(({ address_prefix }) => !taken.has(address_prefix))
      return prefix_ranges.length === 0 ? [] : [{ ...chain, filter_chain_match: { destination_port, prefix_ranges } }]
    })
  })
}

const rangesOf = ({ filter_chain_match: match }: FilterChain) => match?.prefix_ranges ?? []

function upstreamChains(
  proxyConfig: OutboundConfig,
  { Upstream, Addresses, AddressPorts, InstanceAddresses }: TransparentProxyUpstream,
): FilterChainWithAddresses[] {
  const { TrustDomain, Datacenter } = proxyConfig
  const filter = upstreamNetworkFilter('upstream', Upstream, routeConfigName(proxyConfig, Upstream))
  const whole = {
    name: upstreamChainName(Upstream.ID),
    filters: [filter],
    addresses: Addresses,
    addressPorts: AddressPorts,
  }
  if (InstanceAddresses.length === 0) return [whole]
  const cluster = instancesName(serviceSni(TrustDomain, { service: Upstream.Name, subset: '', datacenter: Datacenter }))
  const filters = [tcpProxyFilter('dialedDirectly', upstreamStatPrefix(Upstream), { cluster })]
  return [whole, { name: cluster, filters, addresses: InstanceAddresses, addressPorts: [] }]
}

/** Returns the clusters that only redirected connections use, except those for pod IPs. */
export function transparentProxyClusters(proxyConfig: ClusterSettings & UpstreamSet): Cluster[] {
  const { Port, MeshOnly, Upstreams, NameServers } = proxyConfig.Transparent
  if (Port === 0) return []
  const direct = Upstreams.filter(({ InstanceAddresses }) => InstanceAddresses.length > 0)
  return [
    ...(MeshOnly ? [] : [buildCluster('passthrough', { name: PASSTHROUGH_CLUSTER, ...ORIGINAL_DST })]),
    ...(NameServers ? [buildCluster('passthrough', { name: EXEMPT, ...ORIGINAL_DST })] : []),
    ...direct.map(({ Upstream: { Name } }) => instancesCluster(proxyConfig, Name)),
    ...externalDestinationClusters(proxyConfig),
  ]
}

/** Makes a cluster connect to the original destination. */
const ORIGINAL_DST = { discovery: { type: 'ORIGINAL_DST' }, lb_policy: 'CLUSTER_PROVIDED' } as const

const instancesName = (sni: string) => `passthrough~${sni}`

function instancesCluster(
  { Service, TrustDomain, Datacenter, TLS }: ClusterSettings & UpstreamSet,
  service: string,
): Cluster {
  const sni = serviceSni(TrustDomain, { service, subset: '', datacenter: Datacenter })
  const identity = serviceSpiffeId(TrustDomain, Datacenter, service)
  return buildCluster('dialedDirectly', {
    name: instancesName(sni),
    ...ORIGINAL_DST,
    transport_socket: upstreamMtlsSocket(Service, sni, [identity], TLS.Outgoing),
  })
}

/** A port of a service's pods, without their addresses. */
export type PodsTarget = Pick<DirectlyDialedPods, 'Service' | 'PortName' | 'SidecarPort'>

/**
 * Returns the name of the cluster for dialing a service's pods directly. The name does not depend on individual pods,
 * so the cluster and its filter chain stay unchanged while pods come and go.
 */
export function podsClusterName(
  { TrustDomain, Datacenter }: OutboundSettings,
  { Service, PortName, SidecarPort }: PodsTarget,
): string {
  const sni = serviceSni(TrustDomain, { service: Service, subset: '', datacenter: Datacenter })
  return `${PODS_CLUSTER_PREFIX}${SidecarPort}${PortName && `_port_${PortName}`}~${sni}`
}

/** Connects to the sidecar of the pod that the application dialed. The SNI selects the application's port. */
export function podsCluster(proxyConfig: ClusterSettings, pods: PodsTarget, hasTables: boolean): Cluster {
  const { connectTimeoutMs = 0, tcpProxy } = HOPS.dialedDirectly
  const { TrustDomain, Datacenter: datacenter, TLS } = proxyConfig
  const { Service: service, PortName: port, SidecarPort } = pods
  const sni = sniForEndpointSelector(TrustDomain, { service, datacenter, subset: '', host: '', port })
  const identity = serviceSpiffeId(TrustDomain, datacenter, service)
  return buildCluster('dialedDirectly', {
    name: podsClusterName(proxyConfig, pods),
    ...ORIGINAL_DST,
    // A table's chain also has passthrough connections, so it makes one attempt, which gets the time of all.
    ...(hasTables && { connectTimeoutMs: connectTimeoutMs * (tcpProxy?.max_connect_attempts ?? 1) }),
    original_dst_lb_config: { upstream_port_override: SidecarPort },
    transport_socket: upstreamMtlsSocket(proxyConfig.Service, sni, [identity], TLS.Outgoing),
  })
}
