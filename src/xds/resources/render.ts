/**
 * Renders a proxy config as xDS resources. Pure: equal configs produce equal resources.
 */

import type { ProxyConfig, ResolvedUpstream, SidecarConfig } from '#mesh'
import { jwksClusters } from './authorization/json-web-tokens.ts'
import { withDualStack } from './dual-stack.ts'
import { ingressResources } from './gateways/ingress.ts'
import { meshGatewayResources } from './gateways/mesh-gateway.ts'
import { terminatingGatewayResources } from './gateways/terminating-gateway.ts'
import { hopOf } from './hop-settings.ts'
import { exposedPathClusters, exposedPathListeners } from './inbound/exposed-paths.ts'
import { inboundPortClusters, publicListener } from './inbound/inbound.ts'
import type { InboundPortGroup } from './inbound/inbound-groups.ts'
import { peerRootsSecret } from './inbound/peer-chains.ts'
import { distinctByName, type FilterChain, NO_RESOURCES, type ProxyResources, type Secret } from './kinds.ts'
import { mapFilterChains } from './listener-settings.ts'
import { externalDestinationRoutes } from './outbound/destinations.ts'
import { allUpstreams, routeConfigName, upstreamListener, upstreamRoutes } from './outbound/outbound.ts'
import { transparentProxyListeners } from './outbound/transparent.ts'
import type { RenderContext } from './render-context.ts'
import { type OutboundConfig, outboundIdentityOf } from './sidecar-parts.ts'
import { memoized } from './stage-memo.ts'
import { meshTlsSecrets } from './tls/tls.ts'

/** Returns the resources of a gateway, or the inbound resources of one port group of a sidecar. */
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
  const shared = isPrimary ? sidecarWideResources(proxyConfig) : NO_RESOURCES
  return {
    ...shared,
    clusters: [...inboundPortClusters(ports), ...shared.clusters],
    listeners: [withDualStack(proxyConfig, publicListener(proxyConfig, ports, context)), ...shared.listeners],
  }
}

/** Returns the secrets with a sidecar's certificates. */
export function sidecarLeafSecrets(proxyConfig: SidecarConfig): readonly Secret[] {
  const { Services } = proxyConfig
  const leafs = Object.fromEntries(Services.map(({ Service, Leaf }) => [Service, Leaf]))
  return meshTlsSecrets({ ...leafs, [outboundIdentityOf(proxyConfig)]: Services[0].Leaf }, [])
}

function sidecarWideResources(proxyConfig: SidecarConfig): ProxyResources {
  const { Services, Roots } = proxyConfig
  const peers = Services.flatMap(({ Peers = [] }) => Peers)
  const providers = [...Services.map(({ Public }) => Public), ...peers].flatMap(({ JwtProviders }) => JwtProviders)
  return {
    ...NO_RESOURCES,
    secrets: [
      ...sidecarLeafSecrets(proxyConfig),
      ...meshTlsSecrets({}, Roots),
      ...distinctByName(peers.map(peerRootsSecret)),
    ],
    clusters: [
      ...exposedPathClusters(proxyConfig),
      ...jwksClusters({ JwtProviders: [...new Map(providers.map((each) => [each.Name, each])).values()] }),
    ],
    listeners: exposedPathListeners(proxyConfig),
  }
}

/** Returns a sidecar's outbound listeners and their routes. */
export function outboundListenerResources(config: OutboundConfig, context: RenderContext): ProxyResources {
  const { Upstreams, Collector } = config
  const listeners = [
    ...[...Upstreams, ...(Collector ? [Collector] : [])].map((upstream) => upstreamListener(config, upstream)),
    ...transparentProxyListeners(config, context.envoy).map((listener) => withDualStack(config, listener)),
  ]
  const intern = (chain: FilterChain) => context.memo?.intern(chain, [chain, hopOf(chain.filters?.at(-1))]) ?? chain
  const routesById = memoized(context, 'routes', (upstream: ResolvedUpstream) => upstreamRoutes(upstream.ID, upstream))
  const routes = allUpstreams(config).flatMap((upstream) => {
    const name = routeConfigName(config, upstream)
    return name === upstream.ID ? routesById(upstream) : upstreamRoutes(name, upstream)
  })
  return {
    ...NO_RESOURCES,
    listeners: listeners.map((listener) => mapFilterChains(listener, intern)),
    // An upstream with both a listener and a virtual IP occurs twice.
    routes: distinctByName([...routes, ...externalDestinationRoutes(config)]),
  }
}
