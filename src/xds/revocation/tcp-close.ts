/**
 * Closes open TCP (L4) connections that a new intention denies. Envoy authorizes a connection only once. After a
 * listener update, the connection stays open while the old listener drains for ten minutes, even if the downstream
 * service is now denied.
 *
 * Only a failed active health check of the upstream cluster makes Envoy close connections immediately. So the clusters
 * behind L4 listeners are health-checked against a loopback listener of the same Envoy. That listener's route table
 * returns 503 for the services whose connections must be closed. New connections still succeed while the check fails:
 * all endpoints are unhealthy, so the cluster is in panic mode and uses them all.
 */
import { hash } from 'node:crypto'
import {
  deniesPreviouslyAllowedCaller,
  type InboundIntentionPolicy,
  inboundPolicyOf,
  isL7Protocol,
  type ProxyConfig,
  type SidecarConfig,
  type TerminatingGatewayConfig,
} from '#mesh'
import { type Message, packAny } from '../messages.ts'
import { httpConnectionManager } from '../resources/http-manager.ts'
import { inboundPortClusterName, servedInboundPorts } from '../resources/inbound/inbound-groups.ts'
import type { Cluster, Listener, LoadAssignment, ProxyResources, RouteConfiguration } from '../resources/kinds.ts'
import { buildEnvoyAddress, msToProtoDuration } from '../resources/values.ts'
import { hasGracefulDefaultDeny, hasNewlyDeniedDatacenter, withDefaultPolicyFrom } from './graceful-default-deny.ts'

/**
 * The name of the loopback listener, and of its route table, whose failing health check makes Envoy close open
 * connections.
 */
export const CONNECTION_REVOCATION_LISTENER = 'open_connections'
/** The health check interval, which bounds how quickly connections close. */
const HEALTH_CHECK_INTERVAL_MS = 500
/** The port of the health check listener, unless the application already uses this port. */
const HEALTH_CHECK_PORT = 20_700
/**
 * The unhealthy threshold for health check timeouts, set so high that it is never reached. Only a 503 response may
 * close connections. A missing response, for example while Envoy starts or stops, must not close them.
 */
const UNREACHABLE_THRESHOLD = 1_000_000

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

/** The config of a proxy that enforces intentions. */
export type EnforcingConfig = SidecarConfig | TerminatingGatewayConfig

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

/** Whether the proxy enforces intentions on inbound traffic: a sidecar or a terminating gateway. */
export const enforcesIntentions = <C extends Pick<ProxyConfig, 'Kind'>>(
  proxyConfig: C,
): proxyConfig is Extract<C, Pick<EnforcingConfig, 'Kind'>> =>
  proxyConfig.Kind === 'connect-proxy' || proxyConfig.Kind === 'terminating-gateway'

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

const withCheckAddress = (config: EnforcingConfig, { endpoints = [], ...rest }: LoadAssignment): LoadAssignment => ({
  ...rest,
  endpoints: endpoints.map(({ lb_endpoints = [], ...locality }) => ({
    ...locality,
    lb_endpoints: lb_endpoints.map((each) => ({
      ...each,
      endpoint: { ...each.endpoint, health_check_config: { address: socketOf(config) } },
    })),
  })),
})

/** The loopback listener that responds to the health checks, and its route table. */
export const connectionRevocationResources = (
  proxyConfig: ProxyConfig,
): Pick<ProxyResources, 'listeners' | 'routes'> =>
  enforcesIntentions(proxyConfig)
    ? { listeners: [listenerAt(socketOf(proxyConfig))], routes: [connectionRevocationRoutes(proxyConfig)] }
    : { listeners: [], routes: [] }

const socketOf = (proxyConfig: EnforcingConfig) =>
  buildEnvoyAddress({ Address: loopbackOf(proxyConfig), Port: freePortOf(proxyConfig) })

/**
 * A loopback address that no other Envoy on the host is likely to use. A Unix socket would be simpler, but Envoy
 * crashes in `/config_dump?include_eds` if a health check address is a Unix socket.
 */
