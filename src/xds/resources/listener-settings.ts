/**
 * Settings that apply to every listener of a proxy: access logs, tracing and the maximum header size.
 */
import type { AccessLogs } from '#codec'
import { MIB, type ProxyConfig, sizeOf } from '#mesh'
import { type AnyMessage, type Message, typeUrlOf } from '../messages.ts'
import { listenerAccessLogs, networkFilterAccessLogs, requestAccessLogs } from './access-logs.ts'
import { FIELD_KB } from './hops.ts'
import { isExposedPathListener } from './inbound/pod-listeners.ts'
import type { Cluster, Filter, FilterChain, HttpFilter, Listener, ProxyResources } from './kinds.ts'
import type { RenderContext } from './render-context.ts'
import { memoized, type StageMemo } from './stage-memo.ts'

/** Envoy's HTTP connection manager. */
export type HttpConnectionManagerConfig =
  Message<'envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager'>

const HTTP_MANAGER = typeUrlOf('envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager')
const TCP_PROXY = typeUrlOf('envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy')
/** The highest request header size limit that Envoy accepts. */
const MAX_HEADERS_KB = 8_192
/**
 * Limits a proxy's logs and tracing, and its extensions, of which each filter chain has a copy. No write can check that,
 * because the settings and the filter chains come from different entries and registrations.
 */
export const MAX_COPIED_BYTES = 64 * MIB
export const TOO_MANY_COPIES = `the copies in all filter chains would take more than ${MAX_COPIED_BYTES / MIB} MiB`

/** The access logs and tracing of all listeners of a proxy. */
export interface ProxyTelemetry {
  readonly accessLogs: AccessLogs
  /** Replaces the default tracing configuration. */
  readonly tracing?: HttpConnectionManagerConfig['tracing'] | undefined
  /**
   * Like `tracing`, but not applied to probe and metrics listeners, which often get more requests than the service
   * itself.
   */
  readonly meshTracing?: HttpConnectionManagerConfig['tracing'] | undefined
  /** The cluster that `meshTracing` sends spans to. */
  readonly collector?: Cluster
  /** Whether the bootstrap has the user's own tracer. */
  readonly hasBootstrapTracer?: true
}

export const filterChainsOf = ({ filter_chains = [], default_filter_chain: last }: Listener): readonly FilterChain[] =>
  last ? [...filter_chains, last] : filter_chains

/** Returns a copy of the listener with `change` applied to each filter chain, including the default chain. */
export const mapFilterChains = (listener: Listener, change: (chain: FilterChain) => FilterChain): Listener => ({
  ...listener,
  ...(listener.filter_chains ? { filter_chains: listener.filter_chains.map(change) } : {}),
  ...(listener.default_filter_chain ? { default_filter_chain: change(listener.default_filter_chain) } : {}),
})

/** Returns a filter's configuration if it is an HTTP connection manager. */
export const connectionManagerOf = ({
  typed_config: config,
}: Filter): (AnyMessage & HttpConnectionManagerConfig) | undefined =>
  config?.['@type'] === HTTP_MANAGER ? config : undefined

/** Changes the configuration of a filter chain's HTTP connection managers, and optionally of its TCP proxies. */
export const mapTerminalFilters = (
  chain: FilterChain,
  http: (manager: AnyMessage & HttpConnectionManagerConfig) => AnyMessage,
  tcp?: (proxy: AnyMessage) => AnyMessage,
): FilterChain & { readonly filters: readonly Filter[] } => ({
  ...chain,
  filters: (chain.filters ?? []).map((filter) => {
    const config = filter.typed_config
    if (config?.['@type'] === HTTP_MANAGER) return { ...filter, typed_config: http(config) }
    return tcp && config?.['@type'] === TCP_PROXY ? { ...filter, typed_config: tcp(config) } : filter
  }),
})

export const isHttpChain = (chain: FilterChain | undefined): boolean =>
  chain?.filters?.some(connectionManagerOf) ?? false

/** Returns the fields that put HTTP filters first, also for upgraded connections that have their own filters. */
export function leadingHttpFilters(manager: HttpConnectionManagerConfig, first: readonly HttpFilter[]) {
  const upgrade_configs = manager.upgrade_configs?.map((upgrade) =>
    upgrade.filters?.length ? { ...upgrade, filters: [...first, ...upgrade.filters] } : upgrade,
  )
  return { http_filters: [...first, ...(manager.http_filters ?? [])], ...(upgrade_configs && { upgrade_configs }) }
}

/** Appends an access log to a listener or to the configuration of a terminal filter. */
export const withAccessLog = <T extends object>(config: T, log: Message<'envoy.config.accesslog.v3.AccessLog'>): T => ({
  ...config,
  access_log: [...('access_log' in config && Array.isArray(config.access_log) ? config.access_log : []), log],
})

type SettingsContext = { readonly telemetry: ProxyTelemetry; readonly memo?: StageMemo }

export function withListenerSettings(
  { Config }: Pick<ProxyConfig, 'Config'>,
  resources: ProxyResources,
  given: SettingsContext & Pick<RenderContext, 'onProblem'>,
): ProxyResources {
  const { accessLogs, tracing } = given.telemetry
  const copies = resources.listeners.reduce((sum, each) => sum + filterChainsOf(each).length, 0)
  const fits = copies * sizeOf([accessLogs.Enabled && accessLogs, tracing]) <= MAX_COPIED_BYTES
  if (!fits) given.onProblem({ kind: 'listeners', names: [], reason: `no access logs or tracing: ${TOO_MANY_COPIES}` })
  // Without the memo, whose filter chains have the settings.
  const context = fits ? given : { telemetry: { accessLogs: { ...accessLogs, Enabled: false } } }
  const maxHeadersKb = Math.min(Math.trunc(Number(Config['max_request_headers_kb'])) || 0, MAX_HEADERS_KB)
  return { ...resources, listeners: resources.listeners.map((each) => withSettings(each, context, maxHeadersKb)) }
}

function withSettings(listener: Listener, context: SettingsContext, maxHeadersKb: number): Listener {
  const settings = context.telemetry
  const logs = networkFilterAccessLogs(settings.accessLogs)
  const logged = logs.length === 0 ? {} : { access_log: logs }
  const tracing = settings.tracing ?? (isExposedPathListener(listener) ? undefined : settings.meshTracing)
  const manager: HttpConnectionManagerConfig = {
    ...(logs.length > 0 && { access_log: requestAccessLogs(settings.accessLogs) }),
    ...(tracing ? { tracing } : {}),
  }
  if (Object.keys(manager).length === 0 && maxHeadersKb <= 0) return listener
  const change = (chain: FilterChain) =>
    mapTerminalFilters(
      chain,
      (own) => ({ ...own, ...manager, ...(maxHeadersKb > 0 && headerLimits(own, maxHeadersKb)) }),
      (own) => ({ ...own, ...logged }),
    )
  const changed = mapFilterChains(listener, memoized(context, tracing ? 'traced settings' : 'settings', change))
  return { ...changed, ...listenerAccessLogs(settings.accessLogs) }
}

/** Envoy rejects a listener whose limit for one HTTP/2 header exceeds the limit for all, or is below its default. */
function headerLimits(own: HttpConnectionManagerConfig, kilobytes: number): HttpConnectionManagerConfig {
  const { max_header_field_size_kb: field = 0, ...others } = own.http2_protocol_options ?? {}
  const lowered = { ...others, ...(kilobytes > FIELD_KB.default && { max_header_field_size_kb: kilobytes }) }
  return { max_request_headers_kb: kilobytes, ...(field > kilobytes && { http2_protocol_options: lowered }) }
}
