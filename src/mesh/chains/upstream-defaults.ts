/**
 * Merges the limits and outlier detection of one upstream with those for all upstreams, field by field.
 */
import type { UpstreamConfig } from '#codec'

type Limits = UpstreamConfig['Limits']
type Check = UpstreamConfig['PassiveHealthCheck']

/** An explicit 0 overrides, except in the two fields that cannot distinguish it from an omitted value. */
export function mergePassiveHealthChecks(own: Check, all: Check): Check {
  if (!own || !all) return own ?? all
  return {
    Interval: own.Interval || all.Interval,
    BaseEjectionTime: own.BaseEjectionTime ?? all.BaseEjectionTime,
    MaxFailures: own.MaxFailures || all.MaxFailures,
    EnforcingConsecutive5xx: own.EnforcingConsecutive5xx ?? all.EnforcingConsecutive5xx,
    MaxEjectionPercent: own.MaxEjectionPercent ?? all.MaxEjectionPercent,
  }
}

function mergeLimits(own: Limits, all: Limits): Limits {
  if (!own || !all) return own ?? all
  return {
    MaxConnections: own.MaxConnections ?? all.MaxConnections,
    MaxPendingRequests: own.MaxPendingRequests ?? all.MaxPendingRequests,
    MaxConcurrentRequests: own.MaxConcurrentRequests ?? all.MaxConcurrentRequests,
  }
}

/** Completes the `Limits` and `PassiveHealthCheck` that an override has. */
export const withUpstreamDefaults = (own: UpstreamConfig, all: UpstreamConfig | null | undefined): UpstreamConfig => ({
  ...own,
  Limits: own.Limits && mergeLimits(own.Limits, all?.Limits ?? null),
  PassiveHealthCheck:
    own.PassiveHealthCheck && mergePassiveHealthChecks(own.PassiveHealthCheck, all?.PassiveHealthCheck ?? null),
})
