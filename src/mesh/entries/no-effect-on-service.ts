/**
 * The settings of config entries that have no effect on the service that they name: what no-effect.ts cannot tell from
 * the entry alone. docs/reference/input-checks.md lists them.
 */
import { foldCase } from '#base'
import {
  type CheckServiceNode,
  type ConfigEntry,
  configEntryName,
  type KubernetesService,
  type PortProtocol,
  type ServiceDefaults,
} from '#codec'
import { isL7Protocol } from '../names.ts'
import { gatewayRateLimits, rateLimitsOf } from './rate-limits.ts'

/** Reads what is known about a service. Each is called only if the entry has a setting that depends on it. */
export interface ServiceLookups {
  instances(service: string): Promise<readonly CheckServiceNode[]>
  ports(service: string): Promise<readonly PortProtocol[]>
  serviceDefaults(service: string): Promise<ConfigEntry | undefined>
  kubernetesServices(): Promise<readonly KubernetesService[]>
}

const warnIf = (isUnused: unknown, warning: string): string[] => (isUnused ? [warning] : [])

/** The sources of a protocol that make a port TCP although nobody has said that it is. */
const UNDECLARED: readonly string[] = ['none', 'other-appProtocol', 'older-defaults']

/** Returns a warning for each port whose requests a limit misses. Beside an HTTP port, a declared TCP port gets none. */
function findUnlimitedPorts({ Protocol }: ServiceDefaults, ports: readonly PortProtocol[]): string[] {
  // The ports may be from before the write of this entry.
  const tcp = ports.filter((port) => !isL7Protocol((port.IsMain && foldCase(Protocol)) || port.Protocol))
  const isUndeclared = ({ IsMain, Source }: PortProtocol) => !(IsMain && Protocol) && UNDECLARED.includes(Source)
  return (tcp.length === ports.length ? tcp : tcp.filter(isUndeclared)).map(
    ({ Port, Reason, Fix }) => `RateLimits has no effect: port ${Port} is TCP, because ${Reason}${Fix && `; ${Fix}`}`,
  )
}

/** Returns the warnings about the rate limits that a service's registered instances or its ports do not apply. */
export function findUnusedRateLimits(
  entry: ConfigEntry | undefined,
  instances: readonly CheckServiceNode[],
  ports: readonly PortProtocol[],
): string[] {
  if (entry?.Kind !== 'service-defaults' || !entry.RateLimits) return []
  const limits = rateLimitsOf(entry.RateLimits)
  const kinds = new Set(instances.map(({ Service }) => (Service?.Connect.Native ? 'native' : (Service?.Kind ?? ''))))
  const isEdge = kinds.has('ingress-gateway') || kinds.has('api-gateway')
  if (limits.length === 0) return []
  const unlimited = [...kinds].every((kind) => kind === '') ? [...new Set(findUnlimitedPorts(entry, ports))] : []
  if (kinds.size === 0) return unlimited
  return [
    ...unlimited,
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
  if (entry.Kind === 'service-defaults' && entry.RateLimits) {
    // no-effect.ts warns of an entry that selects TCP itself.
    const ports = foldCase(entry.Protocol) === 'tcp' ? [] : await lookups.ports(name)
    return findUnusedRateLimits(entry, await lookups.instances(name), ports)
  }
  if (entry.Kind !== 'service-resolver' || !entry.LoadBalancer) return []
  const { SlowStart, Policy, HashPolicies } = entry.LoadBalancer
  if (SlowStart && Policy === '') return findSlowStartUnderAffinity(name, await lookups.kubernetesServices())
  const defaults = HashPolicies?.some(({ Field }) => Field) ? await lookups.serviceDefaults(name) : undefined
  return warnIf(
    defaults?.Kind === 'service-defaults' && foldCase(defaults.Protocol) === 'tcp',
    'LoadBalancer.HashPolicies[].Field has no effect: the service has Protocol "tcp", so callers see no requests',
  )
}
