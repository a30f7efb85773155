/**
 * The pipeline stage that logs plaintext connections to a pod, and admits them in audit mode or by a port exception.
 *
 * A filter chain depends on nothing but its port and protocol, so an excepted port keeps its connections when audit mode ends.
 * Reasons: docs/decisions/0028-audit-mode.md.
 */
import { CLIENT_ADDRESS_HEADER } from '#codec'
import { isL7Protocol, type ProxyConfig, podFactsIn, primaryService, type SidecarConfig } from '#mesh'
import { callerIpCluster, dialingAsCaller } from './caller-ip.ts'
import { REFUSED_PLAINTEXT_LOG, serverAccessLog } from './denials/denial-logs.ts'
import { PLAINTEXT_NAME } from './denials/log-entries.ts'
import { buildCluster, type ClusterOptions } from './resources/cluster.ts'
import {
  hasAddressIn,
  inputOf,
  isAnyOf,
  type Predicate,
  selectFilterChainAction,
} from './resources/connection-matchers.ts'
import { httpConnectionManager, tcpProxyFilter } from './resources/http-manager.ts'
import { hasCustomListener, servedInboundPorts } from './resources/inbound/inbound-groups.ts'
import { acceptsPlaintext, hasPort } from './resources/inbound/inbound-selection.ts'
import type { FilterChain, Listener, ProxyResources } from './resources/kinds.ts'
import type { RenderContext } from './resources/render-context.ts'
import { hostRange, NO_TIMEOUTS, ORIGINAL_DST_FILTER } from './resources/values.ts'
import { synFilterCluster } from './syn-filter.ts'

export const PLAINTEXT_STAT_PREFIX = 'plaintext_public_listener'
/** How often an open connection is logged again, so that it stays in the servers' record. */
const LOG_INTERVAL = '30s'
const ONE_REQUEST = { common_http_protocol_options: { max_requests_per_connection: 1 } }

export const plaintextChainName = (port: number | 'other' | 'mesh' | 'refused') => `${PLAINTEXT_NAME}:${port}`

/** Connects to the pod's IP, so a port on loopback stays as unreachable as it is without a sidecar. */
const PLAINTEXT_CLUSTER: ClusterOptions = {
  name: PLAINTEXT_NAME,
  discovery: { type: 'ORIGINAL_DST' },
  lb_policy: 'CLUSTER_PROVIDED',
  protocol: 'http',
  http: { use_downstream_protocol_config: {} },
}

const plaintextCluster = ({ envoy }: RenderContext) =>
  envoy.preservesCallerIP ? callerIpCluster(PLAINTEXT_CLUSTER) : buildCluster('application', PLAINTEXT_CLUSTER)

/** Logs neither a connection that the application refused, nor its end, when the caller's pod may already be gone. */
function tcpChain(port: number | 'other', isLogged: boolean): FilterChain {
  const proxy = tcpProxyFilter('application', PLAINTEXT_STAT_PREFIX, { cluster: PLAINTEXT_NAME })
  const logs = {
    access_log: [serverAccessLog('Tcp', { log_type_filter: { types: ['TcpUpstreamConnected', 'TcpPeriodic'] } })],
    access_log_options: { flush_access_log_on_connected: true, access_log_flush_interval: LOG_INTERVAL },
  }
  return {
    name: plaintextChainName(port),
    filters: [{ ...proxy, typed_config: { ...proxy.typed_config!, ...(isLogged && logs) } }],
  }
}

/**
 * Serves a pod of the mesh that connected before its sidecar knew of this one. The first response asks it to reconnect,
 * which moves it to mTLS without a failed call.
 */
function reconnectingChain(isLogged: boolean): FilterChain {
  const route = { name: PLAINTEXT_NAME, match: { prefix: '/' }, route: { cluster: PLAINTEXT_NAME, ...NO_TIMEOUTS } }
  const logs = {
    access_log: [serverAccessLog('Http', { log_type_filter: { types: ['DownstreamStart', 'DownstreamPeriodic'] } })],
    access_log_options: { flush_access_log_on_new_request: true, access_log_flush_interval: LOG_INTERVAL },
  }
  const manager = httpConnectionManager('application', {
    statPrefix: PLAINTEXT_STAT_PREFIX,
    protocol: 'http',
    routes: {
      name: PLAINTEXT_NAME,
      virtual_hosts: [{ name: PLAINTEXT_NAME, domains: ['*'], routes: [route] }],
      request_headers_to_remove: [CLIENT_ADDRESS_HEADER],
    },
    more: { ...ONE_REQUEST, ...(isLogged && logs) },
  })
  return { name: plaintextChainName('mesh'), filters: [manager] }
}

/** Closes and logs the redirected connections that nothing else matches, so that a cut-off caller shows in the traffic. */
function withRefusals(listener: Listener, publicPort: number, isLogged: boolean): Listener {
  const name = plaintextChainName('refused')
  // No cluster has this name, so the TCP proxy closes the connection.
  const proxy = tcpProxyFilter('application', 'plaintext_refused', { cluster: '(refused)' })
  const typed_config = { ...proxy.typed_config!, ...(isLogged && { access_log: [REFUSED_PLAINTEXT_LOG] }) }
  const { filter_chain_matcher: matcher, filter_chains = [], listener_filters = [] } = listener
  const refusal = { predicate: { not_matcher: hasPort(publicPort) }, on_match: selectFilterChainAction(name) }
  return {
    ...listener,
    listener_filters: [ORIGINAL_DST_FILTER, ...listener_filters],
    filter_chains: [...filter_chains, { name, filters: [{ ...proxy, typed_config }] }],
    filter_chain_matcher: {
      ...matcher,
      matcher_list: { matchers: [...(matcher?.matcher_list?.matchers ?? []), refusal] },
    },
  }
}

