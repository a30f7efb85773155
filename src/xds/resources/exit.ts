/**
 * xDS resources for a terminating gateway, which terminates mTLS on behalf of external services and forwards the
 * traffic to them.
 *
 * Each service has its own SNIs, certificate and intentions. Connections with any other SNI are closed.
 *
 * Source: docs/protocol/xds.md §4.
 */
import { isIP } from 'node:net'
import { type ExitRuleset, type ExitService, type ExitTarget, seesRequests } from '#mesh'
import { typed } from '../messages.ts'
import { anyService, callerNames } from './caller-names.ts'
import { balancing } from './clusters.ts'
import { assignments, discoveryOf, lookedUp, nameMeaning } from './discovery.ts'
import { exitSecrets, exitTls } from './exit-tls.ts'
import { oneRoute, tcpProxyToAny } from './http-manager.ts'
import { http2Options } from './inbound.ts'
import { inboundManager } from './inbound-http.ts'
import { networkAccess } from './intentions.ts'
import { keyClusters } from './json-web-tokens.ts'
import type { Cluster, Filter, FilterChain, LoadAssignment, ProxyResources, RouteConfiguration } from './kinds.ts'
import { passingListener } from './mesh-gateway.ts'
import { instanceOutliers } from './outlier-detection.ts'
import { hashPolicies } from './routes.ts'
import { downstreamTls, secretsOf } from './tls.ts'
import { addressOf, NO_TIMEOUTS, routeTimeout, seconds } from './values.ts'

const CONNECT_TIMEOUT_MS = 5_000

/** Returns all resources of a terminating gateway. */
export function exitResources(ruleset: ExitRuleset): ProxyResources {
  const targets = ruleset.Services.flatMap((service) => service.Targets.map((target) => ({ service, target }))).sort(
    (a, b) => (a.target.SNI < b.target.SNI ? -1 : 1),
  )
  const leafs = Object.fromEntries(ruleset.Services.map(({ Name, Leaf }) => [Name, Leaf]))
  const chains = targets.map(({ service, target }) => chainOf(ruleset, service, target))
  // Several services may use the same JWT provider.
  const keys = new Map(ruleset.Services.flatMap(keyClusters).map((cluster) => [cluster.name, cluster]))
  return {
    secrets: [...secretsOf(leafs, ruleset.Roots), ...ruleset.Services.flatMap(exitSecrets)],
    clusters: [...targets.map(({ service, target }) => clusterOf(ruleset, service, target)), ...keys.values()],
    endpoints: targets.flatMap(({ target }) => (target.IsAddress ? [] : assignments(target.SNI, target.Endpoints))),
    listeners: ruleset.Binds.map((bind) => ({
      ...passingListener(bind, [...chains, REFUSAL]),
      traffic_direction: 'INBOUND',
    })),
    routes: targets.flatMap(({ service, target }) =>
      seesRequests(service.Protocol) ? [routesTo(target.SNI, service)] : [],
    ),
  }
}

/** Closes connections whose SNI matches no linked service. */
const REFUSAL: FilterChain = {
  filters: [
    {
      name: 'envoy.filters.network.direct_response',
      typed_config: typed('envoy.extensions.filters.network.direct_response.v3.Config', {}),
    },
  ],
}

function chainOf(ruleset: ExitRuleset, service: ExitService, { SNI }: ExitTarget): FilterChain {
  const { TLS, TrustDomain } = ruleset
  const callers = seesRequests(service.Protocol) ? anyService(TrustDomain) : callerNames(service, TrustDomain)
  return {
    filter_chain_match: { server_names: [SNI.toLowerCase()] },
    filters: filtersOf(ruleset, service, SNI),
    transport_socket: downstreamTls(service.Name, [], TLS.Incoming, callers),
  }
}

function filtersOf({ Datacenter, HTTP }: ExitRuleset, service: ExitService, cluster: string): Filter[] {
  const { Name, Protocol: protocol } = service
  const statPrefix = `upstream.${Name}.default.default.${Datacenter}`
  if (!seesRequests(protocol)) return [networkAccess(service), tcpProxyToAny(statPrefix, { cluster })]
  return [inboundManager({ statPrefix, protocol, routes: cluster, mesh: HTTP, access: service, forwardsCaller: true })]
}

/** No default timeouts: the caller's proxy enforces those of its route, which the gateway does not know. */
const routesTo = (cluster: string, service: ExitService): RouteConfiguration => ({
  ...oneRoute(cluster, cluster, cluster, {
    ...NO_TIMEOUTS,
    ...routeTimeout('timeout', service.RequestTimeoutMs),
    ...hashPolicies(service.LoadBalancer),
    ...(service.RewritesHost ? { auto_host_rewrite: true } : {}),
  }),
  validate_clusters: true,
})

function clusterOf(ruleset: ExitRuleset, service: ExitService, target: ExitTarget): Cluster {
  const { SNI: name, IsAddress, Endpoints } = target
  const meaning = nameMeaning(ruleset.Config, 'LOGICAL_DNS')
  return {
    name,
    ...(IsAddress ? atAddress(target, meaning) : discoveryOf(name, Endpoints, meaning)),
    connect_timeout: seconds(ruleset.ConnectTimeoutMs || service.ConnectTimeoutMs || CONNECT_TIMEOUT_MS),
    ...balancing(service.LoadBalancer),
    // A TCP cluster must not change with its endpoints: connections of a replaced cluster cannot be closed (open-connections.ts).
    outlier_detection: seesRequests(service.Protocol) ? instanceOutliers(Endpoints) : {},
    ...(service.CAFile === '' ? {} : { transport_socket: exitTls(service) }),
    ...http2Options(service.Protocol),
  }
}

/** Discovery settings for a configured destination address, which has no health information. */
function atAddress({ SNI, Endpoints }: ExitTarget, meaning: Parameters<typeof lookedUp>[0]): Partial<Cluster> {
  const lb_endpoints = Endpoints.map((endpoint) => ({ endpoint: { address: addressOf(endpoint) } }))
  const load_assignment: LoadAssignment = { cluster_name: SNI, endpoints: [{ lb_endpoints }] }
  const isNamed = Endpoints.some(({ Address }) => isIP(Address) === 0)
  return isNamed ? lookedUp(meaning, load_assignment) : { type: 'STATIC', load_assignment }
}
