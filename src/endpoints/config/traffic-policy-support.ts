/**
 * Keeps slow start, and rate limits for each caller or address, away from the servers that do not support them.
 */
import { type ConfigEntry, configEntryName } from '#codec'
import { isKeyedRateLimit, normalizeAndHashEntry, rateLimitsOf, withoutKeyedRateLimits } from '#mesh'
import { endpointError } from '../errors.ts'
import type { OperationDependencies } from '../operation-dependencies.ts'
import { describeLacking } from './caller-datacenters.ts'

/**
 * Removes the fields that Consul lacks. The new hash makes a secondary replace its replica after a takeover.
 */
export function withoutTrafficPolicies(entry: ConfigEntry): ConfigEntry {
  if (entry.Kind === 'service-resolver' && entry.LoadBalancer?.SlowStart)
    return normalizeAndHashEntry({ ...entry, LoadBalancer: { ...entry.LoadBalancer, SlowStart: null } })
  if (entry.Kind === 'service-defaults' && entry.RateLimits && rateLimitsOf(entry.RateLimits).some(isKeyedRateLimit))
    return normalizeAndHashEntry({ ...entry, RateLimits: withoutKeyedRateLimits(entry.RateLimits) })
  return entry
}

/** Checks a write before it is forwarded to a primary that would drop these fields. @throws HanseError FIELD_UNKNOWN_TO_CONSUL */
export function requirePrimaryStoresTrafficPolicies(
  { callerDatacenters }: OperationDependencies,
  primary: string,
  entry: ConfigEntry,
): void {
  if (callerDatacenters === undefined || withoutTrafficPolicies(entry) === entry) return
  const { unaware, unheard } = callerDatacenters([primary])
  const members = describeLacking({ unaware: unaware.filter(({ datacenter }) => datacenter === primary), unheard })
  const field = entry.Kind === 'service-resolver' ? 'LoadBalancer.SlowStart' : 'PerCaller, Callers or PerAddress'
  const what = `${field} of ${entry.Kind} "${configEntryName(entry)}"`
  if (members.length > 0) throw endpointError('FIELD_UNKNOWN_TO_CONSUL', { what, members })
}