/** Whether all callers of the mesh dial the sidecar's own port. Otherwise a redirected connection may be mTLS. */
const isDialedAtSidecar = ({ Config }: SidecarConfig): boolean => podFactsIn(Config).isFixedIdentity

const portTree = (ports: readonly number[]) =>
  ports.length > 0 && {
    matcher_tree: {
      input: inputOf('DestinationPort'),
      exact_match_map: {
        map: Object.fromEntries(ports.map((port) => [port, selectFilterChainAction(plaintextChainName(port))])),
      },
    },
  }

/**
 * Sends some pods' connections to a chain. Each new pod leaves a copy of the list in Envoy for ten minutes, and ranges
 * take a third of the memory of a regex, and a seventh of that of a map.
 */
function fromPods(addresses: readonly string[], conditions: readonly Predicate[], chain: 'mesh' | 'refused') {
  if (addresses.length === 0) return []
  const predicate = [...conditions, hasAddressIn('SourceIP', addresses.map(hostRange), PLAINTEXT_STAT_PREFIX)]
  return [{ predicate: { and_matcher: { predicate } }, on_match: selectFilterChainAction(plaintextChainName(chain)) }]
}

/** The pipeline stage. It must run before the listener filters are made constant. */
export function withPlaintextPorts(
  config: ProxyConfig,
  resources: ProxyResources,
  context: RenderContext,
): ProxyResources {
  if (config.Kind !== 'connect-proxy' || config.Transparent.Port === 0) return resources
  if (!config.Plaintext && !isDialedAtSidecar(config)) return resources
  const { Public } = primaryService(config)
  const own = resources.listeners.find(({ name }) => name === Public.Name)
  const matcher = own?.filter_chain_matcher
  // A permissive pod has only refusals here.
  const opensPorts = Boolean(config.Plaintext?.Audit || config.Plaintext?.Ports.length)
  if (!own || !matcher || !context.envoy.plaintextPorts || hasCustomListener(config)) {
    const reason =
      "plaintext is refused: audit mode and port exceptions need Hanse's bootstrap and the generated public listener"
    if (opensPorts) context.onProblem({ kind: 'listeners', names: [], reason })
    return resources
  }
  const isLogged = context.envoy.denialLogs
  const listenersWith = (listener: Listener) =>
    resources.listeners.map((each) => (each === own ? withRefusals(listener, Public.Port, isLogged) : each))
  const served = servedInboundPorts(config)
  const open = [...served.filter(acceptsPlaintext).map(({ port }) => port), ...(config.Plaintext?.Ports ?? [])]
  const clusters = [
    ...resources.clusters,
    ...(opensPorts ? [plaintextCluster(context)] : []),
    ...(isDialedAtSidecar(config) ? [synFilterCluster(Public.Port, open, !!config.Plaintext?.Audit)] : []),
  ]
  if (!config.Plaintext) return { ...resources, clusters, listeners: listenersWith(own) }
  const { Audit, Ports, Addresses, MeshAddresses, Denied } = config.Plaintext
  const listed = served.map(({ port }) => port)
  const opened = [...new Set([...Ports, ...(Audit ? listed : [])])].sort((a, b) => a - b)
  // Connections to a port that no Service lists were on the shared chain until the port got its exception.
  const hasShared = Audit || Ports.some((port) => !listed.includes(port))
  const isL7 = (port: number) => served.every((each) => each.port !== port || isL7Protocol(each.protocol))
  const reconnected = Audit ? [...new Set(listed)].filter(isL7) : []

  // A neighbour on the network can send this pod packets for any address, and those are redirected too.
  const isForApplication = [isAnyOf('DestinationIP', Addresses), { not_matcher: hasPort(Public.Port) }]
  const toPorts = (ports?: readonly number[]) => ({
    and_matcher: { predicate: [...isForApplication, ...(ports ? [isAnyOf('DestinationPort', ports)] : [])] },
  })
  const byPort = {
    ...portTree(opened),
    ...(Audit && { on_no_match: selectFilterChainAction(plaintextChainName('other')) }),
  }
  const isOnPort = (port: number) =>
    port === 0 ? { not_matcher: isAnyOf('DestinationPort', [0, ...listed]) } : hasPort(port)
  const matchers = [
    ...Denied.flatMap((each) => fromPods(each.Addresses, [...isForApplication, isOnPort(each.Port)], 'refused')),
    ...(reconnected.length > 0 ? fromPods(MeshAddresses, [toPorts(reconnected)], 'mesh') : []),
    ...(opensPorts ? [{ predicate: toPorts(Audit ? undefined : opened), on_match: { matcher: byPort } }] : []),
    ...(matcher.matcher_list?.matchers ?? []),
  ]
  const chains = [
    ...opened.map((port) => tcpChain(port, isLogged)),
    ...(hasShared ? [tcpChain('other', isLogged)] : []),
    ...(Audit ? [reconnectingChain(isLogged)] : []),
  ]
  const listener: Listener = {
    ...own,
    filter_chains: [
      ...(own.filter_chains ?? []),
      ...(context.envoy.preservesCallerIP ? chains.map((each) => dialingAsCaller(each)) : chains),
    ],
    filter_chain_matcher: { ...matcher, matcher_list: { matchers } },
  }
  return { ...resources, clusters, listeners: listenersWith(listener) }
}
