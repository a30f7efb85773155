/**
 * The resources with which a pod's application sees its callers' addresses. Envoy dials the caller's IP at the
 * application's port, and the pod's rules (cli/connect/caller-ip-rules.ts) turn the connection around.
 *
 *     a lane's cluster → internal listener `caller_ip` → the port's ORIGINAL_DST cluster → NAT → application
 *
 * See docs/decisions/0039-transparency.md.
 */
import { isIPv6 } from 'node:net'
import { CALLER_IP_SOURCES, isLoopback, SOCKET_MARKS } from '#base'
import { type ProxyConfig, primaryService } from '#mesh'
import type { Message } from './messages.ts'
import { buildCluster, type ClusterOptions } from './resources/cluster.ts'
import { tcpProxyFilter } from './resources/http-manager.ts'
import { PERMISSIVE_STAT_PREFIX } from './resources/inbound/inbound.ts'
import { unsentListeners } from './resources/inbound/unsent-requests.ts'
import { type Cluster, distinctByName, type Filter, type FilterChain, type ProxyResources } from './resources/kinds.ts'
import { mapFilterChains, mapTerminalFilters } from './resources/listener-settings.ts'
import { BIND_TO_LOOPBACK_OPTION, LATE_PORT_OPTION, socketMark } from './resources/socket-options.ts'
import { filterStateSetter, INTERNAL_BUFFERS, originalDstOverride } from './resources/values.ts'

/** The name of the internal listener in which all lanes join. */
export const CALLER_IP_EXIT = 'caller_ip'
/** The name of the cluster with which the exit continues the lanes behind an entry cluster. */
export const connectorName = (entry: string): string => `${entry}:${CALLER_IP_EXIT}`
const STATE_KEY = 'hanse.caller_ip'
const CALLER_IP = '%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%'

/** The filter state that carries the caller's IP through a lane. Being hashable, it gives each IP its own pools. */
export const CALLER_IP_STATE: Message<'envoy.extensions.filters.common.set_filter_state.v3.FilterStateValue'> = {
  object_key: STATE_KEY,
  factory_key: 'envoy.hashable_string',
  format_string: { text_format_source: { inline_string: CALLER_IP } },
  shared_with_upstream: 'TRANSITIVE',
}

/** The metadata in which a lane's cluster tells the exit the application's port, and its callerIpCluster(). */
export const exitMetadata = (port: number, cluster: string) => ({ [CALLER_IP_EXIT]: { port: String(port), cluster } })

/** Returns the port of a cluster that dials only the pod IP. The rules can lead nowhere else. */
export function portAtPodIP({ load_assignment, transport_socket, upstream_bind_config }: Cluster): number | undefined {
  const [first, other] = load_assignment?.endpoints?.flatMap(({ lb_endpoints = [] }) => lb_endpoints) ?? []
  const { address, port_value } = first?.endpoint?.address?.socket_address ?? {}
  return !address || isLoopback(address) || other || transport_socket || upstream_bind_config ? undefined : port_value
}

/**
 * Makes a callerIpCluster() dial `ip`. Envoy uses the last form that is a valid address.
 *
 * @param podIP - replaces an IP of the other family. The application may not listen in that one, and its client cannot
 *   try the next address once a sidecar has accepted the connection.
 */
function dialing(ip: string, port: string, podIP?: string): Filter {
  const hosts = podIP ? [podIP, ip].map((each) => (isIPv6(podIP) ? `[${each}]` : each)) : [ip, `[${ip}]`]
  return originalDstOverride(...hosts.map((host) => `${host}:${port}`))
}

const SOCKET_OPTIONS = [socketMark(SOCKET_MARKS.callerIP), LATE_PORT_OPTION]

/** Builds a cluster that connects to the application from the address that a `dialing` filter has set. */
export const callerIpCluster = (options: ClusterOptions): Cluster =>
  buildCluster('applicationAsCaller', {
    ...options,
    discovery: { type: 'ORIGINAL_DST' },
    lb_policy: 'CLUSTER_PROVIDED',
    upstream_bind_config: {
      source_address: { address: CALLER_IP_SOURCES.ip, port_value: 0 },
      // IPv4 has no other route for a loopback source.
      socket_options: [...SOCKET_OPTIONS, BIND_TO_LOOPBACK_OPTION],
      extra_source_addresses: [
        {
          address: { address: CALLER_IP_SOURCES.ip6, port_value: 0 },
          socket_options: { socket_options: SOCKET_OPTIONS },
        },
      ],
    },
  })

/** Prepares a plaintext filter chain for a callerIpCluster(). */
export const dialingAsCaller = (chain: FilterChain, podIP?: string): FilterChain => ({
  ...chain,
  filters: [dialing(CALLER_IP, '%DOWNSTREAM_LOCAL_PORT%', podIP), ...(chain.filters ?? [])],
})

/** The pipeline stage that adds the lanes' exit, and converts permissive ports. The exit serves all ports, and so never drains. */
export function withCallerIP(config: ProxyConfig, resources: ProxyResources): ProxyResources {
  if (config.Kind !== 'connect-proxy') return resources
  const { Name, LocalApp } = primaryService(config).Public
  const connectTimeoutMs = LocalApp.ConnectTimeoutMs
  const added: Cluster[] = []
  const converted = (chain: FilterChain): FilterChain => {
    const proxy = chain.filters?.at(-1)?.typed_config
    if (proxy?.['stat_prefix'] !== PERMISSIVE_STAT_PREFIX) return chain
    const own = resources.clusters.find(({ name }) => name === proxy['cluster'])
    if (!own || !portAtPodIP(own)) return chain
    const name = `${CALLER_IP_EXIT}:${own.name}`
    const { name: alt_stat_name, circuit_breakers } = own
    added.push(callerIpCluster({ name, alt_stat_name, connectTimeoutMs, circuit_breakers }))
    return dialingAsCaller(
      mapTerminalFilters(
        chain,
        (manager) => manager,
        (each) => ({ ...each, cluster: name }),
      ),
      LocalApp.Address,
    )
  }
  const listeners = resources.listeners.map((each) => (each.name === Name ? mapFilterChains(each, converted) : each))
  const filters = [
    dialing(`%FILTER_STATE(${STATE_KEY}:PLAIN)%`, `%DYNAMIC_METADATA(${CALLER_IP_EXIT}:port)%`, LocalApp.Address),
    filterStateSetter('envoy.tcp_proxy.cluster', `%DYNAMIC_METADATA(${CALLER_IP_EXIT}:cluster)%`),
    tcpProxyFilter('internal', CALLER_IP_EXIT, { cluster: '(per connection)' }),
  ]
  const exit = { name: CALLER_IP_EXIT, internal_listener: {}, ...INTERNAL_BUFFERS, filter_chains: [{ filters }] }
  const clusters = [...resources.clusters, ...distinctByName(added)]
  return {
    ...resources,
    clusters,
    listeners: [exit, ...unsentListeners(config, resources.clusters), ...listeners],
  }
}