function loopbackOf({ TrustDomain, IssuerPolicy, Datacenter, Node, ProxyID }: EnforcingConfig): string {
  // The clusters of open connections keep checking the first address.
  const domain = IssuerPolicy?.TrustDomains?.[0] ?? TrustDomain
  const [a = 0, b = 0, c = 0] = hash('sha256', JSON.stringify([domain, Datacenter, Node, ProxyID]), 'buffer')
  // The last byte avoids the network address, the broadcast address and 127.0.0.1.
  return `127.${a}.${b}.${2 + (c % 253)}`
}

function freePortOf(proxyConfig: EnforcingConfig): number {
  const ports = proxyConfig.Kind === 'connect-proxy' ? servedInboundPorts(proxyConfig) : []
  const taken = new Set(ports.map(({ port }) => port))
  let port = HEALTH_CHECK_PORT
  while (taken.has(port)) port++
  return port
}

const listenerAt = (address: Message<'envoy.config.core.v3.Address'>): Listener => ({
  name: CONNECTION_REVOCATION_LISTENER,
  address,
  filter_chains: [
    {
      filters: [
        httpConnectionManager('revocation', {
          statPrefix: CONNECTION_REVOCATION_LISTENER,
          protocol: 'http',
          routes: CONNECTION_REVOCATION_LISTENER,
        }),
      ],
    },
  ],
})

/** The health check path of a service. */
const pathOf = (service: string) => `/${encodeURIComponent(service)}`
/** Selects a plaintext transport socket for health checks on a cluster that uses TLS. */
const PLAIN = { plain: true }

/** The transport socket without TLS. */
export const PLAINTEXT_SOCKET = {
  name: 'envoy.transport_sockets.raw_buffer',
  typed_config: packAny('envoy.extensions.transport_sockets.raw_buffer.v3.RawBuffer', {}),
}

/** Builds the health check of a service or a lane. */
export const revocationHealthCheck = (subject: string): Message<'envoy.config.core.v3.HealthCheck'> => ({
  http_health_check: { path: pathOf(subject), host: CONNECTION_REVOCATION_LISTENER },
  ...{
    interval: msToProtoDuration(HEALTH_CHECK_INTERVAL_MS),
    no_traffic_interval: msToProtoDuration(HEALTH_CHECK_INTERVAL_MS),
    timeout: msToProtoDuration(10 * HEALTH_CHECK_INTERVAL_MS),
  },
  ...{ healthy_threshold: 1, unhealthy_threshold: UNREACHABLE_THRESHOLD },
})

/** Makes a cluster close its connections when the health check of `subject` fails. */
export const withRevocationCheck = (config: EnforcingConfig, cluster: Cluster, subject = ''): Cluster => ({
  ...cluster,
  ...(cluster.load_assignment && { load_assignment: withCheckAddress(config, cluster.load_assignment) }),
  close_connections_on_host_health_failure: true,
  // By default, Envoy keeps a removed endpoint for as long as the endpoint's health check passes. The health checks
  // added here normally always pass, so removed endpoints would never go away.
  ignore_health_on_host_removal: true,
  health_checks: [
    {
      ...revocationHealthCheck(subject),
      ...(cluster.transport_socket ? { transport_socket_match_criteria: PLAIN } : {}),
    },
  ],
  ...(cluster.transport_socket
    ? {
        transport_socket_matches: [
          {
            name: 'plain',
            match: PLAIN,
            transport_socket: PLAINTEXT_SOCKET,
          },
        ],
      }
    : {}),
})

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

/** Builds a route table in which the health checks of the `closing` services or lanes fail. */
export function healthCheckRoutes(name: string, closing: Iterable<string>, isUnfinished = false): RouteConfiguration {
  return {
    name: CONNECTION_REVOCATION_LISTENER,
    virtual_hosts: [
      {
        name,
        domains: ['*'],
        routes: [
          ...[...closing].map((service) => ({ match: { path: pathOf(service) }, direct_response: { status: 503 } })),
          { ...(isUnfinished ? { name: 'revoking' } : {}), match: { prefix: '/' }, direct_response: { status: 200 } },
        ],
      },
    ],
  }
}
