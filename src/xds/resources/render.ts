/**
 * Renders a proxy config as xDS resources. Pure: equal configs produce equal resources.
 */
import type { ProxyConfig, SidecarConfig } from '#mesh'
import { withDualStack } from './dual-stack.ts'
import { ingressResources } from './gateways/ingress.ts'
import { meshGatewayResources } from './gateways/mesh-gateway.ts'
import { terminatingGatewayResources } from './gateways/terminating-gateway.ts'
import { exposedPathListeners } from './inbound/exposed-paths.ts'
import { applicationClusters, publicListener } from './inbound/inbound.ts'
import type { ProxyResources, RouteConfiguration } from './kinds.ts'
import { upstreamClusters, upstreamEndpoints } from './outbound/clusters.ts'
import { externalDestinationEndpoints, externalDestinationRoutes } from './outbound/destinations.ts'
import { allUpstreams, upstreamListener, upstreamRoutes } from './outbound/outbound.ts'
import { transparentProxyClusters, transparentProxyListeners } from './outbound/transparent.ts'
import { meshTlsSecrets } from './tls/tls.ts'

/** Returns all resources of a proxy. */
export function renderBaseResources(proxyConfig: ProxyConfig): ProxyResources {
  if (proxyConfig.Kind === 'connect-proxy') return sidecarResources(proxyConfig)
  if (proxyConfig.Kind === 'mesh-gateway') return meshGatewayResources(proxyConfig)
  return proxyConfig.Kind === 'terminating-gateway'
    ? terminatingGatewayResources(proxyConfig)
    : ingressResources(proxyConfig)
}

function sidecarResources(proxyConfig: SidecarConfig): ProxyResources {
  // Explicit upstreams come first, because they carry the user's upstream settings.
  const Upstreams = allUpstreams(proxyConfig)
  const called = { ...proxyConfig, Upstreams }
  return {
    secrets: meshTlsSecrets(
      Object.fromEntries(proxyConfig.Services.map(({ Service, Leaf }) => [Service, Leaf])),
      proxyConfig.Roots,
    ),
    clusters: [
      ...applicationClusters(proxyConfig),
      ...upstreamClusters(called),
      ...transparentProxyClusters(proxyConfig),
    ],
    endpoints: [...upstreamEndpoints(proxyConfig), ...externalDestinationEndpoints(proxyConfig)],
    listeners: [
      withDualStack(proxyConfig, publicListener(proxyConfig)),
      ...exposedPathListeners(proxyConfig),
      ...proxyConfig.Upstreams.map((upstream) => upstreamListener(proxyConfig, upstream)),
      ...(proxyConfig.Collector ? [upstreamListener(proxyConfig, proxyConfig.Collector)] : []),
      ...transparentProxyListeners(proxyConfig).map((listener) => withDualStack(proxyConfig, listener)),
    ],
    routes: distinct([
      ...Upstreams.flatMap((upstream) => upstreamRoutes(proxyConfig, upstream)),
      ...externalDestinationRoutes(proxyConfig),
    ]),
  }
}

/** Removes duplicate route configurations, which occur if an upstream has both a listener and a virtual IP. */
const distinct = (routes: readonly RouteConfiguration[]): readonly RouteConfiguration[] => [
  ...new Map(routes.map((each) => [each.name, each])).values(),
]
