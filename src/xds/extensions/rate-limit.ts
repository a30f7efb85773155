/**
 * `builtin/http/localratelimit`: limits the request rate of each instance, across all downstream services.
 */
import { SECOND_MS } from '#base'
import type { LocalRateLimitArguments } from '#codec'
import { localRateLimitConfig } from '../resources/inbound/rate-limits.ts'
import { createListenerExtension, type Extension, withHttpFilter } from './extension.ts'

const FILTER = 'envoy.filters.http.local_ratelimit'

export function createLocalRateLimitExtension({
  MaxTokens,
  TokensPerFill,
  FillInterval,
  FilterEnabled,
  FilterEnforced,
}: LocalRateLimitArguments): Extension {
  const typed_config = localRateLimitConfig({
    max: MaxTokens ?? 0,
    perFill: TokensPerFill ?? 1,
    fillMs: (FillInterval ?? 1) * SECOND_MS,
    enabled: FilterEnabled ?? 100,
    enforced: FilterEnforced ?? 100,
  })
  return createListenerExtension('inbound', (listener) => withHttpFilter(listener, { name: FILTER, typed_config }))
}
