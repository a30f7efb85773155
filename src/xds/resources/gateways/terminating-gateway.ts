/**
 * xDS resources for a terminating gateway, which terminates mTLS on behalf of external services and forwards the
 * traffic to them.
 *
 * Each service has its own SNIs, certificate and intentions. Connections with any other SNI are closed.
 *
 * Source: docs/protocol/xds.md §4.
 */

import { isIP } from 'node:net'
import {
  DEFAULT_RETRY,
  isL7Protocol,
  type LinkedServiceConfig,
  type LinkedServiceTarget,
  REFUSED_HEADER,
  resolveTimeout,
  type TerminatingGatewayConfig,
} from '#mesh'
import { anyServiceSanMatchers, callerSanMatchers } from '../authorization/caller-sans.ts'
import { networkRbacFilter } from '../authorization/intentions.ts'
import { jwksClusters } from '../authorization/json-web-tokens.ts'
import { buildCluster, inlineEndpoints } from '../cluster.ts'
import { CLOSE_CONNECTION_FILTER, singleClusterRoutes, tcpProxyFilter } from '../http-manager.ts'
import { inboundConnectionManager } from '../inbound/inbound-http.ts'
import {
  type Cluster,
  distinctByName,
  type Filter,
  type FilterChain,
  type Listener,
  type ProxyResources,
  type RouteConfiguration,
} from '../kinds.ts'
import { loadBalancingConfig } from '../outbound/clusters.ts'
import {
  clusterDiscoverySettings,
  dnsClusterSettings,
  dnsDiscoveryType,
  edsResourcesOf,
} from '../outbound/discovery.ts'
import {
  instanceOutlierDetection,
  isHashed,
  listedEndpoints,
  mayHaveSeveral,
  PANIC_IF_FEW_LEFT,
} from '../outbound/outlier-detection.ts'
import type { RenderContext } from '../render-context.ts'
import { renderForwarding } from '../routes/routes.ts'
import { downstreamMtlsSocket, meshTlsSecrets } from '../tls/tls.ts'
import { buildEnvoyAddress } from '../values.ts'
import { sniListener } from './mesh-gateway.ts'
import {
  connectionChoiceFilter,
  exitClusterFields,
  exitResources,
  findExitProblem,
  isChosenByCaller,
  requestChoiceFilter,
} from './terminating-gateway-exits.ts'
import { takesNameFromCaller, tlsOriginationSecrets, tlsOriginationSocket } from './terminating-gateway-tls.ts'

/** Returns all resources of a terminating gateway. */
export function terminatingGatewayResources(
  proxyConfig: TerminatingGatewayConfig,
  context: RenderContext,
): ProxyResources {
  const targets = proxyConfig.Services.flatMap((service) =>
    service.Targets.flatMap((target) => {
      const problem = findExitProblem(target, context.envoy)
      if (problem)
        context.onProblem({
          kind: 'listeners',
          names: [],
          reason: `not supported: service "${service.Name}": ${problem}`,
        })
      return problem ? [] : { service, target }
    }),
  ).sort((a, b) => (a.target.SNI < b.target.SNI ? -1 : 1))
  const exits = targets.flatMap(({ service, target: { SNI, Exit } }) =>
    Exit
      ? exitResources(service.Name, SNI, Exit, proxyConfig.ConnectTimeoutMs || service.ConnectTimeoutMs, context.envoy)
      : [],
  )
  const leafs = Object.fromEntries(proxyConfig.Services.map(({ Name, Leaf }) => [Name, Leaf]))
  const chains = targets.map(({ service, target }) => chainOf(proxyConfig, service, target))
  // Deduplicate the JWKS clusters, because several services may use the same JWT provider.
  const keys = new Map(proxyConfig.Services.flatMap(jwksClusters).map((cluster) => [cluster.name, cluster]))
  return {
    secrets: [
      ...meshTlsSecrets(leafs, proxyConfig.Roots),
      ...proxyConfig.Services.flatMap((each) => tlsOriginationSecrets(each, context)),
    ],
    clusters: [
      ...targets.map(({ service, target }) => clusterOf(proxyConfig, service, target, context)),
      ...distinctByName(exits.map(({ cluster }) => cluster)),
      ...keys.values(),
    ],
    endpoints: targets.flatMap(({ service, target }) =>
      target.IsAddress ? [] : edsResourcesOf(target.SNI, endpointsOf(service, target, context)),
    ),
    listeners: [
      // First, so that an exit exists when its target gets a connection.
      ...exits.map(({ listener }) => listener),
      ...proxyConfig.Binds.map(
        (bind): Listener => ({
          ...sniListener(bind, [...chains, CLOSE_CHAIN]),
          traffic_direction: 'INBOUND',
        }),
      ),
    ],
    routes: targets.flatMap(({ service, target }) =>
      isL7Protocol(service.Protocol) ? [routesTo(target, service)] : [],
    ),
  }
}

/** Closes connections whose SNI matches no linked service. */
const CLOSE_CHAIN: FilterChain = { filters: [CLOSE_CONNECTION_FILTER] }

