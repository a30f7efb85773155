/**
 * xDS resources for an ingress or API gateway, which forwards requests from external clients to mesh services under the
 * gateway's identity.
 *
 * Source: docs/protocol/xds.md §4.
 */

import {
  backendTlsClusterName,
  type IngressConfig,
  type IngressListenerConfig,
  type IngressVirtualHost,
  isL7Protocol,
  listBackendsAndMirrors,
  listGatewayChecks,
  type ResolvedUpstream,
  type RouteTableEntry,
} from '#mesh'
import { jwksClusters } from '../authorization/json-web-tokens.ts'
import { buildCluster } from '../cluster.ts'
import { CLOSE_CONNECTION_FILTER, tcpProxyFilter, weightedTcpDestination } from '../http-manager.ts'
import { inboundConnectionManager } from '../inbound/inbound-http.ts'
import { rateLimitFilter, supportedRateLimits, withGatewayRateLimits } from '../inbound/rate-limits.ts'
import type { Filter, FilterChain, Listener, ProxyResources } from '../kinds.ts'
import { serviceImportTcpRetries } from '../outbound/cluster-set.ts'
import { upstreamNetworkFilter, upstreamStatPrefix } from '../outbound/outbound.ts'
import type { RenderContext } from '../render-context.ts'
import { CORS_FILTER } from '../routes/route-filters.ts'
import { outboundIdentityOf } from '../sidecar-parts.ts'
import { backendTlsResources } from '../tls/backend-tls.ts'
import { meshTlsSecrets } from '../tls/tls.ts'
import { buildEnvoyAddress } from '../values.ts'
import { ACCESS_HTTP_FILTERS, ACCESS_MARK_FILTER, jwtVerifierConfig } from './ingress-access.ts'
import { withClientAddressDetection, withClientAddressHeader } from './ingress-client-address.ts'
import { ingressRouteConfigName, ingressRoutes } from './ingress-routes.ts'
import { ingressSecrets, ingressTlsSocket, sniFilterChainMatching } from './ingress-tls.ts'

type Upstreams = ReadonlyMap<string, ResolvedUpstream>

/** Returns the Gateway API routes of a gateway's listeners. */
export function gatewayRoutesOf(Listeners: IngressConfig['Listeners']) {
  const hosts = Listeners.flatMap((listener) => [listener, ...(listener.Servers ?? [])]).flatMap(({ Hosts }) => Hosts)
  return [...new Set(hosts.flatMap(tableRoutesOf))]
}

/** Returns the resources of an ingress or API gateway, except for its upstream clusters. */
export function ingressResources(config: IngressConfig, context: RenderContext): ProxyResources {
  const proxyConfig = { ...config, RateLimits: supportedRateLimits(config.RateLimits ?? [], context) }
  const { Listeners, Upstreams, Service, Leaf, HostLeaf = Leaf, JwtProviders = [] } = proxyConfig
  const upstreams = new Map(Upstreams.map((upstream) => [upstream.ID, upstream]))
  const targets = gatewayRoutesOf(Listeners).flatMap((route) => [
    ...listBackendsAndMirrors(route).map((target) => ({ ...target, IsGrpc: route.IsGrpc })),
    ...(route.ExternalAuth ? [route.ExternalAuth] : []),
  ])
  const backendTls = backendTlsResources(proxyConfig, targets, upstreams)
  const hasTcpRoute = Listeners.some(
    ({ Protocol, Hosts, Servers }) =>
      (!isL7Protocol(Protocol) && Hosts[0]?.Routes) || Servers?.some(({ IsL4 }) => IsL4),
  )
  const noBackend = hasTcpRoute ? [buildCluster('internal', NO_BACKEND)] : []
  return {
    secrets: [
      ...meshTlsSecrets({ [Service]: HostLeaf, [outboundIdentityOf(proxyConfig)]: Leaf }, proxyConfig.Roots),
      ...ingressSecrets(proxyConfig, context),
    ],
    clusters: [...backendTls.clusters, ...noBackend, ...jwksClusters({ JwtProviders })],
    ...(hasChecks(Listeners, upstreams) && { extensionConfigs: [jwtVerifierConfig(JwtProviders)] }),
    endpoints: [],
    listeners: [
      ...Listeners.flatMap((listener) => ingressListener(proxyConfig, listener, upstreams) ?? []).map((listener) =>
        withClientAddressDetection(proxyConfig, listener, context),
      ),
      ...backendTls.listeners,
    ],
    routes: Listeners.filter(({ Protocol }) => isL7Protocol(Protocol)).flatMap((each) =>
      ingressRoutes(each, upstreams, JwtProviders).map((routes) =>
        withClientAddressHeader(proxyConfig, withGatewayRateLimits(routes, proxyConfig.RateLimits), context),
      ),
    ),
  }
}

const tableRoutesOf = ({ Routes = [] }: IngressVirtualHost): readonly RouteTableEntry[] =>
  Routes.filter((route) => 'Backends' in route)

function hasChecks(listeners: readonly IngressListenerConfig[], upstreams: Upstreams): boolean {
  const { tokens, authorized } = listGatewayChecks(listeners, upstreams)
  return tokens.length + authorized.length > 0
}

