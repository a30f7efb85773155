/**
 * The two ends of one inbound port's lanes: the entry cluster that the public filter chain uses, and the destination.
 *
 * A lane connects to a sidecar's application directly, or through caller-ip.ts. A destination with load balancing, TLS
 * or health checks must remain one cluster, so its lanes join again in a second internal listener, the exit.
 */
import { CALLER_IP_EXIT, callerIpCluster, connectorName, exitMetadata, portAtPodIP } from '../../caller-ip.ts'
import { packAny } from '../../messages.ts'
import { buildCluster, inlineEndpoints, internalUpstreamSocket } from '../../resources/cluster.ts'
import { withServerSettings } from '../../resources/hop-clusters.ts'
import { httpConnectionManager, tcpProxyFilter } from '../../resources/http-manager.ts'
import { PEER_MARK, peerInName } from '../../resources/inbound/peer-chains.ts'
import { UNSENT_LISTENER } from '../../resources/inbound/unsent-requests.ts'
import type { Cluster, Filter, Listener, Route, RouteConfiguration } from '../../resources/kinds.ts'
import type { RenderContext } from '../../resources/render-context.ts'
import { withSafeRetry } from '../../resources/routes/hop-routes.ts'
import { INTERNAL_BUFFERS, NO_TIMEOUTS } from '../../resources/values.ts'
import type { EnforcingConfig } from '../enforcing-config.ts'
import { withRevocationCheck } from '../health-checks.ts'
import { digest } from './grants.ts'
import { withHeldCheck } from './held-checks.ts'

/** An inbound port with lanes. */
export interface LanePort {
  /** The name of the entry cluster, and of the internal listener that selects the lane. */
  readonly name: string
  readonly service: string
  readonly isL7: boolean
  /** The cluster that the port would use without lanes. */
  readonly cluster: string
  readonly entry: Cluster
  /** The cluster of each lane, apart from its name and its health check's path. */
  readonly template: Cluster
  /** A hash of all settings of the lanes' clusters. */
  readonly backend: string
  /** The cluster that connects to the application from the caller's IP. */
  readonly connector?: Cluster
  readonly exit?: { readonly listener: Listener; readonly routes: readonly RouteConfiguration[] }
}

/** All lanes share their statistics, so that the number of time series does not grow with the number of callers. */
export const LANE_STATS = 'lanes'
/** Whether a listener selects lanes, and so decides which callers are admitted. */
export const isLaneListener = ({ stat_prefix }: Listener): boolean => stat_prefix === LANE_STATS
/**
 * For lanes that poll. Under a wildcard, most are those of namespaces that never call, and decide the idle CPU use.
 * Recovery stays fast: a starting Envoy's first check fails, and only a healthy lane can be closed.
 */
export const NAMESPACE_CHECK = { interval: '1s', no_traffic_healthy_interval: '1s', unhealthy_interval: '0.5s' }
const onlyStatistics = (...names: readonly string[]) => ({
  typed_filter_metadata: {
    'envoy.stats_matcher': packAny('envoy.config.metrics.v3.StatsMatcher', {
      inclusion_list: {
        patterns: names.map((name) => ({
          suffix: `.upstream_cx_${name}`,
        })),
      },
    }),
  },
})
/** Envoy runs the tag regexes for each statistic of a new cluster, which delays its start and the next deny. */
const FEW_STATISTICS = onlyStatistics('total', 'active', 'connect_fail', 'connect_timeout')
/** Carries the caller's address to the exit, for hash policies. The exit removes the header. */
const SOURCE_HEADER = 'x-hanse-lane-source'

/** Passes the caller's identity to the internal listener. */
const INTERNAL_SOCKET = internalUpstreamSocket()

/** The settings that need a real socket, and so move to the lanes. */
const SOCKET_FIELDS = ['upstream_bind_config', 'upstream_connection_options'] as const

const atListener = (server_listener_name: string) => [{ address: { envoy_internal_address: { server_listener_name } } }]

const pick = (cluster: Cluster, ...fields: readonly (keyof Cluster)[]): Cluster =>
  Object.fromEntries(fields.flatMap((field) => (field in cluster ? [[field, cluster[field]]] : [])))

