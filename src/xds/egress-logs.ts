/**
 * The pipeline stage with which a sidecar reports the connections that leave the mesh, and their TLS server names.
 * denials/denial-logs.ts already logs the connections that a sidecar closes. Reasons: docs/decisions/0046-egress.md.
 */
import { SERVER_NAMES_CONFIG_KEY } from '#mesh'
import { celLogFilter, serverAccessLog } from './denials/denial-logs.ts'
import { EGRESS_TAG } from './denials/log-entries.ts'
import type { AnyMessage, Message } from './messages.ts'
import { anyPortOf } from './resources/connection-matchers.ts'
import type { FilterChain, Listener, ProxyResources } from './resources/kinds.ts'
import { mapFilterChains, mapTerminalFilters, withAccessLog } from './resources/listener-settings.ts'
import { isExternalRequestChain } from './resources/outbound/destinations.ts'
import { hasSelected, isPassthroughTable } from './resources/outbound/table-chains.ts'
import { outboundListenerName } from './resources/outbound/transparent.ts'
import type { RenderContext } from './resources/render-context.ts'
import type { OutboundConfig } from './resources/sidecar-parts.ts'
import { PASSTHROUGH_CLUSTER, TLS_INSPECTOR } from './resources/values.ts'
import { configTypeOf, discoveredFilter, NO_LISTENER_FILTER } from './stability/filter-discovery.ts'

type LogFilter = Message<'envoy.config.accesslog.v3.AccessLogFilter'>

/**
 * The well-known ports of TLS, on which the client speaks first. The inspector also sees calls within the mesh, so it
 * must not run where a server may speak first. A change to this list drains every outbound listener.
 */
export const SERVER_NAME_PORTS = [443, 465, 636, 853, 993, 995, 5671, 6380, 6443, 8443, 8883, 9093, 9094, 9243, 27_017]

/** Gives the outbound listener a place for the TLS inspector, which ECDS fills without draining anything. */
function withInspector(listener: Listener, isOn: boolean) {
  const inspector = TLS_INSPECTOR.typed_config!
  const types = [inspector, NO_LISTENER_FILTER].map(configTypeOf)
  const { filter, resource } = discoveredFilter('server_names', isOn ? inspector : NO_LISTENER_FILTER, types)
  const onTlsPorts = { ...filter, filter_disabled: { not_match: anyPortOf(SERVER_NAME_PORTS) } }
  const fields = {
    listener_filters: [...(listener.listener_filters ?? []), onTlsPorts],
    listener_filters_timeout: '1s',
    continue_on_listener_filters_timeout: true,
  }
  return { listener: { ...listener, ...fields }, resource }
}

const both = (first: LogFilter, second: LogFilter | undefined): LogFilter =>
  second ? { and_filter: { filters: [first, second] } } : first

const WHILE_OPEN: LogFilter = { log_type_filter: { types: ['TcpUpstreamConnected', 'TcpPeriodic'] } }
const AT_END: LogFilter = { log_type_filter: { types: ['TcpConnectionEnd'] } }
const PASSED_BY_TABLE = celLogFilter(hasSelected(PASSTHROUGH_CLUSTER))
const PASSED_REQUESTS = serverAccessLog('Http', celLogFilter(`xds.cluster_name == '${PASSTHROUGH_CLUSTER}'`), {
  [EGRESS_TAG]: 'audit',
})
const BLOCKED_REQUESTS = serverAccessLog(
  'Http',
  { response_flag_filter: { flags: ['NR'] } },
  { [EGRESS_TAG]: 'blocked' },
)

/** Logs a connection while it is open, because a pool's connections may never end. The other logs stay as they were. */
const auditing = (proxy: AnyMessage & Pick<Listener, 'access_log'>, only?: LogFilter): AnyMessage => ({
  ...proxy,
  access_log: [
    ...(proxy.access_log ?? []).map((log) => ({ ...log, filter: both(AT_END, log.filter) })),
    serverAccessLog('Tcp', both(WHILE_OPEN, only), { [EGRESS_TAG]: 'audit' }),
  ],
  access_log_options: { flush_access_log_on_connected: true, access_log_flush_interval: '30s' },
})

function withLogs(chain: FilterChain, audits: boolean): FilterChain {
  if (isExternalRequestChain(chain))
    return mapTerminalFilters(chain, (manager) => withAccessLog(manager, audits ? PASSED_REQUESTS : BLOCKED_REQUESTS))
  const isTable = isPassthroughTable(chain.name)
  if (!audits || (!isTable && chain.filters?.at(-1)?.typed_config?.['cluster'] !== PASSTHROUGH_CLUSTER)) return chain
  return mapTerminalFilters(
    chain,
    (manager) => manager,
    (proxy) => auditing(proxy, isTable ? PASSED_BY_TABLE : undefined),
  )
}

/** It needs retained chains, or a new log would close the connections that it is meant to observe. */
export function withEgressLogs(
  config: OutboundConfig,
  resources: ProxyResources,
  { envoy }: RenderContext,
): ProxyResources {
  const { MeshOnly, Audits = false } = config.Transparent
  const readsNames = envoy.readsServerNames && String(config.Config[SERVER_NAMES_CONFIG_KEY]) !== 'false'
  const logs = envoy.denialLogs && (Audits || (MeshOnly && readsNames))
  const extensionConfigs = [...(resources.extensionConfigs ?? [])]
  const listeners = resources.listeners.map((rendered) => {
    const logged = logs ? mapFilterChains(rendered, (chain) => withLogs(chain, Audits)) : rendered
    if (!readsNames || logged.name !== outboundListenerName(config)) return logged
    const { listener, resource } = withInspector(logged, logs)
    extensionConfigs.push(resource)
    return listener
  })
  return { ...resources, listeners, extensionConfigs }
}
