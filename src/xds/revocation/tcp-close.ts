/**
 * Closes open TCP (L4) connections that a new intention denies. Envoy authorizes a connection only once. After a
 * listener update, the connection stays open while the old listener drains for ten minutes, even if the downstream
 * service is now denied.
 *
 * The clusters behind L4 listeners therefore get a health check (health-checks.ts), whose failure closes the connections
 * of all of a service's callers. Only Envoys without lanes use this file, so it gets no new features.
 */
import { hash } from 'node:crypto'
import {
  deniesPreviouslyAllowedCaller,
  type InboundIntentionPolicy,
  inboundPolicyOf,
  isL7Protocol,
  type ProxyConfig,
} from '#mesh'
import { inboundPortClusterName, servedInboundPorts } from '../resources/inbound/inbound-groups.ts'
import type { ProxyResources, RouteConfiguration } from '../resources/kinds.ts'
import { type EnforcingConfig, enforcesIntentions } from './enforcing-config.ts'
import { hasGracefulDefaultDeny, hasNewlyDeniedDatacenter, withDefaultPolicyFrom } from './graceful-default-deny.ts'
import { healthCheckListener, healthCheckRoutes, withCheckAddress, withRevocationCheck } from './health-checks.ts'

/** A service that is authorized per connection (L4), and the clusters that its connections use. */
interface L4Service {
  readonly service: string
  readonly said: InboundIntentionPolicy
  readonly clusters: readonly string[]
  /**
   * Whether the service's connections stay open when the default intention policy changes (`graceful_default_deny`).
   */
  readonly isGraceful: boolean
}

const ALLOW_ALL: InboundIntentionPolicy = { DefaultAllow: true, Rules: [] }
const DENY_ALL: InboundIntentionPolicy = { DefaultAllow: false, Rules: [] }

function l4Services(proxyConfig: EnforcingConfig): readonly L4Service[] {
  if (proxyConfig.Kind === 'terminating-gateway') {
    const services = proxyConfig.Services.filter(({ Protocol }) => !isL7Protocol(Protocol))
    return services.map((inbound) => ({
      service: inbound.Name,
      said: inbound,
      clusters: inbound.Targets.map(({ SNI }) => SNI),
      isGraceful: hasGracefulDefaultDeny(proxyConfig.Config),
    }))
  }
  const ports = servedInboundPorts(proxyConfig).filter(({ protocol }) => !isL7Protocol(protocol))
  const services = [...Map.groupBy(ports, (port) => inboundPolicyOf(port).name)].map(([service, own]) => ({
    service,
    said: inboundPolicyOf(own[0]!).listener,
    clusters: own.map(inboundPortClusterName),
    isGraceful: hasGracefulDefaultDeny(own[0]!.service.Config),
  }))
  // Sort by name, so that the route table's version does not change when a different service becomes the sidecar's
  // primary service.
  return services.sort((a, b) => (a.service < b.service ? -1 : 1))
}

/** Returns the L4 services that deny any caller. The others have no connection to close, whatever they allowed before. */
export const servicesWithDeniedCallers = (proxyConfig: ProxyConfig): readonly string[] =>
  (enforcesIntentions(proxyConfig) ? l4Services(proxyConfig) : [])
    .filter(({ said }) => deniesPreviouslyAllowedCaller(ALLOW_ALL, said))
    .map(({ service }) => service)

/** Maps each cluster behind an L4 listener to its service. */
export const serviceByL4Cluster = (proxyConfig: ProxyConfig): ReadonlyMap<string, string> =>
  new Map(
    enforcesIntentions(proxyConfig)
      ? l4Services(proxyConfig).flatMap(({ service, clusters }) => clusters.map((name) => [name, service] as const))
      : [],
  )

/** Returns the L4 services whose intentions now deny at least one previously allowed downstream service. */
export function servicesWithNewlyDeniedCallers(before: ProxyConfig, now: ProxyConfig): readonly string[] {
  if (!enforcesIntentions(before) || !enforcesIntentions(now)) return []
  const earlier = new Map(l4Services(before).map(({ service, said: inbound }) => [service, inbound]))
  return l4Services(now).flatMap(({ service, said, isGraceful }) => {
    const old = earlier.get(service)
    if (!old) return []
    if (isGraceful && hasNewlyDeniedDatacenter(old, said)) return [service]
    const next = isGraceful ? withDefaultPolicyFrom(said, old) : said
    return deniesPreviouslyAllowedCaller(withoutOwnAliases(old, next), withoutOwnAliases(next, old)) ? [service] : []
  })
}

