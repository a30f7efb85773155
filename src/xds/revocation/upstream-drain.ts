/**
 * Makes Envoy drain the connections that an application has open to a revoked datacenter.
 *
 * Such a datacenter has no endpoints, so new connections and requests fail or fail over at once. But Envoy never closes
 * a TCP connection or a running request because its endpoint was removed. This module therefore changes the affected
 * filter chains' metadata, so that Envoy drains and then closes those connections. A built-in mesh gateway on the path
 * closes them immediately.
 */
import type { ProxyIssuerPolicy } from '#mesh'
import { findResourceReferences } from '../delta/references.ts'
import type { FilterChain, ProxyResources } from '../resources/kinds.ts'
import { mapFilterChains } from '../resources/listener-settings.ts'
import type { RenderContext } from '../resources/render-context.ts'
import type { ClusterDestinations } from '../resources/sidecar-parts.ts'

/** Returns what withUpstreamDrain() needs of a proxy's clusters: nothing, unless one routes to a revoked datacenter. */
export function destinationsToDrain(
  policy: ProxyIssuerPolicy | null,
  clusters: readonly ClusterDestinations[],
): readonly ClusterDestinations[] {
  const revoked = policy?.RevokedDatacenters ?? []
  const isAffected = ({ Targets }: ClusterDestinations) =>
    Targets.some(({ Datacenter }) => revoked.includes(Datacenter.toLowerCase()))
  if (revoked.length === 0 || !clusters.some(isAffected)) return []
  return clusters.map(({ Name, Targets }) => ({
    Name,
    Targets: Targets.map(({ Datacenter, Gateway }) => ({ Datacenter, Gateway })),
  }))
}

/** The pipeline stage. */
export function withUpstreamDrain(
  config: { readonly IssuerPolicy: ProxyIssuerPolicy | null; readonly Clusters: readonly ClusterDestinations[] },
  resources: ProxyResources,
  { envoy }: RenderContext,
): ProxyResources {
  if (!config.IssuerPolicy?.RevokedDatacenters.length) return resources
  const { RevokedDatacenters } = config.IssuerPolicy
  /** The revoked datacenters that each cluster routes to. */
  const byCluster = new Map(
    config.Clusters.flatMap(({ Name, Targets }) => {
      const revoked = RevokedDatacenters.filter((name) =>
        Targets.some(({ Datacenter }) => Datacenter.toLowerCase() === name),
      )
      return revoked.length === 0 ? [] : [[Name, revoked] as const]
    }),
  )
  if (byCluster.size === 0) return resources
  const routes = new Map(resources.routes.map((each) => [each.name, each]))
  const clustersBehind = (resource: object | undefined): readonly string[] => {
    const { clusters, children } = findResourceReferences('routes', '', resource ?? {})
    return [...clusters, ...children.flatMap((name) => clustersBehind(routes.get(name)))]
  }
  const inUse = new Set(
    config.Clusters.filter(({ Targets }) =>
      Targets.some(({ Datacenter }) => !RevokedDatacenters.includes(Datacenter.toLowerCase())),
    ).map(({ Name }) => Name),
  )
  const bypassesGateway = new Set(
    config.Clusters.filter(({ Targets }) =>
      Targets.some(
        ({ Datacenter, Gateway }) => Gateway !== 'local' && RevokedDatacenters.includes(Datacenter.toLowerCase()),
      ),
    ).map(({ Name }) => Name),
  )
  const marked = (chain: FilterChain): FilterChain => {
    const clusters = clustersBehind(chain)
    const revoked_datacenters = [...new Set(clusters.flatMap((name) => byCluster.get(name) ?? []))].sort()
    if (revoked_datacenters.length === 0) return chain
    // Draining also closes the connections to other targets, whereas a local mesh gateway closes only the revoked ones.
    const isLeftToGateway =
      clusters.some((name) => inUse.has(name)) && !clusters.some((name) => bypassesGateway.has(name))
    // An older Envoy may already have the metadata.
    if (envoy.lanes && isLeftToGateway) return chain
    const filter_metadata = { ...chain.metadata?.filter_metadata, hanse: { revoked_datacenters } }
    return { ...chain, metadata: { ...chain.metadata, filter_metadata } }
  }
  return { ...resources, listeners: resources.listeners.map((listener) => mapFilterChains(listener, marked)) }
}