/** The fields of a lane's cluster that connects to this port of the application from the caller's IP. */
const asCaller = (port: number, connector: string, marksUnsent: boolean): Cluster => ({
  load_assignment: inlineEndpoints(LANE_STATS, [
    { ...atListener(CALLER_IP_EXIT)[0], ...(marksUnsent && { additional_addresses: atListener(UNSENT_LISTENER) }) },
  ]),
  metadata: { ...FEW_STATISTICS, filter_metadata: exitMetadata(port, connector) },
  transport_socket: {
    ...INTERNAL_SOCKET,
    typed_config: {
      ...INTERNAL_SOCKET.typed_config!,
      passthrough_metadata: [{ kind: { cluster: {} }, name: CALLER_IP_EXIT }],
    },
  },
})

/** It adds its failures to the application's statistics, because the entry cluster sees only a closed connection. */
const connectorOf = (name: string, destination: Cluster): Cluster => ({
  ...callerIpCluster({
    name,
    alt_stat_name: destination.name,
    metadata: onlyStatistics('connect_fail'),
    ...INTERNAL_BUFFERS,
  }),
  ...pick(destination, 'connect_timeout'),
})

/**
 * Describes the lanes in front of a cluster.
 *
 * @param route - the route to the cluster; undefined for an L4 port
 */
export function lanePort(
  config: EnforcingConfig,
  service: string,
  destination: Cluster,
  route: Route | undefined,
  { envoy }: Pick<RenderContext, 'envoy'>,
): LanePort {
  const { preservesCallerIP, holdsChecks, retryListeners } = envoy
  const { name: cluster = '', load_assignment, transport_socket } = destination
  const isL7 = route !== undefined
  const { peer, suffix = '' } = peerInName(service) ?? {}
  const name = `lanes:${isL7 ? 'http' : 'tcp'}:${cluster}${suffix}`
  const endpoints = load_assignment?.endpoints?.flatMap(({ lb_endpoints = [] }) => lb_endpoints) ?? []
  const isDirect = config.Kind === 'connect-proxy' && !transport_socket && endpoints.length === 1
  const exitName = exitNameOf(name)
  const usesHttp2 = JSON.stringify(destination).includes('"http2_protocol_options"')
  const entry = withServerSettings(
    buildCluster('internal', {
      ...{ name, alt_stat_name: `${LANE_STATS}_entry`, endpoints: atListener(name), transport_socket: INTERNAL_SOCKET },
      protocol: !isL7 ? 'tcp' : usesHttp2 ? 'http2' : 'http',
    }),
    envoy,
    {},
    'connect-proxy',
  )
  const lane = withServerSettings(
    buildCluster('internal', { name: LANE_STATS, alt_stat_name: LANE_STATS, endpoints: atListener(exitName) }),
  )
  const connecting = isDirect && {
    ...pick(destination, 'connect_timeout', ...SOCKET_FIELDS),
    load_assignment: inlineEndpoints(LANE_STATS, [endpoints[0]?.endpoint ?? {}]),
  }
  const podPort = isDirect && preservesCallerIP && portAtPodIP(destination)
  const connector = connectorName(name)
  // A destination that leads to an internal listener needs the filter state of the public chain.
  const passing = transport_socket?.name === INTERNAL_SOCKET.name && { transport_socket: INTERNAL_SOCKET }
  const target = podPort
    ? asCaller(podPort, connector, isL7 && retryListeners)
    : { ...connecting, ...passing, metadata: FEW_STATISTICS }
  const polling = withRevocationCheck(config, { ...lane, ...INTERNAL_BUFFERS, ...target })
  const template = holdsChecks ? withHeldCheck(polling) : polling
  const port = { name, service, isL7, cluster, template, backend: digest([template, NAMESPACE_CHECK]) }
  if (!isDirect) return { ...port, entry, exit: exitOf(exitName, cluster, route) }
  // The entry takes the place of the application's cluster, with its limits, HTTP settings and statistics.
  const settings = { ...destination }
  for (const field of SOCKET_FIELDS) delete settings[field]
  const named = atListener(name).map((each) => ({ ...each, hostname: addressText(endpoints[0]?.endpoint?.address) }))
  const address = { ...pick(entry, 'name', 'transport_socket'), load_assignment: inlineEndpoints(name, named) }
  return {
    ...port,
    entry: { alt_stat_name: peer ? cluster + PEER_MARK + peer : cluster, ...settings, ...address },
    ...(podPort ? { connector: connectorOf(connector, destination) } : {}),
  }
}

