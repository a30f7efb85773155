/**
 * The pipeline stage that parses the plaintext connections to an HTTP port, to remove their identity headers. A caller
 * without a certificate could otherwise name any service. Each request keeps its HTTP version.
 *
 *     permissive port:           connection manager → copy of the port's cluster
 *     audited or excepted port:  TCP proxy → internal listener → connection manager → ORIGINAL_DST cluster
 *
 * The second keeps its TCP proxy, because a connection manager would log every request to the servers. It passes TLS on,
 * because a port with the application's own TLS can be an HTTP port by its name or by the mesh's default.
 */
import { isL7Protocol, type ProxyConfig, primaryService } from '#mesh'
import { CALLER_IP_EXIT } from './caller-ip.ts'
import { PLAINTEXT_HTTP_NAME, PLAINTEXT_NAME } from './denials/log-entries.ts'
import { PLAINTEXT_STAT_PREFIX, plaintextChainName } from './plaintext.ts'
import { buildCluster, internalUpstreamSocket } from './resources/cluster.ts'
import { matches, selectFilterChainAction } from './resources/connection-matchers.ts'
import { HOP_TAG, type Tagged } from './resources/hops.ts'
import { httpConnectionManager, luaFilter, singleClusterRoutes, tcpProxyFilter } from './resources/http-manager.ts'
import { PERMISSIVE_STAT_PREFIX } from './resources/inbound/inbound.ts'
import { inboundPortClusterName, servedInboundPorts } from './resources/inbound/inbound-groups.ts'
import {
  type Cluster,
  distinctByName,
  type Filter,
  type FilterChain,
  type Listener,
  type ProxyResources,
} from './resources/kinds.ts'
import { type HttpConnectionManagerConfig, mapFilterChains } from './resources/listener-settings.ts'
import type { RenderContext } from './resources/render-context.ts'
import { INTERNAL_BUFFERS, NO_TIMEOUTS, originalDstOverride, TLS_INSPECTOR } from './resources/values.ts'

/** Without a sidecar, the client would lose its connection in both cases, and its next one could reach another pod. */
const CLOSE_WITH_APPLICATION = luaFilter(`
function envoy_on_response(handle)
  local headers = handle:headers()
  if headers:get(":status") == "503" or (headers:get("connection") or ""):lower() == "close" then
    handle:streamInfo():drainConnectionUponCompletion()
  end
end`)

const managerFor = (
  statPrefix: string,
  cluster: string,
  { envoy }: RenderContext,
  more?: HttpConnectionManagerConfig,
) =>
  httpConnectionManager('plaintextCaller', {
    statPrefix,
    protocol: 'http',
    routes: singleClusterRoutes(statPrefix, statPrefix, cluster, NO_TIMEOUTS),
    filters: envoy.gracefulReconnect ? [CLOSE_WITH_APPLICATION] : [],
    ...(more && { more }),
  })

const httpCopyOf = (cluster: Tagged<Cluster>): Cluster =>
  buildCluster(cluster[HOP_TAG]?.hop ?? 'application', {
    alt_stat_name: cluster.name,
    ...cluster,
    name: `${cluster.name}:requests`,
    protocol: 'http',
    http: { use_downstream_protocol_config: {} },
  })

/** Passes the address that a `set_filter_state` filter has chosen on to the internal listener. */
function sharingAddress({ typed_config: config, ...filter }: Filter): Filter {
  const values = config!['on_new_connection'] as readonly object[]
  const on_new_connection = values.map((each) => ({ ...each, shared_with_upstream: 'ONCE' }))
  return { ...filter, typed_config: { ...config!, on_new_connection } }
}

function throughInternalListener({ filters = [], ...chain }: FilterChain): FilterChain {
  const [proxy, dialing = originalDstOverride('%DOWNSTREAM_LOCAL_ADDRESS%')] = filters.toReversed()
  const typed_config = { ...proxy!.typed_config!, cluster: PLAINTEXT_HTTP_NAME }
  return { ...chain, filters: [sharingAddress(dialing), { ...proxy, typed_config }] }
}

function internalListenerFor(context: RenderContext): { listener: Listener; entry: Cluster } {
  const name = PLAINTEXT_HTTP_NAME
  const selection: Listener = {
    listener_filters: [TLS_INSPECTOR],
    // A client may connect long before its first request.
    listener_filters_timeout: '0s',
    filter_chains: [
      { name: 'http', filters: [managerFor(PLAINTEXT_STAT_PREFIX, PLAINTEXT_NAME, context)] },
      { name: 'tls', filters: [tcpProxyFilter('application', 'plaintext_tls', { cluster: PLAINTEXT_NAME })] },
    ],
    filter_chain_matcher: {
      matcher_list: {
        matchers: [
          { predicate: matches('TransportProtocol', { exact: 'tls' }), on_match: selectFilterChainAction('tls') },
        ],
      },
      on_no_match: selectFilterChainAction('http'),
    },
  }
  const entry = buildCluster('internal', {
    name,
    endpoints: [{ address: { envoy_internal_address: { server_listener_name: name } } }],
    transport_socket: internalUpstreamSocket(),
    ...INTERNAL_BUFFERS,
  })
  return {
    // A terminating pod asks the clients of its inbound listeners to reconnect.
    listener: { name, internal_listener: {}, traffic_direction: 'INBOUND', ...INTERNAL_BUFFERS, ...selection },
    entry,
  }
}

/** The pipeline stage. It must run after the plaintext filter chains have their final clusters. */
export function withPlaintextHttp(
  config: ProxyConfig,
  resources: ProxyResources,
  context: RenderContext,
): ProxyResources {
  if (config.Kind !== 'connect-proxy') return resources
  const served = servedInboundPorts(config)
  const ports = served.filter(({ port }) => served.every((each) => each.port !== port || isL7Protocol(each.protocol)))
  if (ports.length === 0) return resources
  const clusterNamed = (wanted: unknown) => resources.clusters.find(({ name }) => name === wanted)
  const permissive = ports.map(inboundPortClusterName).flatMap((name) => [name, `${CALLER_IP_EXIT}:${name}`])
  const plaintext = clusterNamed(PLAINTEXT_NAME)
  const added: Cluster[] = []
  const parsed = (chain: FilterChain): FilterChain => {
    if (plaintext && ports.some(({ port }) => chain.name === plaintextChainName(port)))
      return throughInternalListener(chain)
    const { filters = [] } = chain
    const { stat_prefix, cluster, access_log }: Record<string, unknown> = filters.at(-1)?.typed_config ?? {}
    const own = stat_prefix === PERMISSIVE_STAT_PREFIX && clusterNamed(permissive.find((name) => name === cluster))
    if (!own) return chain
    const requests = httpCopyOf(own)
    added.push(requests)
    const logs = Array.isArray(access_log) ? { access_log } : undefined
    return { ...chain, filters: filters.with(-1, managerFor(PERMISSIVE_STAT_PREFIX, requests.name!, context, logs)) }
  }
  const { Name } = primaryService(config).Public
  const listeners = resources.listeners.map((each) => (each.name === Name ? mapFilterChains(each, parsed) : each))
  const internal = plaintext && internalListenerFor(context)
  return {
    ...resources,
    clusters: [...resources.clusters, ...distinctByName(added), ...(internal ? [internal.entry] : [])],
    listeners: internal ? [internal.listener, ...listeners] : listeners,
  }
}
