/**
 * Applies ReferenceGrants to the final targets of a route: the services to which a backend's splitter and resolver send
 * its requests. The servers enforce the result, because config entries change without the controller. The controller
 * runs the same check for the route's status.
 */
import { foldCase, intentionPatternCovers, namespaceWildcard, splitQualifiedName } from '#base'
import type { ConfigEntry, KubernetesRoute } from '#codec'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { meshError } from '../errors.ts'
import { compileUpstreamChain } from '../proxy-config/upstream-chain.ts'

/** The config entry kinds that can send a backend's requests to another service. Routes ignore a backend's router. */
export const REROUTING_ENTRY_KINDS = ['service-resolver', 'service-splitter'] as const

/** Meta key of a generated route entry: the result of permittedServices(), separated by commas. */
export const PERMITTED_SERVICES_META_KEY = 'hanse/permitted-services'

/** The fields of a route that determine which services it may reach. */
export type RouteGrants = Pick<KubernetesRoute, 'Grants' | 'Gateways' | 'Services'>

/** Returns the services that a route may reach through a backend, as names and wildcards. */
export function permittedServices({ Grants, Gateways, Services }: RouteGrants): readonly string[] {
  const isConsumerRoute = !Gateways?.length && Services?.every(({ CallerNamespace }) => CallerNamespace !== '')
  return isConsumerRoute || !Grants?.length ? ['*'] : Grants
}

/** The final targets of a backend that a route may not reach. */
export interface UngrantedTargets {
  /** The targets of redirects and splits. They make the backend invalid. */
  readonly primary: readonly string[]
  /** Failover targets. The backend works without them. */
  readonly failover: readonly string[]
}

/**
 * Finds the final targets of a backend that are neither permitted nor in the backend's own namespace.
 * @returns undefined if the targets are unknown, because the backend's discovery chain is invalid
 */
export function findUngrantedTargets(
  entries: ConfigEntrySource,
  { service, datacenter }: { readonly service: string; readonly datacenter: string },
  permitted: readonly string[],
): UngrantedTargets | undefined {
  if (permitted.includes('*') || !REROUTING_ENTRY_KINDS.some((kind) => entries.get(kind, service))) {
    return { primary: [], failover: [] }
  }
  const resolvers = resolversOf(entries, service, datacenter)
  if (resolvers === undefined) return undefined
  const patterns = [namespaceWildcard(splitQualifiedName(foldCase(service)).namespace), ...permitted]
  const ungranted = (names: readonly string[]) =>
    [...new Set(names)].filter((name) => !patterns.some((pattern) => intentionPatternCovers(pattern, name))).sort()
  return {
    primary: ungranted(resolvers.flatMap(({ primary }) => primary)),
    failover: ungranted(resolvers.flatMap(({ failover }) => failover)),
  }
}

function resolversOf(entries: ConfigEntrySource, service: string, datacenter: string) {
  const source: ConfigEntrySource = {
    get: (kind, name) => (REROUTING_ENTRY_KINDS.some((each) => each === kind) ? entries.get(kind, name) : undefined),
    all: (kind) => entries.all(kind),
  }
  const chain = { service, datacenter, trustDomain: 'consul' }
  try {
    // Check both protocols: an L4 port skips the splitter, and so can reach a resolver that no split uses.
    return ['http', 'tcp'].flatMap((protocol) => {
      const servicePort = { protocol, isMain: false, hasAffinity: false }
      const { Nodes, Targets } = compileUpstreamChain(source, { chain, port: '', servicePort })
      const servicesOf = (ids: readonly string[]) => ids.flatMap((id) => Targets?.[id]?.Service ?? [])
      return Object.values(Nodes ?? {})
        .flatMap((node) => node?.Resolver ?? [])
        .map(({ Target, Failover }) => ({
          primary: servicesOf([Target]),
          failover: servicesOf(Failover?.Targets ?? []),
        }))
    })
  } catch (error) {
    if (meshError.is(error, 'CHAIN_INVALID') || meshError.is(error, 'CHAIN_TOO_LARGE')) return undefined
    throw error
  }
}

/**
 * Returns a view in which the route entries that a controller generated have no backend with an ungranted target. That
 * includes failover targets, because all entries of a gateway share one upstream for each service.
 */
export function withoutUngrantedBackends(entries: ConfigEntrySource, datacenter: string): ConfigEntrySource {
  const restricted = <E extends ConfigEntry>(entry: E): E => {
    const permitted = entry.Meta?.[PERMITTED_SERVICES_META_KEY]?.split(',')
    if (permitted === undefined) return entry
    const isGranted = ({ Name: service }: { readonly Name: string }) => {
      const found = findUngrantedTargets(entries, { service, datacenter }, permitted)
      return found?.primary.length === 0 && found.failover.length === 0
    }
    if (entry.Kind === 'tcp-route') return { ...entry, Services: (entry.Services ?? []).filter(isGranted) }
    if (entry.Kind !== 'http-route') return entry
    const Rules = (entry.Rules ?? []).map((rule) => ({ ...rule, Services: (rule.Services ?? []).filter(isGranted) }))
    return { ...entry, Rules }
  }
  return {
    get(kind, name) {
      const entry = entries.get(kind, name)
      return entry && restricted(entry)
    },
    all: (kind) => entries.all(kind).map(restricted),
  }
}
