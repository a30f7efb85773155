/**
 * Service discovery type of a cluster: EDS for IP addresses, and DNS resolution by Envoy for host names.
 */
import { isIP } from 'node:net'
import { ChunkedListMemo } from '#base'
import { ANY_INSTANCE, instanceKey, type ResolvedEndpoint } from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import type { Cluster, LoadAssignment } from '../kinds.ts'
import { ADS_CONFIG_SOURCE, buildEnvoyAddress } from '../values.ts'

/**
 * How a host name with several addresses is treated: as one endpoint per address (STRICT_DNS), or as a single endpoint
 * (LOGICAL_DNS).
 */
export type DnsDiscoveryType = 'STRICT_DNS' | 'LOGICAL_DNS'

/** Returns a gateway's configured `envoy_dns_discovery_type`, or `otherwise` if none is set. */
export function dnsDiscoveryType(
  config: Readonly<Record<string, unknown>>,
  otherwise: DnsDiscoveryType,
): DnsDiscoveryType {
  const configured = String(config['envoy_dns_discovery_type'] ?? '').toUpperCase()
  return configured === 'STRICT_DNS' || configured === 'LOGICAL_DNS' ? configured : otherwise
}

const named = new ChunkedListMemo((endpoints: readonly ResolvedEndpoint[]) =>
  endpoints.filter(({ Address }) => isIP(Address) === 0),
)
const hasHostNames = (endpoints: readonly ResolvedEndpoint[]) => named.get(endpoints).length > 0

/** Returns a cluster's discovery settings. */
export function clusterDiscoverySettings(
  name: string,
  endpoints: readonly ResolvedEndpoint[],
  dnsType: DnsDiscoveryType = 'STRICT_DNS',
  lookUp: (dnsType: DnsDiscoveryType, endpoints: LoadAssignment) => Partial<Cluster> = dnsClusterSettings,
): Partial<Cluster> {
  if (!hasHostNames(endpoints)) return { type: 'EDS', eds_cluster_config: { eds_config: ADS_CONFIG_SOURCE } }
  return lookUp(endpoints.length === 1 ? dnsType : 'STRICT_DNS', loadAssignment(name, endpoints))
}

/** Prefers IPv4, because many hosts can resolve a name to IPv6 addresses but have no route to them. */
export const DNS_LOOKUP_FAMILY = 'V4_PREFERRED'
const DNS_CLUSTER_TYPE = 'envoy.clusters.dns'

/** Settings for a cluster that Envoy resolves with DNS. */
export const dnsClusterSettings = (
  type: DnsDiscoveryType,
  load_assignment: LoadAssignment,
): Pick<Cluster, 'type' | 'load_assignment' | 'dns_lookup_family'> => ({
  type,
  dns_lookup_family: DNS_LOOKUP_FAMILY,
  load_assignment,
})

/** Settings for a DNS cluster whose addresses change frequently: Envoy resolves the host name every second. */
export const fastRefreshDnsClusterSettings = (
  dnsType: DnsDiscoveryType,
  load_assignment: LoadAssignment,
): Partial<Cluster> => ({
  cluster_type: {
    name: DNS_CLUSTER_TYPE,
    typed_config: packAny('envoy.extensions.clusters.dns.v3.DnsCluster', {
      dns_refresh_rate: '1s',
      dns_lookup_family: DNS_LOOKUP_FAMILY,
      all_addresses_in_single_endpoint: dnsType === 'LOGICAL_DNS',
    }),
  },
  load_assignment,
})

