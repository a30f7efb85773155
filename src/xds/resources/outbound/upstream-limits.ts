/**
 * An upstream's circuit breaker thresholds and passive health check (outlier detection).
 *
 * Registrations spell these settings in snake_case, and config entries in CamelCase.
 */
import { NS_PER_MS, parseNanoseconds } from '#base'
import { type ResolvedUpstream, withNormalizedKeys } from '#mesh'
import type { Cluster } from '../kinds.ts'
import { msToProtoDuration } from '../values.ts'

type Configured = Pick<ResolvedUpstream, 'Config'>
export type Thresholds = NonNullable<NonNullable<Cluster['circuit_breakers']>['thresholds']>[number]

/** The circuit breaker thresholds that are configured for an upstream. */
export function circuitBreakerThresholds({ Config }: Configured): Thresholds {
  const limits = withNormalizedKeys(Config['limits'])
  return {
    ...number('max_connections', limits['maxconnections']),
    ...number('max_pending_requests', limits['maxpendingrequests']),
    ...number('max_requests', limits['maxconcurrentrequests']),
  }
}

/** The outlier detection that is configured for an upstream; empty if there is none. */
export function configuredOutlierDetection({ Config }: Configured): NonNullable<Cluster['outlier_detection']> {
  const health = withNormalizedKeys(Config['passive_health_check'])
  return {
    ...number('consecutive_5xx', health['maxfailures'] || undefined),
    ...time('interval', health['interval'] || undefined),
    ...time('base_ejection_time', health['baseejectiontime']),
    ...number('max_ejection_percent', health['maxejectionpercent']),
    ...number('enforcing_consecutive_5xx', health['enforcingconsecutive5xx']),
  }
}

/**
 * Limits concurrent retries to the number of running requests. The minimum is high, because all requests that have
 * waited for a silent instance or gateway are retried at once.
 */
export const RETRY_BUDGET: Thresholds = {
  retry_budget: { budget_percent: { value: 100 }, min_retry_concurrency: 1_000 },
}

/** Returns `{ [field]: value }` if `value` is a non-negative integer, including 0; otherwise an empty object. */
function number<F extends string>(field: F, value: unknown): { readonly [K in F]?: number } {
  const read = typeof value === 'string' || typeof value === 'number' ? Number(value) : Number.NaN
  return Number.isSafeInteger(read) && read >= 0 ? one(field, read) : {}
}

function time<F extends string>(field: F, value: unknown): { readonly [K in F]?: string } {
  const ns = typeof value === 'string' ? parseNanoseconds(value) : typeof value === 'number' ? value : undefined
  return ns !== undefined && ns > 0 ? one(field, msToProtoDuration(Number(ns) / NS_PER_MS)) : {}
}

const one = <F extends string, V>(field: F, value: V) => ({ [field]: value }) as { readonly [K in F]: V }
