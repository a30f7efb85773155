/**
 * The union of all proxy config types, and the JSON form that is used to compare them.
 */

import type { TunnelConfig } from '../tunnels.ts'
import type { IngressConfig, TerminatingGatewayConfig } from './edge-gateway-types.ts'
import { localityTiersToFailoverTargets } from './locality.ts'
import { peerOfUpstream, peerTargetsOf } from './peer-targets.ts'
import { BuiltInSidecarConfig, MeshGatewayProxyConfig, TunnelConfigSchema } from './schema.ts'
import type { ResolvedCluster, SidecarConfig } from './types.ts'

interface MeshGatewayOrAgentConfig extends MeshGatewayProxyConfig {
  /** Set only for the gateway's tunnel agent, which receives nothing else. It contains a private key. */
  readonly Tunnel?: TunnelConfig
}

/** The complete configuration of one proxy, discriminated by `Kind`. Consul calls this a config snapshot. */
export type ProxyConfig = SidecarConfig | MeshGatewayOrAgentConfig | IngressConfig | TerminatingGatewayConfig

/** Flattens the services and the locality tiers, and takes out what is in peers. Built-in sidecars know none of these. */
export function toBuiltInSidecarConfig({ Services, ...config }: SidecarConfig): BuiltInSidecarConfig {
  const [served, ...Additional] = Services
  const ofPeers = config.Upstreams.flatMap(({ Name, Chain }) =>
    peerTargetsOf(Chain).map(({ Peer }) => `upstream "${Name}": a service of peer "${Peer}"`),
  )
  return {
    ...{ ...config, ...served, Additional },
    Unsupported: [...config.Unsupported, ...new Set(ofPeers)],
    Upstreams: config.Upstreams.filter((upstream) => peerOfUpstream(upstream) === ''),
    Clusters: config.Clusters.map(withoutPeerEndpoints).map(localityTiersToFailoverTargets),
  }
}

const withoutPeerEndpoints = (cluster: ResolvedCluster): ResolvedCluster =>
  cluster.Targets.some(({ Peer }) => Peer)
    ? { ...cluster, Targets: cluster.Targets.map((each) => (each.Peer ? { ...each, Endpoints: [] } : each)) }
    : cluster

/** Converts a proxy config of any kind to JSON. The built-in proxies consume the sidecar and mesh gateway forms. */
export function proxyConfigToJson(config: ProxyConfig): unknown {
  if (config.Kind === 'connect-proxy') return BuiltInSidecarConfig.toJson(toBuiltInSidecarConfig(config))
  if (config.Kind === 'mesh-gateway')
    return config.Tunnel ? TunnelConfigSchema.toJson(config.Tunnel) : MeshGatewayProxyConfig.toJson(config)
  return JSON.parse(JSON.stringify(config, (_, value: unknown) => (typeof value === 'bigint' ? Number(value) : value)))
}
