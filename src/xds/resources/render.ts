/**
 * Renders a proxy config as xDS resources. Pure: equal configs produce equal resources.
 */

import type { ProxyConfig, SidecarConfig } from '#mesh'
import { jwksClusters } from './authorization/json-web-tokens.ts'
import { withDualStack } from './dual-stack.ts'
import { ingressResources } from './gateways/ingress.ts'
import { meshGatewayResources } from './gateways/mesh-gateway.ts'
import { terminatingGatewayResources } from './gateways/terminating-gateway.ts'
import { exposedPathClusters, exposedPathListeners } from './inbound/exposed-paths.ts'
import { inboundPortClusters, publicListener } from './inbound/inbound.ts'
import type { InboundPortGroup } from './inbound/inbound-groups.ts'
import { distinctByName, NO_RESOURCES, type ProxyResources } from './kinds.ts'
import { upstreamClusters, upstreamEndpoints } from './outbound/clusters.ts'
import { externalDestinationEndpoints, externalDestinationRoutes } from './outbound/destinations.ts'
import { allUpstreams, upstreamListener, upstreamRoutes } from './outbound/outbound.ts'
import { transparentProxyClusters, transparentProxyListeners } from './outbound/transparent.ts'
import type { RenderContext } from './render-context.ts'
import { meshTlsSecrets } from './tls/tls.ts'

/** Returns the resources of a gateway, or of one port group of a sidecar. */
export function renderBaseResources(proxyConfig: ProxyConfig, context: RenderContext): ProxyResources {
  if (proxyConfig.Kind === 'connect-proxy') return sidecarResources(proxyConfig, context.group!, context)
  if (proxyConfig.Kind === 'mesh-gateway') return meshGatewayResources(proxyConfig, context.envoy)
  return proxyConfig.Kind === 'terminating-gateway'
    ? terminatingGatewayResources(proxyConfig, context)
    : ingressResources(proxyConfig, context)
}

function sidecarResources(
  proxyConfig: SidecarConfig,
  { ports, isPrimary }: InboundPortGroup,
  context: RenderContext,
): ProxyResources {
  const shared = isPrimary ? sidecarWideResources(proxyConfig, context) : NO_RESOURCES
  return {
    ...shared,
    clusters: [...inboundPortClusters(ports), ...shared.clusters],
    listeners: [withDualStack(proxyConfig, publicListener(proxyConfig, ports)), ...shared.listeners],
  }
}

function sidecarWideResources(proxyConfig: SidecarConfig, context: RenderContext): ProxyResources {
  const providers = proxyConfig.Services.flatMap(({ Public }) => Public.JwtProviders)
  // Explicit upstreams come first, because they carry the user's upstream settings.
  const Upstreams = allUpstreams(proxyConfig)
  const called = { ...proxyConfig, Upstreams }
  return {
    secrets: meshTlsSecrets(
      Object.fromEntries(proxyConfig.Services.map(({ Service, Leaf }) => [Service, Leaf])),
      proxyConfig.Roots,
    ),
    clusters: [
      ...exposedPathClusters(proxyConfig),
      ...jwksClusters({ JwtProviders: [...new Map(providers.map((each) => [each.Name, each])).values()] }),
      ...upstreamClusters(called, context),
      ...transparentProxyClusters(proxyConfig),
    ],
    endpoints: [...upstreamEndpoints(proxyConfig, context), ...externalDestinationEndpoints(proxyConfig)],
    listeners: [
      ...exposedPathListeners(proxyConfig),
      ...proxyConfig.Upstreams.map((upstream) => upstreamListener(proxyConfig, upstream)),
      ...(proxyConfig.Collector ? [upstreamListener(proxyConfig, proxyConfig.Collector)] : []),
      ...transparentProxyListeners(proxyConfig, context.envoy).map((listener) => withDualStack(proxyConfig, listener)),
    ],
    // An upstream with both a listener and a virtual IP occurs twice.
    routes: distinctByName([
      ...Upstreams.flatMap((upstream) => upstreamRoutes(proxyConfig, upstream)),
      ...externalDestinationRoutes(proxyConfig),
    ]),
  }
}
