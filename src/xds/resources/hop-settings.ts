/**
 * The pipeline stages that apply the table of hops, and a hop's `client` settings as fields of a listener.
 *
 * Only an Envoy with stable listeners gets the `client` settings. An Envoy that Consul started does not, because
 * changing its listeners would close its connections.
 */
import { isL7Protocol, type ProxyConfig } from '#mesh'
import type { AnyMessage } from '../messages.ts'
import { faithfulManagerFields } from './faithful-http.ts'
import { withFaithfulHttp2 } from './faithful-http2.ts'
import { clientFlowControl, type FlowScope, retryBufferBytes } from './flow-control.ts'
import { withServerSettings } from './hop-clusters.ts'
import { HOP_TAG, HOPS, type Hop, type HopTag, type Tagged, TLS_HANDSHAKE_TIMEOUT_MS } from './hops.ts'
import { isExposedPathListener } from './inbound/pod-listeners.ts'
import { UNSENT_REPLIES } from './inbound/unsent-requests.ts'
import type { Filter, FilterChain, Listener, ProxyResources, RouteConfiguration } from './kinds.ts'
import { connectionManagerOf, type HttpConnectionManagerConfig, mapFilterChains } from './listener-settings.ts'
import type { RenderContext } from './render-context.ts'
import { withRefusalRetries, withRetryBuffer, withRouteSettings } from './routes/hop-routes.ts'
import { listenerSocketOptions, unreadDataOptions, unsentDataOptions } from './socket-options.ts'
import { memoized } from './stage-memo.ts'
import { msToProtoDuration, TCP_RETRY_BACKOFF } from './values.ts'

const tagOf = (filter?: { readonly typed_config?: Tagged<AnyMessage> }) => filter?.typed_config?.[HOP_TAG]

/** Returns the hop with which a terminal filter is tagged. */
export const hopOf = (filter?: Filter) => tagOf(filter)?.hop

/** Applies the settings of every tagged resource and removes its tag, so that a second run affects only new resources. */
export function withHopSettings(
  config: Pick<ProxyConfig, 'Config' | 'Kind'>,
  resources: ProxyResources,
  context: RenderContext,
): ProxyResources {
  const { envoy } = context
  const hopOfRoutes = new Map<string | undefined, HopTag>()
  const withSettings = memoized(context, 'hop', (chain: FilterChain): FilterChain => {
    const { filters = [], transport_socket } = chain
    const terminal = withRemovedInlineHeaders(filters.at(-1)!)
    // Consul forwards plaintext as bytes, so its callers must not meet Envoy's limits, or its 403 for an offer of h2c.
    if (!envoy.clientSettings && hopOf(terminal) !== 'plaintextCaller')
      return { ...chain, filters: filters.with(-1, untagged(terminal)) }
    return {
      ...(transport_socket && { transport_socket_connect_timeout: msToProtoDuration(TLS_HANDSHAKE_TIMEOUT_MS) }),
      ...chain,
      filters: filters.with(
        -1,
        withClientSettings(envoy.retryListeners ? withNewerFields(terminal, context) : terminal, context),
      ),
    }
  })
  const change = (chain: FilterChain): FilterChain => {
    const terminal = chain.filters?.at(-1)
    const tag = tagOf(terminal)
    if (!terminal || !tag) return chain
    const rds = connectionManagerOf(terminal)?.rds
    if (rds) hopOfRoutes.set(rds.route_config_name, tag)
    return withSettings(chain)
  }
  const listeners = resources.listeners.map((listener) => mapFilterChains(listener, change))
  const routes = resources.routes.map((table) => {
    const tag = hopOfRoutes.get(table.name)
    if (!tag) return table
    const { hop } = tag
    const bufferBytes = retryBufferBytes(hop, tag.protocol, context)
    return memoized(context, `routes of ${hop} ${bufferBytes}`, (each: RouteConfiguration) => {
      const own = withRemovedHeaders(envoy.clientSettings ? withRouteSettings(each, HOPS[hop]) : each, hop)
      return withRetryBuffer(HOPS[hop].retriesRefusals ? withRefusalRetries(own) : own, bufferBytes)
    })(table)
  })
  const clusters = resources.clusters.map((cluster) => withServerSettings(cluster, envoy, config.Config, config.Kind))
  return { ...resources, clusters, listeners, routes }
}

function withRemovedHeaders(table: RouteConfiguration, hop: Hop): RouteConfiguration {
  const { removedHeaders } = HOPS[hop]
  if (!removedHeaders) return table
  return { ...table, request_headers_to_remove: [...(table.request_headers_to_remove ?? []), ...removedHeaders] }
}

function withRemovedInlineHeaders(filter: Filter): Filter {
  const manager = connectionManagerOf(filter)
  if (!manager?.route_config) return filter
  const route_config = withRemovedHeaders(manager.route_config, hopOf(filter)!)
  return { ...filter, typed_config: { ...manager, route_config } }
}

