/**
 * Makes listener filters and listener access logs independent of config entries. Envoy drains all filter chains of a
 * listener when one of its listener-wide fields changes.
 */

import { type ProxyConfig, primaryService, type SidecarConfig } from '#mesh'
import { LISTENER_LOG_NAME } from '../resources/access-logs.ts'
import { anyPortOf, selectFilterChainAction } from '../resources/connection-matchers.ts'
import { tcpProxyFilter } from '../resources/http-manager.ts'
import { hasCustomListener, servedInboundPorts } from '../resources/inbound/inbound-groups.ts'
import { hasPort, inboundFilterChainName, permissiveFilterChainName } from '../resources/inbound/inbound-selection.ts'
import type { Listener, ProxyResources } from '../resources/kinds.ts'
import { NO_CLUSTER } from '../resources/outbound/table-chains.ts'
import { outboundListenerName } from '../resources/outbound/transparent.ts'
import type { OutboundConfig } from '../resources/sidecar-parts.ts'
import { ORIGINAL_DST_FILTER, TLS_INSPECTOR } from '../resources/values.ts'
import { supportsMatcher, withCatchAllChain, withNamedChains } from './chain-selection.ts'
import { configTypeOf, discoveredFilter, NO_LISTENER_FILTER } from './filter-discovery.ts'
import { splitOffNamedDestinations } from './named-destinations.ts'

type Parts = Pick<ProxyResources, 'listeners'> & Partial<ProxyResources>

/** The pipeline stage. It also names all filter chains. */
export function withConstantListenerFields(
  config: ProxyConfig | OutboundConfig,
  resources: ProxyResources,
): ProxyResources {
  const parts = resources.listeners.map((listener) => withConstantFilters(config, listener))
  return {
    ...resources,
    clusters: [resources, ...parts].flatMap(({ clusters = [] }) => clusters),
    extensionConfigs: [resources, ...parts].flatMap(({ extensionConfigs = [] }) => extensionConfigs),
    listeners: parts
      .flatMap(({ listeners }) => listeners)
      .map((each) => (supportsMatcher(each) ? withoutListenerLog(withNamedChains(each)) : each)),
  }
}

function withConstantFilters(config: ProxyConfig | OutboundConfig, listener: Listener): Parts {
  const { name, listener_filters: filters = [], filter_chains: chains = [] } = listener
  if (config.Kind === 'connect-proxy') {
    if (!('Services' in config))
      return name === outboundListenerName(config)
        ? splitOffNamedDestinations(listener, config.Transparent)
        : { listeners: [listener] }
    const isPublic = name === primaryService(config).Public.Name && listener.address?.socket_address
    return isPublic && !hasCustomListener(config) ? publicListener(config, listener) : { listeners: [listener] }
  }
  // A gateway's TLS listener needs the inspector as soon as it gets a second hostname.
  const lacksInspector =
    chains.some((each) => each.transport_socket) && !filters.some((each) => each.name === TLS_INSPECTOR.name)
  return { listeners: [lacksInspector ? { ...listener, listener_filters: [...filters, TLS_INSPECTOR] } : listener] }
}

/**
 * The TLS inspector runs on connections to the listener's own port. That includes redirected connections, unless
 * permissive mode turns on the original destination filter by ECDS.
 */
function publicListener(config: SidecarConfig, listener: Listener): Parts {
  const originalDst = ORIGINAL_DST_FILTER.typed_config!
  const isPermissive = listener.listener_filters?.some(({ name }) => name === ORIGINAL_DST_FILTER.name) ?? false
  const types = [originalDst, NO_LISTENER_FILTER].map(configTypeOf)
  const { filter, resource } = discoveredFilter(
    'permissive_mtls',
    isPermissive ? originalDst : NO_LISTENER_FILTER,
    types,
  )
  const ownPort = anyPortOf([listener.address?.socket_address?.port_value ?? 0])
  const selection = listener.filter_chain_matcher
    ? isPermissive && strictServicesByPort(config, listener)
    : mainPortSelection(config, listener)
  const listener_filters = [filter, { ...TLS_INSPECTOR, filter_disabled: { not_match: ownPort } }]
  return { listeners: [{ ...listener, ...selection, listener_filters }], extensionConfigs: [resource] }
}

/** A caller that dials a strict service directly at its application's port has no inspected SNI to select it by. */
function strictServicesByPort(config: SidecarConfig, { filter_chain_matcher: matcher }: Listener): Listener {
  const strict = servedInboundPorts(config).filter(({ service: { Public } }) => Public.Shared && !Public.Permissive)
  const byPort = strict.map((each) => ({
    predicate: hasPort(each.port),
    on_match: selectFilterChainAction(inboundFilterChainName(each)),
  }))
  const matchers = [...(matcher?.matcher_list?.matchers ?? []), ...byPort]
  return { filter_chain_matcher: { ...matcher, matcher_list: { matchers } } }
}

/** Gives the chains of a listener with only a main port the form that they have next to named ports. */
function mainPortSelection(config: SidecarConfig, { filter_chains: [mesh, plaintext] = [] }: Listener): Listener {
  const [main] = servedInboundPorts(config)
  if (!main || !mesh) return {}
  const named = { name: inboundFilterChainName(main), ...mesh }
  if (!plaintext) return { filter_chains: [named] }
  const { filter_chain_match: _, ...rest } = plaintext
  const name = permissiveFilterChainName(main)
  return {
    filter_chains: [named, { name, ...rest }],
    filter_chain_matcher: {
      matcher_list: { matchers: [{ predicate: hasPort(main.port), on_match: selectFilterChainAction(name) }] },
      on_no_match: selectFilterChainAction(named.name),
    },
  }
}

/** Logs the connections that match no filter chain in a chain of their own, instead of in the listener. */
function withoutListenerLog(listener: Listener): Listener {
  const { access_log: logs = [], ...rest } = listener
  const kept = logs.filter(({ name }) => name !== LISTENER_LOG_NAME)
  if (kept.length === logs.length) return listener
  // Envoy sets the flag NR only without a chain, so every log that filters by this flag needs a copy.
  const access_log = logs
    .filter(({ filter }) => filter?.response_flag_filter?.flags?.includes('NR'))
    .map(({ filter: _, ...log }) => JSON.parse(JSON.stringify(log).replaceAll('%RESPONSE_FLAGS%', 'NR')))
  const proxy = tcpProxyFilter('passthrough', 'unmatched', { cluster: NO_CLUSTER.unmatched })
  const filters = [{ ...proxy, typed_config: { ...proxy.typed_config!, access_log } }]
  return withCatchAllChain(
    { ...rest, ...(kept.length > 0 && { access_log: kept }) },
    { name: NO_CLUSTER.unmatched, filters },
  )
}
