/**
 * The clusters of a discovery chain: one per resolver node, including its failover targets.
 *
 * Cluster names are the same as Consul's, so that dashboards and Envoy statistics keep their meaning.
 *
 * Source: docs/protocol/federation.md §8.
 */
import { NS_PER_MS } from '#base'
import type { CompiledDiscoveryChain, DiscoveryGraphNode, DiscoveryTarget } from '#codec'
import { routeToTarget } from '../datacenter-route.ts'
import { directInstanceSni } from '../instance-routing.ts'
import { serviceSpiffeId } from '../names.ts'
import { getClusterSetLbPolicy } from './cluster-set.ts'
import { buildTargetEndpoints, type EndpointSources, withTerminatingFallback } from './endpoints.ts'
import { forwardsMarks } from './forwarded-marks.ts'
import { localityPreferenceOf } from './locality.ts'
import { type CallableImport, resolvePeerTarget } from './peer-targets.ts'
import { type RemoteTargetState, resolveRemoteTarget, withoutVacantTargets } from './remote-targets.ts'
import type { ResolvedCluster, ResolvedTarget, WeightedCluster } from './types.ts'

type Resolver = NonNullable<DiscoveryGraphNode['Resolver']>

/** Endpoint sources, some of which may still be waiting for their first result. */
export interface TargetEndpointSources extends EndpointSources {
  readonly isPending?: (target: DiscoveryTarget) => boolean
  readonly remote?: (targetId: string) => RemoteTargetState | undefined
  readonly imported?: (target: DiscoveryTarget) => CallableImport | undefined
}

/** Builds a discovery chain's clusters, keyed by resolver node. */
export function buildResolverClusters(
  chain: CompiledDiscoveryChain,
  trustDomain: string,
  sources: TargetEndpointSources,
): Map<string, ResolvedCluster> {
  const clusters = new Map<string, ResolvedCluster>()
  for (const [key, node] of Object.entries(chain.Nodes ?? {})) {
    const cluster = node === null ? undefined : clusterOf(chain, node, trustDomain, sources)
    if (cluster !== undefined) clusters.set(key, { ...cluster, Targets: withoutVacantTargets(cluster.Targets) })
  }
  return clusters
}

/** Cluster names by resolver node. */
export function clusterNamesByResolverNode(chain: CompiledDiscoveryChain): Map<string, string> {
  const names = new Map<string, string>()
  for (const [key, node] of Object.entries(chain.Nodes ?? {})) {
    const primary = node?.Resolver && targetsOf(chain, node.Resolver)[0]
    if (primary) names.set(key, clusterName(chain, getClusterSetLbPolicy(node) ? node : primary))
  }
  return names
}

const clusterName = ({ CustomizationHash }: CompiledDiscoveryChain, { Name }: { readonly Name: string }) =>
  CustomizationHash === '' ? Name : `${CustomizationHash}~${Name}`

/** Returns a resolver's primary target, followed by its failover targets. */
const targetsOf = ({ Targets }: CompiledDiscoveryChain, { Target, Failover }: Resolver): DiscoveryTarget[] =>
  [Target, ...(Failover?.Targets ?? [])].flatMap((id) => Targets?.[id] ?? [])

function clusterOf(
  chain: CompiledDiscoveryChain,
  node: DiscoveryGraphNode,
  trustDomain: string,
  sources: TargetEndpointSources,
): ResolvedCluster | undefined {
  const { Resolver } = node
  if (Resolver === null) return undefined
  const targets = targetsOf(chain, Resolver)
  const primary = targets[0]
  if (primary === undefined) return undefined
  const ConnectTimeoutMs = Number(Resolver.ConnectTimeout) / NS_PER_MS
  const ClusterSet = getClusterSetLbPolicy(node)
  if (ClusterSet) {
    const exporters = targets.map((target) => {
      // Disable locality priorities when calls are balanced across the datacenters that export a service. With
      // priorities, each priority level within a datacenter would get that whole datacenter's share of the calls.
      const own = ClusterSet === 'balanced' && targets.length > 1 ? { ...target, PrioritizeByLocality: null } : target
      return resolveTarget(`exporter_${clusterName(chain, target)}`, own, chain, trustDomain, sources)
    })
    const Targets = withTerminatingFallback(exporters).map((each) => ({
      ...each,
      ConnectTimeoutMs,
      Endpoints: each.Endpoints.filter(({ Healthy }) => Healthy),
    }))
    return { Name: clusterName(chain, node), ConnectTimeoutMs, Targets, ClusterSet }
  }
  const Name = clusterName(chain, primary)
  return {
    Name,
    ConnectTimeoutMs,
    Targets: withTerminatingFallback(
      targets.map((target, index) => {
        const name = targets.length === 1 ? Name : `failover-target~${index}~${Name}`
        return { ...resolveTarget(name, target, chain, trustDomain, sources), ConnectTimeoutMs }
      }),
    ),
  }
}

function resolveTarget(
  Name: string,
  target: DiscoveryTarget,
  chain: CompiledDiscoveryChain,
  trustDomain: string,
  sources: TargetEndpointSources,
): Omit<ResolvedTarget, 'ConnectTimeoutMs'> {
  const isPeer = target.Peer !== ''
  const imported = isPeer ? sources.imported?.(target) : undefined
  const remote = isPeer ? undefined : sources.remote?.(target.ID)
  const Gateway = isPeer ? 'remote' : routeToTarget(target, sources.datacenter).mode
  const instances = Gateway === 'none' ? sources.instances(target) : []
  const ForwardsMarks = forwardsMarks(target, chain, { instances, remote, imported })
  if (isPeer)
    return { ...resolvePeerTarget(Name, target, imported, () => sources.gateways(sources.datacenter)), ForwardsMarks }
  const Endpoints = buildTargetEndpoints(target, { ...sources, instances: () => instances })
  const Prefers = localityPreferenceOf(target, sources.datacenter)
  const InstanceSNI = directInstanceSni(target, instances)
  return {
    Name,
    TargetID: target.ID,
    Datacenter: target.Datacenter,
    SNI: target.SNI,
    ...(InstanceSNI && { InstanceSNI }),
    // Expect the service's SPIFFE ID even for an external service, because its terminating gateway presents a
    // certificate for that service.
    SpiffeIDs: [serviceSpiffeId(trustDomain, target.Datacenter, target.Service)],
    Gateway,
    Endpoints,
    Pending: sources.isPending?.(target) ?? false,
    ForwardsMarks,
    ...(Prefers && { Prefers }),
    ...(remote && { Remote: resolveRemoteTarget(target, chain, sources.datacenter, Endpoints, remote) }),
  }
}

/** Returns the weighted clusters for L4 connections: takes the catch-all route, then its splits. */
export function defaultRouteSplits(
  chain: CompiledDiscoveryChain,
  clusters: ReadonlyMap<string, string>,
): WeightedCluster[] {
  let key = chain.StartNode
  const routes = chain.Nodes?.[key]?.Routes ?? []
  if (routes.length > 0) key = routes.at(-1)?.NextNode ?? ''
  const splits = chain.Nodes?.[key]?.Splits ?? []
  const weighted = splits.length === 0 ? [{ Weight: 100, NextNode: key }] : splits.filter((split) => split !== null)
  return weighted.flatMap(({ Weight, NextNode }) => {
    const cluster = clusters.get(NextNode)
    return cluster === undefined || Weight === 0 ? [] : [{ Weight, Cluster: cluster }]
  })
}
