/**
 * `builtin/http/localratelimit`: limits the request rate of each instance, across all downstream services.
 */
import { SECOND_MS } from '#base'
import type { LocalRateLimitArguments } from '#codec'
import { type EnvoyFeatures, parseExtension } from '#mesh'
import { localRateLimitConfig, retryHeaders } from '../resources/inbound/rate-limits.ts'
import type { Listener, RouteConfiguration } from '../resources/kinds.ts'
import { connectionManagerOf, mapFilterChains, mapTerminalFilters } from '../resources/listener-settings.ts'
import { createListenerExtension, type Extension, type ExtensionContext, withHttpFilter } from './extension.ts'

const FILTER = 'envoy.filters.http.local_ratelimit'

export function createLocalRateLimitExtension(
  { MaxTokens, TokensPerFill, FillInterval, FilterEnabled, FilterEnforced }: LocalRateLimitArguments,
  proxy: ExtensionContext,
  envoy: EnvoyFeatures,
): Extension {
  const typed_config = localRateLimitConfig({
    max: MaxTokens ?? 0,
    perFill: TokensPerFill ?? 1,
    fillMs: (FillInterval ?? 1) * SECOND_MS,
    enabled: FilterEnabled ?? 100,
    enforced: FilterEnforced ?? 100,
  })
  // The route table adds the headers, because a change of the filter would drain the running Envoys' connections.
  const added = envoy.celHeaders ? retryHeaders(longestWaitSeconds(proxy), ifRejected) : []
  const withHeaders = (table: RouteConfiguration): RouteConfiguration => ({
    ...table,
    response_headers_to_add: [...(table.response_headers_to_add ?? []), ...added],
  })
  const filter = createListenerExtension('inbound', (listener) =>
    withHttpFilter(mapInlineRoutes(listener, withHeaders), { name: FILTER, typed_config }),
  )
  return {
    change: (placed) =>
      placed.kind === 'routes' && placed.direction === 'inbound' ? withHeaders(placed.resource) : filter.change(placed),
  }
}

const ifRejected = (value: string) => `%CEL(response.code_details == 'local_rate_limited' ? '${value}' : '')%`

/** Returns the time until the slowest bucket has a token. A response does not show which extension has rejected it. */
function longestWaitSeconds({ extensions }: ExtensionContext): number {
  const waits = extensions.map(parseExtension).map((read) => {
    if ('problems' in read || read.extension.name !== 'builtin/http/localratelimit') return 0
    const { FillInterval, TokensPerFill } = read.extension.arguments
    return (FillInterval ?? 1) / (TokensPerFill ?? 1)
  })
  return Math.ceil(Math.max(...waits))
}

/** Returns the same object for a listener without inline routes. */
function mapInlineRoutes(listener: Listener, change: (table: RouteConfiguration) => RouteConfiguration): Listener {
  const filters = (listener.filter_chains ?? []).flatMap((chain) => chain.filters ?? [])
  if (!filters.some((each) => connectionManagerOf(each)?.route_config)) return listener
  return mapFilterChains(listener, (chain) =>
    mapTerminalFilters(chain, (manager) =>
      manager.route_config ? { ...manager, route_config: change(manager.route_config) } : manager,
    ),
  )
}
