/**
 * The gRPC access logs through which Envoy reports denied calls to the Hanse server. Envoy's statistics count denials
 * too, but do not identify the caller. Filters keep allowed calls out of the logs, except those of peers.
 *
 * | denial | what Envoy does | logged by |
 * |---|---|---|
 * | HTTP | The RBAC filter responds with 403 | the connection manager |
 * | TCP | The TLS handshake fails (caller-sans.ts), or the RBAC filter closes the connection | the inbound listener |
 * | transparent proxy | Passes through or closes a connection whose address has no upstream | the outbound listener |
 *
 * The log configuration does not depend on intentions and contains no token, so it never causes a listener update.
 */

import type { ProxyConfig } from '#mesh'
import { type AnyMessage, type Message, packAny } from '../messages.ts'
import { ACCESS_MARK_FILTER, LACKS_KEYS } from '../resources/gateways/ingress-access.ts'
import { isPeerTls } from '../resources/inbound/peer-chains.ts'
import { limitsCallers } from '../resources/inbound/rate-limits.ts'
import type { FilterChain, Listener, ProxyResources } from '../resources/kinds.ts'
import { mapFilterChains, mapTerminalFilters, withAccessLog } from '../resources/listener-settings.ts'
import { hasSelected, isAddressTable, NO_CLUSTER } from '../resources/outbound/table-chains.ts'
import { DENIED_CHAIN } from '../resources/outbound/transparent.ts'
import { isMeshTls } from '../resources/tls/issuer-secrets.ts'
import { ORIGINAL_DST_FILTER, PASSTHROUGH_CLUSTER } from '../resources/values.ts'
import { enforcesIntentions } from '../revocation/enforcing-config.ts'
import { CEL_FILTER, XDS_SERVER_CLUSTER } from '../traffic/protocol.ts'
import { CLIENT_CERT_FAILURE_TEXT, PEER_CALL_TAG, PLAINTEXT_NAME } from './log-entries.ts'

type AccessLog = Message<'envoy.config.accesslog.v3.AccessLog'>
type LogFilter = Message<'envoy.config.accesslog.v3.AccessLogFilter'>

/** Prefix of Envoy's response code details or connection termination details after an RBAC denial. */
export const RBAC_DENIAL_PREFIX = 'rbac_access_denied'
/** The size of a TLS alert, which is all that a sidecar sends to a client that speaks plaintext. */
const TLS_ALERT_BYTES = 7

const common_config = {
  log_name: 'denials',
  transport_api_version: 'V3',
  grpc_service: { envoy_grpc: { cluster_name: XDS_SERVER_CLUSTER } },
} as const

/** Builds a log of connections or requests that Envoy sends to its server. All such logs of a kind share one stream. */
export function serverAccessLog(kind: 'Tcp' | 'Http', filter?: LogFilter, tags?: Record<string, string>): AccessLog {
  const custom_tags = tags && Object.entries(tags).map(([tag, value]) => ({ tag, literal: { value } }))
  return {
    name: 'hanse_denials',
    ...(filter && { filter }),
    typed_config: packAny(
      kind === 'Tcp'
        ? 'envoy.extensions.access_loggers.grpc.v3.TcpGrpcAccessLogConfig'
        : 'envoy.extensions.access_loggers.grpc.v3.HttpGrpcAccessLogConfig',
      { common_config: custom_tags ? { ...common_config, custom_tags } : common_config },
    ),
  }
}

/** Logs a refused plaintext connection. It has neither TLS nor a cluster, so only a tag can identify its entry. */
export const REFUSED_PLAINTEXT_LOG = serverAccessLog('Tcp', undefined, { [PLAINTEXT_NAME]: 'refused' })

const connectionLog = (filter?: LogFilter) => serverAccessLog('Tcp', filter)

/** Logs the entries for which a CEL expression is true. */
export const celLogFilter = (expression: string): LogFilter => ({
  extension_filter: {
    name: CEL_FILTER,
    typed_config: packAny('envoy.extensions.access_loggers.filters.cel.v3.ExpressionFilter', { expression }),
  },
})

/**
 * Logs requests that RBAC denied. The log filter runs for every request, so it uses a metadata lookup instead of a
 * slower CEL expression.
 */
const DENIED_REQUESTS: AccessLog = {
  name: 'hanse_denials',
  filter: {
    metadata_filter: {
      matcher: {
        filter: 'envoy.filters.http.rbac',
        path: [{ key: 'enforced_engine_result' }],
        value: { string_match: { exact: 'denied' } },
      },
      match_if_key_not_found: false,
    },
  },
  typed_config: packAny('envoy.extensions.access_loggers.grpc.v3.HttpGrpcAccessLogConfig', { common_config }),
}

/**
 * Logs connections that were denied in the TLS handshake or by RBAC. Reading an absent attribute is a CEL error, which
 * is harmless here: `||` is still true if the other operand is true, and otherwise Envoy does not log the connection.
 */
