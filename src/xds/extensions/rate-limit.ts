/**
 * `builtin/http/localratelimit`: limits the request rate of each instance, across all downstream services.
 */
import type { LocalRateLimitArguments } from '#codec'
import { rateLimit } from '../resources/rate-limits.ts'
import { type Extension, insertBeforeTerminalFilter, listenerExtension, withHttpFilters } from './extension.ts'

const FILTER = 'envoy.filters.http.local_ratelimit'

export function localRateLimit({
  MaxTokens,
  TokensPerFill,
  FillInterval,
  FilterEnabled,
  FilterEnforced,
}: LocalRateLimitArguments): Extension {
  const typed_config = rateLimit({
    max: MaxTokens ?? 0,
    perFill: TokensPerFill ?? 1,
    fillMs: (FillInterval ?? 1) * 1000,
    enabled: FilterEnabled ?? 100,
    enforced: FilterEnforced ?? 100,
  })
  return listenerExtension('inbound', (listener) =>
    withHttpFilters(listener, (filters) => insertBeforeTerminalFilter(filters, { name: FILTER, typed_config })),
  )
}
