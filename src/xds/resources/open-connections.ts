/**
 * Intentions for TCP connections that are open. Envoy judges a connection once. When its listener changes, it goes on for ten minutes, whoever
 * the caller is.
 *
 * The one thing that makes Envoy close connections at once is a failed health check of the cluster that they lead to. So the clusters behind
 * connections that are judged as a whole are checked by asking this Envoy itself, at an address of its own, where routes say which
 * services' connections go on. While a check fails, new connections are made all the same: all instances fail then, and Envoy uses those
 * that it has.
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
import { httpManager } from './http-manager.ts'
import { LOCAL_APP, portCluster } from './inbound.ts'
import type { Cluster, Listener, LoadAssignment, ProxyResources, RouteConfiguration } from './kinds.ts'
import { addressOf, seconds } from './values.ts'

/** The name of the listener, and of its routes. */
export const OPEN_CONNECTIONS = 'open_connections'
/** How soon connections end. */
const CHECK_MS = 500
/** Where an Envoy asks itself, unless its application listens there. */
const ASKED_PORT = 20_700
/** Only an answer counts. Nobody may answer, as while Envoy starts or stops, and connections go on. */
const NEVER = 1_000_000

/** A service whose connections are judged as a whole, and the clusters that they lead to. */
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

/** Whether the listeners of a proxy always decide who may call. */
export const isGuard = (ruleset: ProxyRuleset): ruleset is Guard =>
  ruleset.Kind === 'connect-proxy' || ruleset.Kind === 'terminating-gateway'

/** The services whose open connections can be ended. */
export const endableServices = (ruleset: ProxyRuleset): readonly string[] =>
  isGuard(ruleset) ? judgedOnce(ruleset).map(({ service }) => service) : []

/** The clusters behind connections that are judged as a whole, with the services that these are to. */
export const judgedClusters = (ruleset: ProxyRuleset): ReadonlyMap<string, string> =>
  new Map(
    isGuard(ruleset)
      ? judgedOnce(ruleset).flatMap(({ service, clusters }) => clusters.map((name) => [name, service] as const))
      : [],
  )

/** The services that a caller could connect to before, and cannot now. */
export function servicesLosingCallers(before: ProxyRuleset, now: ProxyRuleset): readonly string[] {
  if (!isGuard(before) || !isGuard(now)) return []
  const earlier = new Map(judgedOnce(before).map(({ service, said }) => [service, said]))
  return judgedOnce(now).flatMap(({ service, said }) => {
    const old = earlier.get(service)
    return old && losesCallers(old, said) ? [service] : []
  })
}

/** The same resources, with all that lets open connections be ended. */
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
    // Somebody's own cluster may have checks of its own, and Envoy takes no others beside them.
    if (service === undefined || cluster.health_checks) return cluster
    const name = cluster.eds_cluster_config?.service_name || cluster.name || ''
    // Or it finds its endpoints elsewhere: the application itself would be checked there.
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

/** Where an Envoy asks itself which connections go on, and the answers. */
export const openingsFor = (ruleset: ProxyRuleset): Pick<ProxyResources, 'listeners' | 'routes'> =>
  isGuard(ruleset)
    ? { listeners: [listenerAt(socketOf(ruleset))], routes: [openConnections(ruleset)] }
    : { listeners: [], routes: [] }

const socketOf = (ruleset: Guard) => addressOf({ Address: loopbackOf(ruleset), Port: portBeside(ruleset) })

/**
 * An address of this machine alone, which no other Envoy on it is likely to have. Not a socket without a port: Envoy crashes when it
 * describes endpoints that are checked at one (`/config_dump?include_eds`).
 */
function loopbackOf({ TrustDomain, Datacenter, Node, ProxyID }: Guard): string {
  const [a = 0, b = 0, c = 0] = hash('sha256', JSON.stringify([TrustDomain, Datacenter, Node, ProxyID]), 'buffer')
  // The last byte is neither that of a network nor of a broadcast, nor 127.0.0.1.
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

/** How a service is asked for. */
const pathOf = (service: string) => `/${encodeURIComponent(service)}`
/** Marks the transport that a check goes by, where the cluster has one of its own. */
const PLAIN = { plain: true }

const withCheck = (cluster: Cluster, service: string): Cluster => ({
  ...cluster,
  close_connections_on_host_health_failure: true,
  // Every check passes: Envoy would go on calling instances that are gone.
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
 * Says which connections go on. The text differs whenever other callers may connect, so that a server can tell from its version whether an
 * Envoy that comes from another server has missed a change. It must not differ for any other reason: all connections would end.
 *
 * @param ended - the services whose connections end
 * @param isUnfinished - marks the table until all denied connections are closed, so that another server finishes the job if this one stops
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