const DENIED_CONNECTIONS = connectionLog(
  celLogFilter(
    `connection.transport_failure_reason.contains('${CLIENT_CERT_FAILURE_TEXT}') || ` +
      `connection.termination_details.startsWith('${RBAC_DENIAL_PREFIX}')`,
  ),
)
/** Logs outbound connections that match no filter chain, which happens if the proxy allows only mesh destinations. */
const UNMATCHED_CONNECTIONS = connectionLog({ response_flag_filter: { flags: ['NR'] } })
/**
 * Logs passthrough connections that received at most a TLS alert. This is how a denied call looks from the client:
 * nothing listens on a virtual IP, and the sidecar behind a ClusterIP rejects plaintext.
 */
const UNANSWERED_CONNECTIONS = connectionLog(celLogFilter(`response.size <= ${TLS_ALERT_BYTES}`))
/** Logs the same for an address table, and the connections that it closes. */
const UNROUTED_CONNECTIONS = connectionLog(
  celLogFilter(
    `response.size <= ${TLS_ALERT_BYTES} && ${hasSelected(PASSTHROUGH_CLUSTER, NO_CLUSTER.denied, NO_CLUSTER.unmatched)}`,
  ),
)

const RATE_LIMITED_REQUESTS = serverAccessLog('Http', { response_flag_filter: { flags: ['RL'] } })

/** Only limits for callers add their log, because it would change the listeners of services with earlier limits. */
function loggingDenials(manager: AnyMessage): AnyMessage {
  const logging = withAccessLog(manager, DENIED_REQUESTS)
  return limitsCallers(manager) ? withAccessLog(logging, RATE_LIMITED_REQUESTS) : logging
}

/** No proxy of a peer reports to this mesh, so its chains log every request, and every connection at its end. */
const loggingPeerCalls = (chain: FilterChain): FilterChain =>
  mapTerminalFilters(
    chain,
    (manager) =>
      withAccessLog(loggingDenials(manager), serverAccessLog('Http', undefined, { [PEER_CALL_TAG]: 'true' })),
    (proxy) => withAccessLog(proxy, serverAccessLog('Tcp', undefined, { [PEER_CALL_TAG]: 'true' })),
  )

const loggingPassthrough = (proxy: AnyMessage) =>
  proxy['cluster'] === PASSTHROUGH_CLUSTER ? withAccessLog(proxy, UNANSWERED_CONNECTIONS) : proxy

function loggingClosed(chain: FilterChain): FilterChain {
  if (chain.name !== DENIED_CHAIN && !isAddressTable(chain.name)) return chain
  const log = chain.name === DENIED_CHAIN ? connectionLog() : UNROUTED_CONNECTIONS
  return mapTerminalFilters(
    chain,
    (manager) => manager,
    (proxy) => withAccessLog(proxy, log),
  )
}

function withLogs(listener: Listener): Listener {
  const { filter_chains = [], default_filter_chain: others, listener_filters = [] } = listener
  if (filter_chains.some(({ transport_socket }) => isMeshTls(transport_socket))) {
    // A listener without L4 chains gets the log too: adding it later would drain the chains of all its services.
    return mapFilterChains(withAccessLog(listener, DENIED_CONNECTIONS), (chain) =>
      isPeerTls(chain.transport_socket)
        ? loggingPeerCalls(chain)
        : isMeshTls(chain.transport_socket)
          ? mapTerminalFilters(chain, loggingDenials)
          : chain,
    )
  }
  const isRedirected = listener_filters.some(({ name }) => name === ORIGINAL_DST_FILTER.name)
  if (listener.traffic_direction !== 'OUTBOUND' || !isRedirected) return listener
  return {
    ...withAccessLog(listener, UNMATCHED_CONNECTIONS),
    filter_chains: filter_chains.map(loggingClosed),
    ...(others && { default_filter_chain: mapTerminalFilters(others, (manager) => manager, loggingPassthrough) }),
  }
}

const MISSING_KEYS = serverAccessLog('Http', {
  metadata_filter: { matcher: LACKS_KEYS, match_if_key_not_found: false },
})

const withGatewayLogs = (listener: Listener): Listener =>
  mapFilterChains(listener, (chain) =>
    chain.filters?.some(({ name }) => name === ACCESS_MARK_FILTER.name)
      ? mapTerminalFilters(chain, (manager) => withAccessLog(manager, MISSING_KEYS))
      : chain,
  )

export const withDenialLogs = (config: Pick<ProxyConfig, 'Kind'>, resources: ProxyResources): ProxyResources => {
  const logging = config.Kind === 'api-gateway' ? withGatewayLogs : enforcesIntentions(config) && withLogs
  return logging ? { ...resources, listeners: resources.listeners.map(logging) } : resources
}