/** Makes a DNS cluster prefer IPv6, for an Envoy without IPv4. Envoy calls that preference `AUTO`. */
export function withIpv6Lookups(cluster: Cluster): Cluster {
  const { cluster_type, load_assignment } = cluster
  const host = load_assignment?.endpoints?.[0]?.lb_endpoints?.[0]?.endpoint?.address?.socket_address?.address
  // IPv4 loopback exists even here, and local applications often listen only on it.
  if (host === 'localhost') return cluster
  if (cluster.dns_lookup_family === DNS_LOOKUP_FAMILY) return { ...cluster, dns_lookup_family: 'AUTO' }
  if (cluster_type?.name !== DNS_CLUSTER_TYPE || !cluster_type.typed_config) return cluster
  const typed_config = { ...cluster_type.typed_config, dns_lookup_family: 'AUTO' }
  return { ...cluster, cluster_type: { ...cluster_type, typed_config } }
}

/** Returns a cluster's EDS resource; none for a DNS cluster, whose endpoints are inline. */
export const edsResourcesOf = (
  name: string,
  endpoints: readonly ResolvedEndpoint[],
  instanceSni?: string,
): LoadAssignment[] => (hasHostNames(endpoints) ? [] : [loadAssignment(name, endpoints, instanceSni)])

type LbEndpoint = Message<'envoy.config.endpoint.v3.LbEndpoint'>

const lbEndpointCache = new WeakMap<ResolvedEndpoint, LbEndpoint>()

/**
 * Builds Envoy's LbEndpoint message. Memoized per endpoint, because typically only one of a cluster's thousands of
 * endpoints changes.
 */
const lbEndpoint = (endpoint: ResolvedEndpoint): LbEndpoint =>
  lbEndpointCache.getOrInsertComputed(endpoint, buildLbEndpoint)

const buildLbEndpoint = (endpoint: ResolvedEndpoint, hostname?: string): LbEndpoint => ({
  endpoint: { address: buildEnvoyAddress(endpoint), ...(hostname && { hostname }) },
  health_status: endpoint.Healthy ? 'HEALTHY' : 'UNHEALTHY',
  load_balancing_weight: endpoint.Weight,
})

const lbEndpoints = new ChunkedListMemo((endpoints: readonly ResolvedEndpoint[]) => endpoints.map(lbEndpoint))

/** An endpoint has one SNI for each of its ports and subsets that is called. */
const namedCache = new WeakMap<ResolvedEndpoint, readonly LbEndpoint[]>()

function namedLbEndpoint(endpoint: ResolvedEndpoint, instanceSni: string): LbEndpoint {
  const hostname = instanceSni.replace(ANY_INSTANCE, instanceKey(endpoint))
  const all = namedCache.get(endpoint) ?? []
  const known = all.find((named) => named.endpoint?.hostname === hostname)
  if (known) return known
  const lb = buildLbEndpoint(endpoint, hostname)
  namedCache.set(endpoint, all.concat(lb))
  return lb
}

/** @param instanceSni - gives each endpoint its instance SNI as the host name */
const lbEndpointsOf = (endpoints: readonly ResolvedEndpoint[], instanceSni: string | undefined) =>
  instanceSni ? endpoints.map((endpoint) => namedLbEndpoint(endpoint, instanceSni)) : lbEndpoints.get(endpoints)

/**
 * Converts a target's locality tiers (endpoints grouped by distance) to Envoy priority levels. Envoy uses a level when
 * all nearer levels have no usable endpoint.
 */
export const withLocalityPriorities = (
  assignment: LoadAssignment,
  tiers: readonly (readonly ResolvedEndpoint[])[],
  instanceSni?: string,
): LoadAssignment => ({
  ...assignment,
  endpoints: tiers.map((tier, priority) => ({ priority, lb_endpoints: lbEndpointsOf(tier, instanceSni) })),
})

/** Builds the load assignment of a cluster. */
export function loadAssignment(
  name: string,
  endpoints: readonly ResolvedEndpoint[],
  instanceSni?: string,
): LoadAssignment {
  const lb_endpoints = lbEndpointsOf(endpoints, instanceSni)
  return { cluster_name: name, ...(lb_endpoints.length === 0 ? {} : { endpoints: [{ lb_endpoints }] }) }
}
