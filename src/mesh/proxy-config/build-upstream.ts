/**
 * Builds one upstream of a proxy config, and its clusters, from the discovery chain and endpoints.
 *
 * Each upstream is built separately, so that a change to one upstream does not affect the others. Clusters are built
 * apart from their upstream, because all proxies with the same chain share them, and because they change whenever an
 * instance changes.
 */
import type { CompiledDiscoveryChain, DiscoveryTarget } from '#codec'
import { deepFreeze } from '../entries/deep-freeze.ts'
import { sidecarServesNamedPort } from '../named-ports.ts'
import { msgpackToJsonObject, withNormalizedKeys } from '../opaque-config.ts'
import {
  buildResolverClusters,
  clusterNamesByResolverNode,
  defaultRouteSplits,
  type TargetEndpointSources,
} from './clusters.ts'
import {
  allInstancesTarget,
  dialableServiceAddresses,
  type EndpointSources,
  type InstanceAddresses,
} from './endpoints.ts'
import { type PodPort, podPortsOf, selectInstancesByPodHostName } from './pods.ts'
import type { ResolvedCluster, ResolvedUpstream, UpstreamLimits } from './types.ts'
import { findUnreadySplits, withoutUnreadySplits } from './unready-splits.ts'
import { portNameForTarget } from './upstream-chain.ts'
import type { UpstreamQuery } from './upstreams.ts'

/** An upstream and the clusters of its chain. */
export interface UpstreamWithClusters extends DiscoveryChainClusters {
  readonly upstream: ResolvedUpstream
}

/** The clusters of a chain and the addresses of its service. */
export interface DiscoveryChainClusters {
  readonly clusters: readonly ResolvedCluster[]
  /** The splits that give their share to the others; see unready-splits.ts. */
  readonly unreadySplits?: readonly string[]
  /** Returns the addresses at which an application may dial the service. Computed lazily. */
  readonly addresses: () => InstanceAddresses
  /** Returns the ports at which an application may dial the service's pods. Computed lazily. */
  readonly podPorts: () => readonly PodPort[]
}

/**
 * Builds one frozen upstream.
 *
 * @param chain - the chain compiled for `question.chain`
 */
export function buildUpstream(
  question: UpstreamQuery,
  chain: CompiledDiscoveryChain,
  sources: EndpointSources,
): UpstreamWithClusters {
  const built = buildChainClusters(toDiscoveryChainQuery(question), chain, sources)
  return deepFreeze({ upstream: buildUpstreamWithoutClusters(question, chain, built.unreadySplits), ...built })
}

/** Builds the frozen upstream without its clusters. */
export function buildUpstreamWithoutClusters(
  { id, name, datacenter, listener, config }: UpstreamQuery,
  chain: CompiledDiscoveryChain,
  unreadySplits: readonly string[] = [],
): ResolvedUpstream {
  const clusters = clusterNamesByResolverNode(chain)
  const Config = msgpackToJsonObject(config)
  return deepFreeze({
    ID: id,
    Name: name,
    Datacenter: datacenter,
    Listener: listener,
    Protocol: chain.Protocol,
    Chain: withoutUnreadySplits(chain, unreadySplits),
    ClusterOfNode: Object.fromEntries(clusters),
    Splits: defaultRouteSplits(chain, clusters),
    Limits: parseUpstreamLimits(Config),
    Config,
  })
}

/** The fields of an upstream query that determine its chain and clusters. */
export type DiscoveryChainQuery = Pick<
  UpstreamQuery,
  | 'name'
  | 'peer'
  | 'port'
  | 'host'
  | 'servicePort'
  | 'clusterSet'
  | 'routeProtocol'
  | 'excludedFailover'
  | 'datacenter'
  | 'chain'
  | 'isOptional'
>

/** Strips the fields that do not affect the chain, so that the serialized result can be used as a cache key. */
export const toDiscoveryChainQuery = ({
  name,
  peer,
  port,
  host,
  servicePort,
  clusterSet,
  routeProtocol,
  excludedFailover,
  datacenter,
  chain,
  isOptional,
}: UpstreamQuery): DiscoveryChainQuery => ({
  ...{ name, port, host, servicePort, clusterSet, routeProtocol, excludedFailover, datacenter, chain },
  ...(peer && { peer }),
  ...(isOptional === undefined ? {} : { isOptional }),
})

/** Builds the frozen clusters of an upstream's chain. */
export function buildChainClusters(
  query: DiscoveryChainQuery,
  chain: CompiledDiscoveryChain,
  sources: TargetEndpointSources & { readonly isHidden?: (targetId: string) => boolean },
): DiscoveryChainClusters {
  const { name, host = '', datacenter } = query
  const instances: EndpointSources['instances'] = (target) => {
    const cluster = target.Datacenter === sources.datacenter ? sources.cluster : ''
    const all =
      host === '' ? sources.instances(target) : selectInstancesByPodHostName(sources.instances(target), host, cluster)
    const port = portNameForTarget(query, target)
    return port === '' ? all : all.filter(({ Service }) => sidecarServesNamedPort(Service, port))
  }
  // A peer exports only a service's main port.
  const imported = (target: DiscoveryTarget) =>
    portNameForTarget(query, target) === '' ? sources.imported?.(target) : undefined
  const clusters = buildResolverClusters(chain, query.chain.trustDomain, { ...sources, instances, imported })
  const unreadySplits = findUnreadySplits(chain, clusters, sources.isHidden ?? (() => false))
  let known: InstanceAddresses | undefined
  const addresses = () => {
    known ??= targetsWholeService(query) ? dialableServiceAddresses(name, datacenter, sources) : { shared: [], own: [] }
    return known
  }
  let knownPods: readonly PodPort[] | undefined
  const podPorts = () => {
    const isListed = targetsWholeService(query) && datacenter === sources.datacenter
    knownPods ??= isListed ? podPortsOf(sources.instances(allInstancesTarget(name, datacenter))) : []
    return knownPods
  }
  return deepFreeze({ clusters: [...clusters.values()], unreadySplits, addresses, podPorts })
}

/**
 * Whether an upstream represents the whole service, rather than one pod, a secondary port or a ServiceImport. Only such
 * an upstream captures traffic to the instances' addresses.
 */
export const targetsWholeService = ({ port, host, servicePort, clusterSet }: DiscoveryChainQuery): boolean =>
  !host && !clusterSet && (port === '' || servicePort?.isMain === true)

/**
 * Reads an upstream's circuit breaker limits. Config entries use keys like `MaxConnections`, registrations
 * `max_connections`.
 */
export function parseUpstreamLimits(config: Readonly<Record<string, unknown>>): UpstreamLimits {
  const limits = withNormalizedKeys(config['limits'])
  const limit = (key: string) => Math.max(0, Number(limits[key]) || 0)
  return {
    MaxConnections: limit('maxconnections'),
    MaxPendingRequests: limit('maxpendingrequests'),
    MaxConcurrentRequests: limit('maxconcurrentrequests'),
  }
}
