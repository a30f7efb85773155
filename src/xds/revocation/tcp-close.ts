/**
 * Revocation for open TCP (L4) connections. Envoy authorizes a connection once, and after a listener update it drains
 * for ten minutes, even if its caller is now denied.
 *
 * Only a failed active health check of the upstream cluster makes Envoy close connections immediately. So the clusters
 * behind L4 listeners are health-checked against a loopback listener of the same Envoy, whose route table returns 503
 * for the services to revoke. New connections still succeed while the check fails: all endpoints are unhealthy, so the
 * cluster is in panic mode and uses them all.
 */
import { hash } from 'node:crypto'
import {
  type CallersSaid,
  type ExitRuleset,
  losesCallers,
  type ProxyRuleset,
  type SidecarRuleset,
  seesRequests,
} from '#mesh'
import { type Message, typed } from '../messages.ts'
import { httpManager } from '../resources/http-manager.ts'
import { LOCAL_APP, portCluster } from '../resources/inbound.ts'
import type { Cluster, Listener, LoadAssignment, ProxyResources, RouteConfiguration } from '../resources/kinds.ts'
import { addressOf, seconds } from '../resources/values.ts'

/** The name of the health check listener and of its route table. */
export const OPEN_CONNECTIONS = 'open_connections'
/** The health check interval, which bounds how quickly connections close. */
const CHECK_MS = 500
/** The port of the health check listener, unless the application uses it. */
const ASKED_PORT = 20_700
/**
 * The unhealthy threshold for timeouts. Only a 503 closes connections; a missing response, as while Envoy starts or
 * stops, must not.
 */
const NEVER = 1_000_000

/** A service that is authorized per connection (L4), and the clusters that its connections use. */
interface JudgedOnce {
  readonly service: string
  readonly said: CallersSaid
  readonly clusters: readonly string[]
}

type Guard = SidecarRuleset | ExitRuleset

function judgedOnce(ruleset: Guard): readonly JudgedOnce[] {
  if (ruleset.Kind === 'terminating-gateway') {
    const services = ruleset.Services.filter(({ Protocol }) => !seesRequests(Protocol))
    return services.map((said) => ({ service: said.Name, said, clusters: said.Targets.map(({ SNI }) => SNI) }))
  }
  const { Public, Service } = ruleset
  const clusters = [
    ...(seesRequests(Public.Protocol) ? [] : [LOCAL_APP]),
    ...Public.Ports.filter(({ Port }) => Port !== Public.LocalApp.Port).map(({ Name }) => portCluster(Name)),
  ]
  return clusters.length === 0 ? [] : [{ service: Service, said: Public, clusters }]
}

/** Whether the proxy enforces intentions on inbound traffic: a sidecar or a terminating gateway. */
export const isGuard = (ruleset: ProxyRuleset): ruleset is Guard =>
  ruleset.Kind === 'connect-proxy' || ruleset.Kind === 'terminating-gateway'

/** The services whose open connections can be closed. */
export const endableServices = (ruleset: ProxyRuleset): readonly string[] =>
  isGuard(ruleset) ? judgedOnce(ruleset).map(({ service }) => service) : []

/** Maps each cluster behind an L4 listener to its service. */
export const judgedClusters = (ruleset: ProxyRuleset): ReadonlyMap<string, string> =>
  new Map(
    isGuard(ruleset)
      ? judgedOnce(ruleset).flatMap(({ service, clusters }) => clusters.map((name) => [name, service] as const))
      : [],
  )

/** The L4 services that denied at least one previously allowed caller. */
export function servicesLosingCallers(before: ProxyRuleset, now: ProxyRuleset): readonly string[] {
  if (!isGuard(before) || !isGuard(now)) return []
  const earlier = new Map(judgedOnce(before).map(({ service, said }) => [service, said]))
  return judgedOnce(now).flatMap(({ service, said }) => {
    const old = earlier.get(service)
    return old && losesCallers(old, said) ? [service] : []
  })
}

/** Adds the health checks, listener and route table that let the server close open TCP connections. */
export function withEndableConnections(ruleset: ProxyRuleset, resources: ProxyResources): ProxyResources {
  const services = isGuard(ruleset) && ruleset.TrustDomain !== '' ? judgedOnce(ruleset) : []
  if (!isGuard(ruleset) || services.length === 0) return resources
  const socket = socketOf(ruleset)
  const byCluster = judgedClusters(ruleset)
  const asking = ({ endpoints = [], ...rest }: LoadAssignment): LoadAssignment => ({
    ...rest,
    endpoints: endpoints.map(({ lb_endpoints = [], ...locality }) => ({
      ...locality,
      lb_endpoints: lb_endpoints.map((each) => ({
        ...each,
        endpoint: { ...each.endpoint, health_check_config: { address: socket } },
      })),
    })),
  })
  const asked = new Set(resources.endpoints.map((each) => each.cluster_name))
  const checked = new Set<string>()
  const clusters = resources.clusters.map((cluster) => {
    const service = byCluster.get(cluster.name ?? '')
    // An escape-hatch cluster may define its own health checks, and Envoy accepts no second set.
    if (service === undefined || cluster.health_checks) return cluster
    const name = cluster.eds_cluster_config?.service_name || cluster.name || ''
    // An escape-hatch cluster may also discover endpoints elsewhere; the check would then hit the application.
    if (!cluster.load_assignment && !asked.has(name)) return cluster
    checked.add(name)
    return {
      ...withCheck(cluster, service),
      ...(cluster.load_assignment ? { load_assignment: asking(cluster.load_assignment) } : {}),
    }
  })
  const { listeners, routes } = openingsFor(ruleset)
  return {
    ...resources,
    clusters,
    endpoints: resources.endpoints.map((each) => (checked.has(each.cluster_name ?? '') ? asking(each) : each)),
    listeners: [...resources.listeners, ...listeners],
    routes: [...resources.routes, ...routes],
  }
}

