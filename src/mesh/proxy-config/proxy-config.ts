/**
 * The union of all proxy config types, and the JSON form that is used to compare them.
 */

import type { TunnelConfig } from '../tunnels.ts'
import type { IngressConfig, TerminatingGatewayConfig } from './edge-gateway-types.ts'
import { localityTiersToFailoverTargets } from './locality.ts'
import { BuiltInSidecarConfig, MeshGatewayProxyConfig, TunnelConfigSchema } from './schema.ts'
import type { SidecarConfig } from './types.ts'

interface MeshGatewayOrAgentConfig extends MeshGatewayProxyConfig {
  /** Set only for the gateway's tunnel agent, which receives nothing else. It contains a private key. */
  readonly Tunnel?: TunnelConfig
}

/** The complete configuration of one proxy, discriminated by `Kind`. Consul calls this a config snapshot. */
export type ProxyConfig = SidecarConfig | MeshGatewayOrAgentConfig | IngressConfig | TerminatingGatewayConfig

/** Flattens the services and the locality tiers, which built-in sidecars do not know. */
export function toBuiltInSidecarConfig({ Services, ...config }: SidecarConfig): BuiltInSidecarConfig {
  const [served, ...Additional] = Services
  return { ...config, ...served, Additional, Clusters: config.Clusters.map(localityTiersToFailoverTargets) }
}

/** Converts a proxy config of any kind to JSON. The built-in proxies consume the sidecar and mesh gateway forms. */
export function proxyConfigToJson(config: ProxyConfig): unknown {
  if (config.Kind === 'connect-proxy') return BuiltInSidecarConfig.toJson(toBuiltInSidecarConfig(config))
  if (config.Kind === 'mesh-gateway')
    return config.Tunnel ? TunnelConfigSchema.toJson(config.Tunnel) : MeshGatewayProxyConfig.toJson(config)
  return JSON.parse(JSON.stringify(config, (_, value: unknown) => (typeof value === 'bigint' ? Number(value) : value)))
}
