/**
 * Settings that apply to every listener of a proxy: access logs, tracing and the maximum header size.
 */
import type { AccessLogs } from '#codec'
import { type AnyMessage, type Message, typeUrlOf } from '../messages.ts'
import { listenerAccessLogs, networkFilterAccessLogs } from './access-logs.ts'
import { isExposedPathListener } from './inbound/pod-listeners.ts'
import type { Filter, FilterChain, Listener } from './kinds.ts'

/** Envoy's HTTP connection manager. */
export type HttpConnectionManagerConfig =
  Message<'envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager'>

const HTTP_MANAGER = typeUrlOf('envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager')
const TCP_PROXY = typeUrlOf('envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy')

/** Settings of all listeners. */
export interface ListenerSettings {
  readonly accessLogs: AccessLogs
  /** Replaces the default tracing configuration. */
  readonly tracing?: HttpConnectionManagerConfig['tracing'] | undefined
  /**
   * Like `tracing`, but not applied to probe and metrics listeners, which often get more requests than the service
   * itself.
   */
  readonly meshTracing?: HttpConnectionManagerConfig['tracing'] | undefined
  /** The maximum size of request headers, in KiB; 0 uses Envoy's default. */
  readonly maxHeadersKb: number
}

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

export function withListenerSettings(listener: Listener, settings: ListenerSettings): Listener {
  const logs = networkFilterAccessLogs(settings.accessLogs)
  const logged = logs.length === 0 ? {} : { access_log: logs }
  const tracing = settings.tracing ?? (isExposedPathListener(listener) ? undefined : settings.meshTracing)
  const manager: HttpConnectionManagerConfig = {
    ...logged,
    ...(tracing ? { tracing } : {}),
    ...(settings.maxHeadersKb > 0 ? { max_request_headers_kb: settings.maxHeadersKb } : {}),
  }
  const changed = mapFilterChains(listener, (chain) => ({
    ...chain,
    filters: (chain.filters ?? []).map((filter) => {
      const config = filter.typed_config
      if (config?.['@type'] === HTTP_MANAGER) return { ...filter, typed_config: { ...config, ...manager } }
      return config?.['@type'] === TCP_PROXY ? { ...filter, typed_config: { ...config, ...logged } } : filter
    }),
  }))
  return { ...changed, ...listenerAccessLogs(settings.accessLogs) }
}