/** The loopback listener that answers the health checks, and its route table. */
export const openingsFor = (ruleset: ProxyRuleset): Pick<ProxyResources, 'listeners' | 'routes'> =>
  isGuard(ruleset)
    ? { listeners: [listenerAt(socketOf(ruleset))], routes: [openConnections(ruleset)] }
    : { listeners: [], routes: [] }

const socketOf = (ruleset: Guard) => addressOf({ Address: loopbackOf(ruleset), Port: portBeside(ruleset) })

/**
 * A loopback address that no other Envoy on the host is likely to use. A Unix socket would be simpler, but Envoy
 * crashes in `/config_dump?include_eds` when a health check address is one.
 */
function loopbackOf({ TrustDomain, Datacenter, Node, ProxyID }: Guard): string {
  const [a = 0, b = 0, c = 0] = hash('sha256', JSON.stringify([TrustDomain, Datacenter, Node, ProxyID]), 'buffer')
  // The last byte avoids the network address, the broadcast address and 127.0.0.1.
  return `127.${a}.${b}.${2 + (c % 253)}`
}

function portBeside(ruleset: Guard): number {
  const ports = ruleset.Kind === 'connect-proxy' ? [ruleset.Public.LocalApp, ...ruleset.Public.Ports] : []
  const taken = new Set(ports.map(({ Port }) => Port))
  let port = ASKED_PORT
  while (taken.has(port)) port++
  return port
}

const listenerAt = (address: Message<'envoy.config.core.v3.Address'>): Listener => ({
  name: OPEN_CONNECTIONS,
  address,
  filter_chains: [
    { filters: [httpManager({ statPrefix: OPEN_CONNECTIONS, protocol: 'http', routes: OPEN_CONNECTIONS })] },
  ],
})

/** The health check path of a service. */
const pathOf = (service: string) => `/${encodeURIComponent(service)}`
/** Selects a plaintext transport socket for health checks on a cluster that uses TLS. */
const PLAIN = { plain: true }

const withCheck = (cluster: Cluster, service: string): Cluster => ({
  ...cluster,
  close_connections_on_host_health_failure: true,
  // The checks always pass, so without this Envoy would keep using removed endpoints.
  ignore_health_on_host_removal: true,
  health_checks: [
    {
      http_health_check: { path: pathOf(service), host: OPEN_CONNECTIONS },
      ...{ interval: seconds(CHECK_MS), no_traffic_interval: seconds(CHECK_MS), timeout: seconds(10 * CHECK_MS) },
      ...{ healthy_threshold: 1, unhealthy_threshold: NEVER },
      ...(cluster.transport_socket ? { transport_socket_match_criteria: PLAIN } : {}),
    },
  ],
  ...(cluster.transport_socket
    ? {
        transport_socket_matches: [
          {
            name: 'plain',
            match: PLAIN,
            transport_socket: {
              name: 'envoy.transport_sockets.raw_buffer',
              typed_config: typed('envoy.extensions.transport_sockets.raw_buffer.v3.RawBuffer', {}),
            },
          },
        ],
      }
    : {}),
})

/**
 * Builds the route table of the health check listener. Its version changes whenever the set of allowed callers does, so
 * that a server can detect that a reconnecting Envoy has missed a change. It must not change for any other reason: that
 * would close all connections.
 *
 * @param ended - the services whose connections are being closed
 * @param isUnfinished - marks the table until all denied connections are closed, so that another server finishes the
 *   job if this one stops
 */
export function openConnections(
  ruleset: ProxyRuleset,
  ended: Iterable<string> = [],
  isUnfinished = false,
): RouteConfiguration {
  const rules = (isGuard(ruleset) ? judgedOnce(ruleset) : []).map(({ service, said: { DefaultAllow, Rules } }) => [
    ...[service, DefaultAllow],
    Rules.map(({ Source, SourceDatacenter, Precedence, Action }) => [Source, SourceDatacenter, Precedence, Action]),
  ])
  return {
    name: OPEN_CONNECTIONS,
    virtual_hosts: [
      {
        name: hash('sha256', JSON.stringify(rules)),
        domains: ['*'],
        routes: [
          ...[...ended].map((service) => ({ match: { path: pathOf(service) }, direct_response: { status: 503 } })),
          { ...(isUnfinished ? { name: 'revoking' } : {}), match: { prefix: '/' }, direct_response: { status: 200 } },
        ],
      },
    ],
  }
}
