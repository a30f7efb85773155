/**
 * The settings of config entries that have no effect on the service that they name: what no-effect.ts cannot tell from
 * the entry alone. docs/reference/input-checks.md lists them.
 */
import { foldCase } from '#base'
import { type CheckServiceNode, type ConfigEntry, configEntryName, type KubernetesService } from '#codec'
import { gatewayRateLimits, rateLimitsOf } from './rate-limits.ts'

/** Reads what is known about a service. Each is called only if the entry has a setting that depends on it. */
export interface ServiceLookups {
  instances(service: string): Promise<readonly CheckServiceNode[]>
  serviceDefaults(service: string): Promise<ConfigEntry | undefined>
  kubernetesServices(): Promise<readonly KubernetesService[]>
}

const warnIf = (isUnused: unknown, warning: string): string[] => (isUnused ? [warning] : [])

/** Returns the warnings about the rate limits that a service's registered instances do not apply. */
export function findUnusedRateLimits(entry: ConfigEntry | undefined, instances: readonly CheckServiceNode[]): string[] {
  if (entry?.Kind !== 'service-defaults' || !entry.RateLimits) return []
  const limits = rateLimitsOf(entry.RateLimits)
  const kinds = new Set(instances.map(({ Service }) => (Service?.Connect.Native ? 'native' : (Service?.Kind ?? ''))))
  const isEdge = kinds.has('ingress-gateway') || kinds.has('api-gateway')
  if (limits.length === 0 || kinds.size === 0) return []
  return [
    ...warnIf(
      kinds.has('mesh-gateway') || kinds.has('terminating-gateway'),
      'RateLimits has no effect: mesh and terminating gateways limit no requests',
    ),
    ...warnIf(kinds.has('native'), 'RateLimits has no effect: a Connect-native instance has no sidecar'),
    ...warnIf(
      isEdge && gatewayRateLimits(entry.RateLimits).length === 0,
      'RateLimits has no effect: a gateway applies its limits only if one of them has PerAddress',
    ),
    ...warnIf(
      isEdge && limits.some(({ PerCaller, Callers }) => PerCaller || Callers.length > 0),
      "PerCaller and Callers have no effect: a gateway's clients have no identity, so set PerAddress",
    ),
    ...warnIf(
      !isEdge && limits.some(({ PerAddress }) => PerAddress),
      'PerAddress has no effect: the service is no ingress or API gateway, so set PerCaller',
    ),
  ]
}

/** Returns the warning about a slow start without a policy, which a Service's session affinity overrides. */
export const findSlowStartUnderAffinity = (service: string, records: readonly KubernetesService[]): string[] =>
  warnIf(
    records.some(({ Service, SessionAffinity }) => SessionAffinity && foldCase(Service) === foldCase(service)),
    "LoadBalancer.SlowStart has no effect: the Service's sessionAffinity chooses the instance, unless you set Policy",
  )

/** Returns the warnings about the settings of an entry that have no effect on its service as it is now. */
export async function findNoEffectOnService(entry: ConfigEntry, lookups: ServiceLookups): Promise<string[]> {
  const name = configEntryName(entry)
  if (entry.Kind === 'service-defaults' && entry.RateLimits)
    return findUnusedRateLimits(entry, await lookups.instances(name))
  if (entry.Kind !== 'service-resolver' || !entry.LoadBalancer) return []
  const { SlowStart, Policy, HashPolicies } = entry.LoadBalancer
  if (SlowStart && Policy === '') return findSlowStartUnderAffinity(name, await lookups.kubernetesServices())
  const defaults = HashPolicies?.some(({ Field }) => Field) ? await lookups.serviceDefaults(name) : undefined
  return warnIf(
    defaults?.Kind === 'service-defaults' && foldCase(defaults.Protocol) === 'tcp',
    'LoadBalancer.HashPolicies[].Field has no effect: the service has Protocol "tcp", so callers see no requests',
  )
}
