/**
 * Lists the Envoy and built-in proxies that are connected to this server, for the status and troubleshooting endpoints.
 */
import { formatHostPort } from '#base'
import type { ProxyUpstream } from '#codec'
import type { FollowingProxy } from '#endpoints'
import type { ProxyRuleset, RulesetCluster, RulesetUpstream } from '#mesh'
import type { RulesetFollower, Rulesets } from '#rulesets'
import type { ConnectedProxies } from '#xds'

/** The components that track connected proxies. */
export interface ProxySources {
  /** This server's node name, used for proxies that do not specify a node. */
  readonly nodeName: string
  readonly rulesets: Pick<Rulesets, 'followers'>
  readonly envoys: Pick<ConnectedProxies, 'list'>
}

/**
 * Lists connected proxies. The endpoints are created before the components that track proxies, so the list is empty
 * until `connect()` is called.
 */
export class FollowingProxies {
  #sources: ProxySources | undefined

  connect(sources: ProxySources): void {
    this.#sources = sources
  }

  list(): readonly FollowingProxy[] {
    if (!this.#sources) return []
    const { nodeName, rulesets, envoys } = this.#sources
    const followers = new Map(rulesets.followers().map((each) => [keyOf(each), each]))
    // Each Envoy also appears as a proxy config subscriber. List it only once.
    const connected = envoys.list().map((envoy) => {
      const proxy = { ...envoy, node: envoy.node || nodeName, refusals: envoy.refusals.map(refusalOf) }
      const follower = followers.get(keyOf(proxy))
      followers.delete(keyOf(proxy))
      return { ...proxy, dataPlane: 'envoy' as const, told: () => follower && toldOf(follower.ruleset) }
    })
    return [...connected, ...[...followers.values()].filter(({ isEnvoy }) => !isEnvoy).map(builtIn)]
  }
}

const keyOf = ({ id, node }: { readonly id: string; readonly node: string }) => JSON.stringify([node, id])

function builtIn({ id, node, sinceMs, ruleset }: RulesetFollower): FollowingProxy {
  return { id, node, dataPlane: 'built-in', version: '', sinceMs, refusals: [], told: () => toldOf(ruleset) }
}

type Refusal = ReturnType<ConnectedProxies['list']>[number]['refusals'][number]

function refusalOf({ kind, names, reason }: Refusal): FollowingProxy['refusals'][number] {
  return { Kind: kind, Names: names, Reason: reason }
}

function toldOf(ruleset: ProxyRuleset): NonNullable<ReturnType<FollowingProxy['told']>> {
  if (ruleset.Kind !== 'connect-proxy') return { certificateEnds: '', upstreams: [] }
  const clusters = new Map(ruleset.Clusters.map((cluster) => [cluster.Name, cluster]))
  return {
    certificateEnds: ruleset.Leaf.ValidBefore,
    upstreams: ruleset.Upstreams.map((upstream) => upstreamOf(upstream, clusters)),
  }
}

function upstreamOf(
  { ID, Listener: { SocketPath, Address, Port }, ClusterOfNode }: RulesetUpstream,
  clusters: ReadonlyMap<string, RulesetCluster>,
): ProxyUpstream {
  const names = [...new Set(Object.values(ClusterOfNode))]
  return {
    ID,
    Listener: SocketPath || formatHostPort(Address, Port),
    Clusters: names.map((Name) => {
      const endpoints = (clusters.get(Name)?.Targets ?? []).flatMap(({ Endpoints }) => Endpoints)
      return { Name, Endpoints: endpoints.length, Healthy: endpoints.filter(({ Healthy }) => Healthy).length }
    }),
  }
}
