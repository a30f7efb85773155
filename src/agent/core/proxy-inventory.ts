/**
 * Lists the Envoy and built-in proxies that are connected to this server, for the status and troubleshooting endpoints.
 */
import { formatHostPort } from '#base'
import type { ProxyUpstream } from '#codec'
import type { ConnectedProxy } from '#endpoints'
import { inboundPorts, type ProxyConfig, primaryService, type ResolvedCluster, type ResolvedUpstream } from '#mesh'
import type { ProxyConfigWatcher, ProxySubscriber } from '#proxy-watch'
import type { ConnectedProxies, ProxyLoadMonitor } from '#xds'

/** The components that track connected proxies. */
export interface ProxyInventorySources {
  /** This server's node name, used for proxies that do not specify a node. */
  readonly nodeName: string
  readonly proxyConfigs: Pick<ProxyConfigWatcher, 'subscribers'>
  readonly envoys: Pick<ConnectedProxies, 'list'>
}

/**
 * Lists connected proxies. The endpoints are created before the components that track proxies, so the list is empty
 * until `connect()` is called.
 */
export class ProxyInventory {
  /** Set once the gRPC ports serve proxies. */
  monitor: ProxyLoadMonitor | undefined
  #sources: ProxyInventorySources | undefined

  connect(sources: ProxyInventorySources): void {
    this.#sources = sources
  }

  list(): readonly ConnectedProxy[] {
    if (!this.#sources) return []
    const { nodeName, proxyConfigs, envoys } = this.#sources
    const followers = new Map(proxyConfigs.subscribers().map((each) => [keyOf(each), each]))
    // Each Envoy also appears among the proxy config subscribers, so take care to list each Envoy only once.
    const connected = envoys.list().map((envoy) => {
      const proxy = { ...envoy, node: envoy.node || nodeName, refusals: envoy.refusals.map(nackOf) }
      const follower = followers.get(keyOf(proxy))
      followers.delete(keyOf(proxy))
      const told = () => follower && summarizeConfig(follower.proxyConfig)
      const acknowledgedPorts = (service: string) => servedPortsOf(envoy.acknowledged, service)
      return {
        ...proxy,
        dataPlane: 'envoy' as const,
        told,
        acknowledgedPorts,
        additional: () => additionalOf(follower?.proxyConfig),
      }
    })
    return [...connected, ...[...followers.values()].filter(({ isEnvoy }) => !isEnvoy).map(builtIn)]
  }
}

const keyOf = ({ id, node }: { readonly id: string; readonly node: string }) => JSON.stringify([node, id])

function builtIn({ id, node, sinceMs, proxyConfig }: ProxySubscriber): ConnectedProxy {
  return {
    id,
    node,
    dataPlane: 'built-in',
    version: '',
    sinceMs,
    refusals: [],
    told: () => summarizeConfig(proxyConfig),
  }
}

type EnvoyNack = ReturnType<ConnectedProxies['list']>[number]['refusals'][number]

function nackOf({ kind, names, reason }: EnvoyNack): ConnectedProxy['refusals'][number] {
  return { Kind: kind, Names: names, Reason: reason }
}

/** A service's filter chains are rendered before its certificate is issued, but accept no connection until then. */
function servedPortsOf(proxyConfig: ProxyConfig | undefined, name: string): readonly number[] {
  const services = proxyConfig?.Kind === 'connect-proxy' ? proxyConfig.Services : []
  const service = services.find(({ Service, Leaf }) => Service === name && Leaf.CertPEM !== '')
  return service ? inboundPorts(service).map(({ port }) => port) : []
}

const additionalOf = (proxyConfig: ProxyConfig | undefined) =>
  proxyConfig?.Kind === 'connect-proxy'
    ? proxyConfig.Services.slice(1).map(({ ProxyID, Leaf }) => ({ id: ProxyID, certificateEnds: Leaf.ValidBefore }))
    : []

function summarizeConfig(proxyConfig: ProxyConfig): NonNullable<ReturnType<ConnectedProxy['told']>> {
  if (proxyConfig.Kind !== 'connect-proxy') return { certificateEnds: '', upstreams: [] }
  const clusters = new Map(proxyConfig.Clusters.map((cluster) => [cluster.Name, cluster]))
  return {
    certificateEnds: primaryService(proxyConfig).Leaf.ValidBefore,
    upstreams: proxyConfig.Upstreams.map((upstream) => upstreamOf(upstream, clusters)),
  }
}

function upstreamOf(
  { ID, Listener: { SocketPath, Address, Port }, ClusterOfNode }: ResolvedUpstream,
  clusters: ReadonlyMap<string, ResolvedCluster>,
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
