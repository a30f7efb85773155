/**
 * xDS resources for transparent proxy mode. The application's outbound connections are redirected to one listener,
 * which routes them by original destination.
 */
import { isIP } from 'node:net'
import { type SidecarConfig, serviceSni, serviceSpiffeId, type TransparentUpstream } from '#mesh'
import { destinationChains, destinationClusters, inspectors } from './destinations.ts'
import { tcpProxy, tcpProxyWithRetries } from './http-manager.ts'
import type { Cluster, FilterChain, Listener } from './kinds.ts'
import { routeConfigName, upstreamFilter, upstreamStatPrefix } from './outbound.ts'
import { upstreamTls } from './tls.ts'
import { addressOf, ORIGINAL_DESTINATION, PASSTHROUGH_CLUSTER, seconds } from './values.ts'

/** The iptables or nftables rules redirect to loopback. */
const ADDRESS = '127.0.0.1'
const CONNECT_TIMEOUT_MS = 5_000

/**
 * Returns the listener for redirected connections. Envoy rejects a listener without filter chains, so no listener is
 * returned if there are no filter chains. Redirected connections are then refused.
 */
export function transparentListeners(proxyConfig: SidecarConfig): Listener[] {
  const { Port, MeshOnly, Upstreams, Destinations } = proxyConfig.Transparent
  const inMesh = Upstreams.flatMap((each) => upstreamChains(proxyConfig, each))
  const outside = destinationChains(proxyConfig)
  const chains = [...inMesh, ...repeatedAtPorts(inMesh, outside), ...outside]
  if (Port === 0 || (MeshOnly && chains.length === 0)) return []
  const passing = { filters: [tcpProxy(`upstream.${PASSTHROUGH_CLUSTER}`, { cluster: PASSTHROUGH_CLUSTER })] }
  return [
    {
      name: `outbound_listener:${ADDRESS}:${Port}`,
      address: addressOf({ Address: ADDRESS, Port }),
      filter_chains: chains,
      listener_filters: [ORIGINAL_DESTINATION, ...inspectors(Destinations)],
      traffic_direction: 'OUTBOUND',
      ...(MeshOnly ? {} : { default_filter_chain: passing }),
    },
  ]
}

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

const prefixes = (addresses: readonly string[]) =>
  addresses.map((address) => ({ address_prefix: address, prefix_len: isIP(address) === 6 ? 128 : 32 }))

function upstreamChains(
  proxyConfig: SidecarConfig,
  { Upstream, Addresses, InstanceAddresses }: TransparentUpstream,
): FilterChain[] {
  const { TrustDomain, Datacenter } = proxyConfig
  const filter = upstreamFilter(Upstream, routeConfigName(proxyConfig, Upstream))
  const whole = { filter_chain_match: { prefix_ranges: prefixes(Addresses) }, filters: [filter] }
  if (InstanceAddresses.length === 0) return [whole]
  const cluster = instancesName(serviceSni(TrustDomain, { service: Upstream.Name, subset: '', datacenter: Datacenter }))
  const filters = [tcpProxyWithRetries(upstreamStatPrefix(Upstream), { cluster })]
  return [whole, { filter_chain_match: { prefix_ranges: prefixes(InstanceAddresses) }, filters }]
}

/** Returns the clusters that only redirected connections use. */
export function transparentClusters(proxyConfig: SidecarConfig): Cluster[] {
  const { Port, MeshOnly, Upstreams } = proxyConfig.Transparent
  if (Port === 0) return []
  const direct = Upstreams.filter(({ InstanceAddresses }) => InstanceAddresses.length > 0)
  return [
    ...(MeshOnly ? [] : [originalDestination(PASSTHROUGH_CLUSTER)]),
    ...direct.map(({ Upstream: { Name } }) => instancesCluster(proxyConfig, Name)),
    ...destinationClusters(proxyConfig),
  ]
}

/** A passthrough cluster, which connects to the original destination. */
const originalDestination = (name: string): Cluster => ({
  name,
  type: 'ORIGINAL_DST',
  connect_timeout: seconds(CONNECT_TIMEOUT_MS),
  lb_policy: 'CLUSTER_PROVIDED',
})

const instancesName = (sni: string) => `passthrough~${sni}`

function instancesCluster({ Service, TrustDomain, Datacenter, TLS }: SidecarConfig, service: string): Cluster {
  const sni = serviceSni(TrustDomain, { service, subset: '', datacenter: Datacenter })
  const identity = serviceSpiffeId(TrustDomain, Datacenter, service)
  return {
    ...originalDestination(instancesName(sni)),
    transport_socket: upstreamTls(Service, sni, [identity], TLS.Outgoing),
  }
}
