/**
 * Transparent proxy resources for external destinations behind terminating gateways. The outbound listener matches an
 * IP or a range by address, and a host name or wildcard by SNI or Host header.
 */
import { isIP } from 'node:net'
import {
  DEFAULT_RETRY,
  datacenterSni,
  GUARDED_NETWORKS,
  isL7Protocol,
  resolveTimeout,
  type TransparentProxyDestination,
} from '#mesh'
import { type Message, packAny } from '../../messages.ts'
import { buildCluster } from '../cluster.ts'
import { anyPortOf } from '../connection-matchers.ts'
import { httpConnectionManager, tcpProxyFilter } from '../http-manager.ts'
import type { Cluster, Filter, FilterChain, LoadAssignment, RouteConfiguration } from '../kinds.ts'
import { renderForwarding } from '../routes/routes.ts'
import type { ClusterSettings, OutboundConfig, UpstreamSet } from '../sidecar-parts.ts'
import { upstreamMtlsSocket } from '../tls/tls.ts'
import {
  filterStateSetter,
  hostRange,
  NO_TIMEOUTS,
  PASSTHROUGH_CLUSTER,
  SERVER_NAME_KEY,
  TLS_INSPECTOR,
} from '../values.ts'
import { PANIC_IF_ALL_EJECTED } from './cluster-set.ts'
import type { FilterChainWithRanges } from './destination-matcher.ts'
import { clusterDiscoverySettings, edsResourcesOf } from './discovery.ts'
import { EJECT_UNREACHABLE, listedEndpoints } from './outlier-detection.ts'

type Action = Message<'envoy.config.route.v3.RouteAction'>
type ListenerFilter = Message<'envoy.config.listener.v3.ListenerFilter'>

/** Matches only plaintext HTTP. TLS traffic to the same port is not intercepted. */
const PLAIN_REQUESTS = { transport_protocol: 'raw_buffer', application_protocols: ['http/1.0', 'http/1.1', 'h2c'] }

const isHttp = ({ Protocol }: TransparentProxyDestination) => isL7Protocol(Protocol)
const isNamed = ({ Address, Ranges }: TransparentProxyDestination) => isIP(Address) === 0 && !Ranges
const portsOf = (destinations: readonly TransparentProxyDestination[]) => [
  ...new Set(destinations.map(({ Port }) => Port)),
]

/** The gateway reads the IP or host that the application dialed from the front of the SNI. */
function connectionFilters({ Address, Ranges, Target }: TransparentProxyDestination): Filter[] {
  const dialed = Ranges
    ? '%DOWNSTREAM_LOCAL_ADDRESS_WITHOUT_PORT%'
    : Address.startsWith('*') && '%REQUESTED_SERVER_NAME%'
  const sni = `${dialed}.${Target.SNI.replaceAll('%', '%%')}`
  return [
    ...(dialed ? [filterStateSetter(SERVER_NAME_KEY, sni)] : []),
    tcpProxyFilter('externalDestination', `upstream.${Target.Name}`, { cluster: Target.Name }),
  ]
}

/** Returns the chains of CIDRs and of host names' addresses, in the order of their precedence. They need a matcher. */
export function externalRangeChains(proxyConfig: OutboundConfig): FilterChainWithRanges[] {
  const bitsOf = ({ Address }: TransparentProxyDestination) => Number(Address.split('/')[1] ?? 129)
  return proxyConfig.Transparent.Destinations.filter(({ Ranges }) => Ranges)
    .sort((a, b) => bitsOf(b) - bitsOf(a))
    .map((each) => ({
      name: `ranges~${each.Address}:${each.Port}`,
      filters: connectionFilters(each),
      ranges: each.Ranges ?? [],
      // The gateway would refuse them, and so cut the pod off from its cloud's credentials.
      except: each.Address.includes('/') ? GUARDED_NETWORKS : [],
      port: each.Port,
    }))
}

/** Whether a chain has the plaintext requests of a port that has HTTP destinations. */
export const isExternalRequestChain = ({ name = '' }: FilterChain): boolean => name.startsWith('destination~:')

/**
 * Returns one filter chain per L4 destination, and one per port for all HTTP destinations, which are distinguished by
 * Host header.
 */
