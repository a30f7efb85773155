/**
 * Moves HTTP clients from a retained filter chain to the current one: the next response on each connection comes with
 * GOAWAY or `Connection: close`. Unlike a drain, this has no deadline, so streams and WebSockets run to their end.
 *
 * Each connection manager has a disabled Lua filter, which the route table enables by its name.
 */
import { hash } from 'node:crypto'
import { packAny } from '../messages.ts'
import { ISSUER_FILTER_NAME } from '../resources/authorization/issuer-rbac.ts'
import type { FilterChain, RouteConfiguration } from '../resources/kinds.ts'
import { connectionManagerOf, isHttpChain, mapTerminalFilters } from '../resources/listener-settings.ts'

/** Starts the filter's name. The rest is a hash of its connection manager. */
export const RECONNECT_FILTER_PREFIX = 'hanse_reconnect_'
/** Each enabled filter costs one Lua state per Envoy thread, and a sidecar can have thousands of upstreams. */
const MAX_OUTBOUND_FILTERS = 64

const NO_SCRIPT = packAny('envoy.extensions.filters.http.lua.v3.Lua', {})
const RECONNECT = packAny('envoy.extensions.filters.http.lua.v3.LuaPerRoute', {
  source_code: { inline_string: 'function envoy_on_request(h) h:streamInfo():drainConnectionUponCompletion() end' },
})

/** Adds the disabled filter to a chain that gets its routes by RDS. */
export function withReconnectFilter(chain: FilterChain): FilterChain {
  if (!isHttpChain(chain)) return chain
  // Connections without the issuer's filter state must reconnect too, although their connection manager is current.
  const issuer = chain.filters?.find(({ name }) => name === ISSUER_FILTER_NAME)
  return mapTerminalFilters(chain, (manager) => {
    if (!manager.rds) return manager
    const name =
      RECONNECT_FILTER_PREFIX + hash('sha256', JSON.stringify(issuer ? [issuer, manager] : manager)).slice(0, 12)
    return {
      ...manager,
      http_filters: [{ name, typed_config: NO_SCRIPT, disabled: true }, ...(manager.http_filters ?? [])],
    }
  })
}

/** Returns the name of a chain's filter and of the route table that can enable it; nothing if the chain has none. */
export function reconnectFiltersOf({ filters = [] }: FilterChain): { name: string; table: string }[] {
  return filters.map(connectionManagerOf).flatMap((manager) => {
    const name = manager?.http_filters?.[0]?.name
    return name?.startsWith(RECONNECT_FILTER_PREFIX) ? [{ name, table: manager?.rds?.route_config_name ?? '' }] : []
  })
}

/** Enables the filters of the outdated chains, except those whose connection manager a selected chain has too. */
export function withReconnects(
  routes: readonly RouteConfiguration[],
  outdated: readonly FilterChain[],
  selected: readonly FilterChain[],
): readonly RouteConfiguration[] {
  if (outdated.length === 0) return routes
  const current = new Set(selected.flatMap(reconnectFiltersOf).map(({ name }) => name))
  const filtersOf = (isTls: boolean) =>
    outdated
      .filter(({ transport_socket }) => Boolean(transport_socket) === isTls)
      .flatMap(reconnectFiltersOf)
      .filter(({ name }) => !current.has(name))
  const byTable = Map.groupBy(
    [...filtersOf(true), ...filtersOf(false).slice(0, MAX_OUTBOUND_FILTERS)],
    ({ table }) => table,
  )
  return routes.map((table) => {
    const enabled = byTable.get(table.name ?? '')?.map(({ name }) => [name, RECONNECT])
    if (!enabled) return table
    return { ...table, typed_per_filter_config: { ...table.typed_per_filter_config, ...Object.fromEntries(enabled) } }
  })
}
