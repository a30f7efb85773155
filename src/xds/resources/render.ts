/**
 * Renders a proxy config as xDS resources. Pure: equal configs produce equal resources.
 */
import type { ProxyRuleset, SidecarRuleset } from '#mesh'
import { upstreamClusters, upstreamEndpoints } from './clusters.ts'
import { destinationEndpoints, destinationRoutes } from './destinations.ts'
import { withBothFamilies } from './dual-stack.ts'
import { entranceResources } from './entrance.ts'
import { exitResources } from './exit.ts'
import { applicationClusters, exposedListeners, publicListener } from './inbound.ts'
import type { ProxyResources, RouteConfiguration } from './kinds.ts'
import { meshGatewayResources } from './mesh-gateway.ts'
import { allUpstreams, upstreamListener, upstreamRoutes } from './outbound.ts'
import { secretsOf } from './tls.ts'
import { transparentClusters, transparentListeners } from './transparent.ts'

/** Returns all resources of a proxy. */
export function resourcesOf(ruleset: ProxyRuleset): ProxyResources {
  if (ruleset.Kind === 'connect-proxy') return sidecarResources(ruleset)
  if (ruleset.Kind === 'mesh-gateway') return meshGatewayResources(ruleset)
  return ruleset.Kind === 'terminating-gateway' ? exitResources(ruleset) : entranceResources(ruleset)
}

function sidecarResources(ruleset: SidecarRuleset): ProxyResources {
  // Explicit upstreams come first, because they carry the user's upstream settings.
  const Upstreams = allUpstreams(ruleset)
  const called = { ...ruleset, Upstreams }
  return {
    secrets: secretsOf({ [ruleset.Service]: ruleset.Leaf }, ruleset.Roots),
    clusters: [...applicationClusters(ruleset), ...upstreamClusters(called), ...transparentClusters(ruleset)],
    endpoints: [...upstreamEndpoints(ruleset), ...destinationEndpoints(ruleset)],
    listeners: [
      withBothFamilies(ruleset, publicListener(ruleset)),
      ...exposedListeners(ruleset),
      ...ruleset.Upstreams.map((upstream) => upstreamListener(ruleset, upstream)),
      ...(ruleset.Collector ? [upstreamListener(ruleset, ruleset.Collector)] : []),
      ...transparentListeners(ruleset).map((listener) => withBothFamilies(ruleset, listener)),
    ],
    routes: distinct([
      ...Upstreams.flatMap((upstream) => upstreamRoutes(ruleset, upstream)),
      ...destinationRoutes(ruleset),
    ]),
  }
}

/** An upstream that has both a listener and a virtual IP uses the same route configuration for both. */
const distinct = (routes: readonly RouteConfiguration[]): readonly RouteConfiguration[] => [
  ...new Map(routes.map((each) => [each.name, each])).values(),
]