function ingressListener(
  proxyConfig: IngressConfig,
  listener: IngressListenerConfig,
  upstreams: Upstreams,
): Listener | undefined {
  const { Protocol, Servers } = listener
  const isChecked = hasChecks([listener], upstreams)
  const filter = isL7Protocol(Protocol) ? httpFilter(proxyConfig, listener, isChecked) : tcpFilter(listener, upstreams)
  if (!filter && !Servers) return undefined
  const chainOf = (
    terminal: Filter | undefined,
    own: Pick<IngressListenerConfig, 'Protocol' | 'TLS'>,
  ): FilterChain => ({
    filters: [
      ...(isChecked && terminal && isL7Protocol(own.Protocol) ? [ACCESS_MARK_FILTER] : []),
      terminal ?? CLOSE_CONNECTION_FILTER,
    ],
    ...(terminal && own.TLS.Enabled ? { transport_socket: ingressTlsSocket(proxyConfig, own) } : {}),
  })
  const chain = {
    ...chainOf(filter, listener),
    ...(!isL7Protocol(Protocol) && denialMetadata(listener.Hosts, upstreams, 'every')),
  }
  const named = (Servers ?? []).map(({ Hostname, TLS, Hosts, IsL4 }): [string, FilterChain] => {
    if (IsL4) {
      const own = { Protocol: 'tcp', Hosts, TLS }
      return [Hostname, { ...chainOf(tcpFilter(own, upstreams), own), ...denialMetadata(Hosts, upstreams, 'some') }]
    }
    const manager = TLS.Certificates.length > 0 ? httpFilter(proxyConfig, listener, isChecked, Hostname) : undefined
    return [Hostname, chainOf(manager, { Protocol, TLS })]
  })
  return {
    name: listener.Name,
    address: buildEnvoyAddress(listener),
    ...(Servers ? sniFilterChainMatching(new Map(named), chain) : { filter_chains: [chain] }),
    traffic_direction: 'OUTBOUND',
  }
}

/**
 * Marks the filter chain of an L4 route whose backends are denied, so that Envoy drains it: a backend without a sidecar
 * closes no connection itself.
 *
 * @param quantifier - `every` for the chains that earlier releases rendered, so that an upgrade drains no allowed backend
 */
function denialMetadata(
  [host]: readonly IngressVirtualHost[],
  upstreams: Upstreams,
  quantifier: 'some' | 'every',
): Pick<FilterChain, 'metadata'> {
  const backends = (host ? tableRoutesOf(host) : []).flatMap(({ Backends }) => Backends)
  const called = backends.flatMap(({ Upstream }) => upstreams.get(Upstream) ?? [])
  const denied_backends = called.filter(({ IsDenied }) => IsDenied).map(({ Name }) => Name)
  const isDenied = denied_backends.length > 0 && (quantifier === 'some' || denied_backends.length === called.length)
  return isDenied ? { metadata: { filter_metadata: { hanse: { denied_backends } } } } : {}
}

function httpFilter(
  { HTTP: mesh, RateLimits = [] }: IngressConfig,
  listener: IngressListenerConfig,
  isChecked: boolean,
  server?: string,
): Filter {
  const { Port, Protocol: protocol, Hosts } = listener
  return inboundConnectionManager('ingress', {
    ...{ statPrefix: `ingress_upstream_${Port}`, protocol, routes: ingressRouteConfigName(listener, server) },
    ...{ mesh, access: undefined, forwardsCaller: false },
    // Install the CORS filter even if no route uses CORS yet, because adding it later would drain the listener.
    filters: [
      ...(Hosts.some(({ Routes }) => Routes) ? [CORS_FILTER] : []),
      // Limits come first, so that one client cannot flood the authorization service.
      ...rateLimitFilter(RateLimits),
      ...(isChecked ? ACCESS_HTTP_FILTERS : []),
    ],
  })
}

/** A cluster without endpoints, so that Envoy closes an invalid backend's share of the connections. */
const NO_BACKEND = { name: 'invalid_backend', discovery: { type: 'STATIC' }, connectTimeoutMs: 1_000 } as const

function tcpFilter(
  { Protocol, Hosts: [host] }: Pick<IngressListenerConfig, 'Protocol' | 'Hosts'>,
  upstreams: Upstreams,
): Filter | undefined {
  if (!host?.Routes) {
    const upstream = upstreams.get(host?.Upstream ?? '')
    return upstream && upstreamNetworkFilter('ingress', { ...upstream, Protocol })
  }
  const backends = tableRoutesOf(host).flatMap(({ Backends }) => Backends)
  const total = backends.reduce((sum, { Weight }) => sum + Weight, 0)
  const splits = backends.flatMap(({ Upstream, TLS, Weight }) => {
    const upstream = upstreams.get(Upstream)
    const whole = (Cluster: string) => [{ Cluster, Weight: 100 }]
    const own = !upstream?.Splits.length
      ? whole(NO_BACKEND.name)
      : TLS
        ? whole(backendTlsClusterName(upstream, TLS, false))
        : upstream.Splits
    return own.map((split) => ({ ...split, Weight: (split.Weight * Weight) / total }))
  })
  const called = backends.map(({ Upstream }) => upstreams.get(Upstream))
  const first = called.find(Boolean)
  if (!first) return CLOSE_CONNECTION_FILTER
  return tcpProxyFilter('ingress', upstreamStatPrefix(first), {
    ...weightedTcpDestination(splits),
    ...serviceImportTcpRetries(called),
  })
}