export function externalDestinationFilterChains(proxyConfig: OutboundConfig): FilterChain[] {
  const { Destinations } = proxyConfig.Transparent
  const byConnection = Destinations.filter((each) => !isHttp(each) && !each.Ranges).map((each): FilterChain => {
    const { Address, Port } = each
    const where = isNamed(each) ? { server_names: [Address] } : { prefix_ranges: [hostRange(Address)] }
    return {
      filter_chain_match: { destination_port: Port, ...where },
      filters: connectionFilters(each),
    }
  })
  const byRequest = portsOf(Destinations.filter(isHttp)).map((port): FilterChain => {
    const routes = routesName(proxyConfig, port)
    return {
      filter_chain_match: { destination_port: port, ...PLAIN_REQUESTS },
      filters: [
        httpConnectionManager('externalDestination', { statPrefix: `upstream.${routes}`, protocol: 'http', routes }),
      ],
    }
  })
  return [...byConnection, ...byRequest]
}

const routesName = ({ TrustDomain, Datacenter }: OutboundConfig, port: number) =>
  `destination.${port}.~http.default.${datacenterSni(TrustDomain, Datacenter)}`

/**
 * Returns each port's routes by host. Requests for other hosts pass through to their original destination, unless only
 * mesh destinations are allowed.
 */
export function externalDestinationRoutes(proxyConfig: OutboundConfig): RouteConfiguration[] {
  const { Destinations, MeshOnly } = proxyConfig.Transparent
  const requests = Destinations.filter(isHttp)
  return portsOf(requests).map((port) => {
    const hosts = requests
      .filter(({ Port }) => Port === port)
      .map(({ Address, Target, RequestTimeoutMs }) =>
        hostOf(
          Target.Name,
          Address,
          renderForwarding({ retry: DEFAULT_RETRY, timeoutMs: resolveTimeout(RequestTimeoutMs) }),
        ),
      )
    return {
      name: routesName(proxyConfig, port),
      // Disable timeouts for passthrough requests, which are handled as HTTP only because they share a port with an
      // external destination.
      virtual_hosts: [...hosts, ...(MeshOnly ? [] : [hostOf(PASSTHROUGH_CLUSTER, '*', NO_TIMEOUTS)])],
      validate_clusters: true,
      ignore_port_in_host_matching: true,
    }
  })
}

const hostOf = (cluster: string, domain: string, action: Action) => ({
  name: cluster,
  domains: [domain],
  routes: [{ match: { prefix: '/' }, route: { cluster, ...action } }],
})

/** Detects plaintext HTTP. */
export const HTTP_INSPECTOR: ListenerFilter = {
  name: 'envoy.filters.listener.http_inspector',
  typed_config: packAny('envoy.extensions.filters.listener.http_inspector.v3.HttpInspector', {}),
}

/** Returns the TLS and HTTP inspectors, enabled only on the ports whose destinations are matched by name. */
export function inspectorListenerFilters(destinations: readonly TransparentProxyDestination[]): ListenerFilter[] {
  const requests = destinations.filter(isHttp)
  const names = destinations.filter((each) => isHttp(each) || isNamed(each))
  const tls: ListenerFilter = { ...TLS_INSPECTOR, filter_disabled: { not_match: anyPortOf(portsOf(names)) } }
  const http: ListenerFilter = { ...HTTP_INSPECTOR, filter_disabled: { not_match: anyPortOf(portsOf(requests)) } }
  return [...(names.length > 0 ? [tls] : []), ...(requests.length > 0 ? [http] : [])]
}

/**
 * Returns one cluster per destination address. The terminating gateway determines the destination from the cluster's
 * SNI.
 */
export const externalDestinationClusters = ({ Service, Transparent, TLS }: ClusterSettings & UpstreamSet): Cluster[] =>
  Transparent.Destinations.map(({ Protocol, Target: { Name, SNI, SpiffeIDs, ConnectTimeoutMs, Endpoints } }) =>
    buildCluster('externalDestination', {
      name: Name,
      discovery: clusterDiscoverySettings(Name, listedEndpoints(Endpoints)),
      connectTimeoutMs: ConnectTimeoutMs,
      circuit_breakers: {},
      outlier_detection: EJECT_UNREACHABLE,
      transport_socket: upstreamMtlsSocket(Service, SNI, SpiffeIDs, TLS.Outgoing),
      ...PANIC_IF_ALL_EJECTED,
      alt_stat_name: Name,
      protocol: Protocol,
    }),
  )

/** Returns the terminating gateway endpoints of each destination. */
export const externalDestinationEndpoints = ({ Transparent }: OutboundConfig): LoadAssignment[] =>
  Transparent.Destinations.flatMap(({ Target: { Name, Endpoints } }) =>
    edsResourcesOf(Name, listedEndpoints(Endpoints)),
  )