/**
 * Returns `policy` without the rules for service name aliases that are not also in `other`. A migration to qualified
 * service names adds and removes aliases without changing who may call, and must not close connections. A real
 * revocation also changes the rule for the caller's main name.
 */
function withoutOwnAliases(policy: InboundIntentionPolicy, other: InboundIntentionPolicy): InboundIntentionPolicy {
  const keyOf = ({ Source, SourceDatacenter }: InboundIntentionPolicy['Rules'][number]) =>
    `${SourceDatacenter}/${Source}`
  const shared = new Set(other.Rules.map(keyOf))
  return { ...policy, Rules: policy.Rules.filter((rule) => !rule.IsAlias || shared.has(keyOf(rule))) }
}

/** Adds the health checks, listener and route table that let the xDS server make Envoy close open TCP connections. */
export function withTcpConnectionRevocation(proxyConfig: ProxyConfig, resources: ProxyResources): ProxyResources {
  const services = enforcesIntentions(proxyConfig) && proxyConfig.TrustDomain !== '' ? l4Services(proxyConfig) : []
  if (!enforcesIntentions(proxyConfig) || services.length === 0) return resources
  const byCluster = serviceByL4Cluster(proxyConfig)
  const edsNames = new Set(resources.endpoints.map((each) => each.cluster_name))
  const checked = new Set<string>()
  const clusters = resources.clusters.map((cluster) => {
    const service = byCluster.get(cluster.name ?? '')
    // Skip an escape-hatch cluster that defines its own health checks, because Envoy does not accept a second set.
    if (service === undefined || cluster.health_checks) return cluster
    const name = cluster.eds_cluster_config?.service_name || cluster.name || ''
    // Skip an escape-hatch cluster that gets its endpoints from another source. Its health check would go to the
    // application instead of the loopback listener.
    if (!cluster.load_assignment && !edsNames.has(name)) return cluster
    checked.add(name)
    return withRevocationCheck(proxyConfig, cluster, service)
  })
  const { listeners, routes } = connectionRevocationResources(proxyConfig)
  return {
    ...resources,
    clusters,
    endpoints: resources.endpoints.map((each) =>
      checked.has(each.cluster_name ?? '') ? withCheckAddress(proxyConfig, each) : each,
    ),
    listeners: [...resources.listeners, ...listeners],
    routes: [...resources.routes, ...routes],
  }
}

/** The loopback listener that responds to the health checks, and its route table. */
export const connectionRevocationResources = (
  proxyConfig: ProxyConfig,
): Pick<ProxyResources, 'listeners' | 'routes'> =>
  enforcesIntentions(proxyConfig)
    ? { listeners: [healthCheckListener(proxyConfig)], routes: [connectionRevocationRoutes(proxyConfig)] }
    : { listeners: [], routes: [] }

/**
 * Builds the route table of the health check listener. The table's version changes whenever the set of allowed
 * downstream services changes, so that a server can detect that a reconnecting Envoy has missed a change. The version
 * must not change for any other reason, because a missed change closes all connections.
 *
 * @param closing - the services whose connections are being closed
 * @param isUnfinished - whether denied connections remain to be closed. If so, the table gets a different version, so
 *   that another server closes them if this server stops.
 */
export function connectionRevocationRoutes(
  proxyConfig: ProxyConfig,
  closing: Iterable<string> = [],
  isUnfinished = false,
): RouteConfiguration {
  const rules = (enforcesIntentions(proxyConfig) ? l4Services(proxyConfig) : []).map(
    ({ service, said, isGraceful }) => {
      // With `graceful_default_deny`, leave the default policy out of the version. Changing the default requires a
      // server restart, so every reconnecting Envoy would appear to have missed a change and have its connections
      // closed.
      const { DefaultAllow, Rules } = isGraceful ? withDefaultPolicyFrom(said, DENY_ALL) : said
      return [
        ...[service, DefaultAllow],
        Rules.map(({ Source, SourceDatacenter, Precedence, Action }) => [Source, SourceDatacenter, Precedence, Action]),
      ]
    },
  )
  return healthCheckRoutes(hash('sha256', JSON.stringify(rules)), closing, isUnfinished)
}