function chainOf(
  proxyConfig: TerminatingGatewayConfig,
  service: LinkedServiceConfig,
  target: LinkedServiceTarget,
): FilterChain {
  const hasPrefix = isChosenByCaller(target.Exit) && !isL7Protocol(service.Protocol)
  const { TLS, TrustDomain } = proxyConfig
  const callers = isL7Protocol(service.Protocol)
    ? anyServiceSanMatchers(TrustDomain)
    : callerSanMatchers(service, TrustDomain)
  return {
    filter_chain_match: { server_names: [`${hasPrefix ? '*.' : ''}${target.SNI.toLowerCase()}`] },
    filters: filtersOf(proxyConfig, service, target),
    transport_socket: downstreamMtlsSocket(service.Name, [], TLS.Incoming, callers),
  }
}

function filtersOf(
  { Datacenter, HTTP }: TerminatingGatewayConfig,
  service: LinkedServiceConfig,
  target: LinkedServiceTarget,
): Filter[] {
  const { SNI: cluster, Exit } = target
  const [chosen, namesServer] = [isChosenByCaller(Exit) ? [Exit] : [], takesNameFromCaller(service, target)]
  const { Name, Protocol: protocol } = service
  const statPrefix = `upstream.${Name}.default.default.${Datacenter}`
  if (!isL7Protocol(protocol))
    return [
      networkRbacFilter(service),
      ...chosen.map((exit) => connectionChoiceFilter(exit, namesServer)),
      tcpProxyFilter('externalService', statPrefix, { cluster }),
    ]
  return [
    inboundConnectionManager('externalService', {
      statPrefix,
      protocol,
      routes: cluster,
      mesh: HTTP,
      access: service,
      forwardsCaller: true,
      filters: chosen.map((exit) => requestChoiceFilter(exit, namesServer)),
    }),
  ]
}

/**
 * Builds the route configuration for a linked service, with Envoy's default timeouts disabled. The downstream proxy
 * enforces the timeouts of its own route, and the gateway does not know those timeouts.
 */
const routesTo = (
  { SNI: cluster, Endpoints }: LinkedServiceTarget,
  service: LinkedServiceConfig,
): RouteConfiguration => ({
  ...singleClusterRoutes(cluster, cluster, cluster, {
    ...renderForwarding({
      timeoutMs: resolveTimeout(service.RequestTimeoutMs) ?? 0,
      idleTimeoutMs: 0,
      retry: Endpoints.length > 1 ? DEFAULT_RETRY : undefined,
      hashPolicies: service.LoadBalancer?.HashPolicies,
    }),
    ...(service.RewritesHost ? { auto_host_rewrite: true } : {}),
  }),
  // Only a sidecar knows that its application has not received a request.
  response_headers_to_remove: [REFUSED_HEADER],
  validate_clusters: true,
})

const hasSlowStart = ({ LoadBalancer }: LinkedServiceConfig): boolean => Boolean(LoadBalancer?.SlowStart)

/** Without lanes, a TCP cluster keeps its unready endpoints, so that a deny can still close their connections. */
const endpointsOf = (service: LinkedServiceConfig, { Endpoints }: LinkedServiceTarget, { envoy }: RenderContext) =>
  envoy.lanes || isL7Protocol(service.Protocol) || hasSlowStart(service) ? listedEndpoints(Endpoints) : Endpoints

function clusterOf(
  proxyConfig: TerminatingGatewayConfig,
  service: LinkedServiceConfig,
  target: LinkedServiceTarget,
  context: RenderContext,
): Cluster {
  const { SNI: name, IsAddress, Exit } = target
  const Endpoints = endpointsOf(service, target, context)
  const tls = service.CAFile === '' ? undefined : tlsOriginationSocket(service, target)
  const dnsType = dnsDiscoveryType(proxyConfig.Config, 'LOGICAL_DNS')
  const connectTimeoutMs = proxyConfig.ConnectTimeoutMs || service.ConnectTimeoutMs
  const { Protocol: protocol } = service
  if (Exit)
    return buildCluster('externalService', { name, connectTimeoutMs, ...exitClusterFields(name, tls), protocol })
  return buildCluster('externalService', {
    name,
    discovery: IsAddress ? atAddress(target, dnsType) : clusterDiscoverySettings(name, Endpoints, dnsType),
    connectTimeoutMs,
    ...loadBalancingConfig(service.LoadBalancer),
    // A TCP cluster keeps Envoy's defaults. Envoy replaces a cluster whose settings change, and tcp-close.ts cannot
    // close the connections of a replaced cluster when a deny intention is added.
    outlier_detection: isL7Protocol(protocol) ? instanceOutlierDetection(isHashed(service.LoadBalancer)) : {},
    ...(isL7Protocol(protocol) && PANIC_IF_FEW_LEFT),
    isReplaceable: isL7Protocol(protocol) && !connectTimeoutMs && mayHaveSeveral(Endpoints, hasSlowStart(service)),
    ...(tls && { transport_socket: tls }),
    protocol,
  })
}

/** Discovery settings for a configured destination address, which has no health information. */
function atAddress(
  { SNI, Endpoints }: LinkedServiceTarget,
  dnsType: Parameters<typeof dnsClusterSettings>[0],
): Partial<Cluster> {
  const endpoints = Endpoints.map((endpoint) => ({ address: buildEnvoyAddress(endpoint) }))
  const load_assignment = inlineEndpoints(SNI, endpoints)
  const isNamed = Endpoints.some(({ Address }) => isIP(Address) === 0)
  return isNamed ? dnsClusterSettings(dnsType, load_assignment) : { type: 'STATIC', load_assignment }
}