/** Applies the settings of a tagged terminal filter's hop, and removes the tag. Its own fields take precedence. */
export function withClientSettings(filter: Filter, scope: FlowScope = {}): Filter {
  const hop = hopOf(filter)
  if (!hop) return filter
  const manager = connectionManagerOf(filter)
  if (!manager) return untagged(filter, { idle_timeout: filter.typed_config?.['idle_timeout'] ?? '0s' })
  return untagged(filter, {
    ...managerFields(hop, manager, scope),
    // A bootstrap's routes to the admin interface keep Envoy's timeout.
    ...(scope.envoy && manager.route_config && { route_config: withRouteSettings(manager.route_config, HOPS[hop]) }),
  })
}

/** Adds the fields of a tagged terminal filter that only an Envoy with `retryListeners` gets. */
function withNewerFields(filter: Filter, context: RenderContext): Filter {
  const hop = hopOf(filter)!
  const { marksRefusals, retriesRefusals } = HOPS[hop]
  const manager = connectionManagerOf(filter)
  const marking = manager && { ...manager, ...(marksRefusals && { local_reply_config: UNSENT_REPLIES }) }
  const fields = marking
    ? withFaithfulHttp2(hop, { ...marking, ...faithfulManagerFields(hop, marking, context) }, context)
    : retriesRefusals && TCP_RETRY_BACKOFF
  return { ...filter, typed_config: { ...filter.typed_config!, ...fields } }
}

function untagged(filter: Filter, fields: object = {}): Filter {
  const { [HOP_TAG]: _, ...config }: Tagged<AnyMessage> = filter.typed_config!
  return { ...filter, typed_config: { ...config, ...fields } }
}

const HTTP1: HttpConnectionManagerConfig['http_protocol_options'] = {
  accept_http_10: true,
  // HTTP/1.1 requires a host. This name is reserved, so no application or intention trusts it.
  default_host_for_http_10: 'unknown.invalid',
  enable_trailers: true,
  // Envoy removes these offers instead of responding with 403. Forwarding them would let h2c, SPDY or TLS tunnel
  // requests past L7 intentions. RE2 has no negation, but `websocket` is the only registered upgrade with a "w".
  ignore_http_11_upgrade: [{ safe_regex: { regex: '[^wW].*' } }],
}

function managerFields(hop: Hop, own: HttpConnectionManagerConfig, scope: FlowScope): HttpConnectionManagerConfig {
  const { client } = HOPS[hop]
  return {
    stream_idle_timeout: own.stream_idle_timeout ?? msToProtoDuration(client.streamIdleTimeoutMs),
    request_headers_timeout: own.request_headers_timeout ?? msToProtoDuration(client.headersTimeoutMs),
    max_request_headers_kb: own.max_request_headers_kb ?? client.headers.kilobytes,
    common_http_protocol_options: {
      idle_timeout: msToProtoDuration(client.idleTimeoutMs),
      max_headers_count: client.headers.count,
      ...own.common_http_protocol_options,
    },
    http_protocol_options: { ...HTTP1, ...own.http_protocol_options },
    http2_protocol_options: {
      ...clientFlowControl(hop, scope).http2,
      ...(client.ping && {
        connection_keepalive: {
          interval: msToProtoDuration(client.ping.intervalMs),
          timeout: msToProtoDuration(client.ping.timeoutMs),
        },
      }),
      ...own.http2_protocol_options,
    },
  }
}

/** Adds dead peer detection and buffer limits to the listeners that accept connections from the network. */
export function withListenerSockets(
  config: Pick<ProxyConfig, 'Kind'>,
  resources: ProxyResources,
  { envoy }: RenderContext,
): ProxyResources {
  if (!envoy.clientSettings) return resources
  const listeners = resources.listeners.map((listener) => {
    const hop = hopOfSocket(config, listener)
    const { buffers } = clientFlowControl(hop, { envoy })
    // Envoy waits for its buffer to empty before it closes, so stalled clients would keep a gateway overloaded.
    // An HTTP listener's name starts with its protocol, and stays the same when its filter chains change.
    const dropsStalled = hop === 'ingress' && envoy.hasMemoryLimit && isL7Protocol(listener.name?.split(':')[0] ?? '')
    const socket_options = [
      ...listenerSocketOptions(HOPS[hop].client, envoy),
      ...unsentDataOptions(envoy, buffers?.per_connection_buffer_limit_bytes),
      ...(dropsStalled ? unreadDataOptions(envoy, HOPS[hop].client.streamIdleTimeoutMs) : []),
    ]
    if (socket_options.length === 0 && !buffers) return listener
    return { ...(socket_options[0] && { socket_options }), ...buffers, ...listener }
  })
  return { ...resources, listeners }
}

/** Ignores the filter chains, which come and go: a change of socket options would drain the whole listener. */
function hopOfSocket({ Kind }: Pick<ProxyConfig, 'Kind'>, listener: Listener): Hop {
  if (!listener.address?.socket_address) return 'internal'
  if (Kind === 'mesh-gateway') return 'gatewayToLocal'
  if (Kind === 'terminating-gateway') return 'externalService'
  if (Kind !== 'connect-proxy') return 'ingress'
  if (isExposedPathListener(listener)) return 'exposedPath'
  return listener.traffic_direction === 'INBOUND' ? 'application' : 'upstream'
}