/** Formats an address as Envoy's access logs do. */
function addressText({ pipe, socket_address }: Listener['address'] = {}): string {
  const { address = '', port_value } = socket_address ?? {}
  return pipe?.path ?? `${address.includes(':') ? `[${address}]` : address}:${port_value}`
}

const exitNameOf = (port: string) => `${port}:exit`

function exitListener(name: string, cluster: string, isL7: boolean): Listener {
  const filter = isL7 ? exitManager(name) : tcpProxyFilter('externalService', `${LANE_STATS}_exit`, { cluster })
  return { name, stat_prefix: `${LANE_STATS}_exit`, internal_listener: {}, filter_chains: [{ filters: [filter] }] }
}

/** Returns the exit of a port that only has open connections left, from the port's name. It routes no request. */
export function removedPortExit(port: string): NonNullable<LanePort['exit']> {
  const [name, isL7] = [exitNameOf(port), port.startsWith('lanes:http:')]
  return { listener: exitListener(name, port.replace(/^lanes:\w+:/, ''), isL7), routes: isL7 ? [{ name }] : [] }
}

function exitOf(name: string, cluster: string, route: Route | undefined): NonNullable<LanePort['exit']> {
  const listener = exitListener(name, cluster, route !== undefined)
  if (!route) return { listener, routes: [] }
  const forward = {
    match: { prefix: '/' },
    route: { cluster, ...balancingOf(route).balancing, ...NO_TIMEOUTS },
    request_headers_to_remove: [SOURCE_HEADER],
  }
  return {
    listener,
    routes: [
      {
        name,
        virtual_hosts: [
          { name, domains: ['*'], routes: forward.route.retry_policy ? withSafeRetry(forward) : [forward] },
        ],
      },
    ],
  }
}

/** Forwards requests unchanged. The public listener has already applied every limit and policy. */
const exitManager = (routes: string): Filter =>
  httpConnectionManager('internal', {
    ...{ statPrefix: `${LANE_STATS}_exit`, protocol: 'http2', routes },
    more: {
      generate_request_id: false,
      forward_client_cert_details: 'ALWAYS_FORWARD_ONLY',
      server_header_transformation: 'PASS_THROUGH',
      max_request_headers_kb: 8_192,
      upgrade_configs: [{ upgrade_type: 'websocket' }],
      http2_protocol_options: { allow_connect: true },
      original_ip_detection_extensions: [
        {
          name: 'source',
          typed_config: packAny('envoy.extensions.http.original_ip_detection.custom_header.v3.CustomHeaderConfig', {
            header_name: SOURCE_HEADER,
          }),
        },
      ],
    },
  })

/** Separates the fields of a route's action that need the destination's real endpoints. */
function balancingOf({ route: { hash_policy, retry_policy, auto_host_rewrite, ...rest } = {} }: Route) {
  return {
    balancing: {
      ...(hash_policy && { hash_policy }),
      ...(retry_policy && { retry_policy }),
      ...(auto_host_rewrite && { auto_host_rewrite }),
    },
    rest,
  }
}

/** Sends the requests of a public route into the port's lanes. */
export function routeIntoLanes(route: Route, { name: cluster, exit }: LanePort): Route {
  if (!exit) return { ...route, route: { ...route.route, cluster } }
  const header = { key: SOURCE_HEADER, value: '%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%' }
  const source = { header, append_action: 'OVERWRITE_IF_EXISTS_OR_ADD' } as const
  const request_headers_to_add = [...(route.request_headers_to_add ?? []), source]
  return { ...route, route: { ...balancingOf(route).rest, cluster }, request_headers_to_add }
}
