/**
 * Bridges the times in which a datacenter publishes no healthy gateway. Its load balancer usually stays, and a hub
 * must not be forgotten: the news of its next gateway would have no way to arrive. Pure.
 */
import type { TunnelConfig, TunnelDatacenter } from '#mesh'

const isBlank = ({ Addresses, GatewayServices }: TunnelDatacenter) => Addresses.length + GatewayServices.length === 0

export function withLastKnownGateways(config: TunnelConfig, before: TunnelConfig | undefined): TunnelConfig {
  if (!before) return config
  const known = new Map(before.Datacenters.map((each) => [each.Name, each]))
  const isMissing = (each: TunnelDatacenter) =>
    isBlank(each) || (each.Addresses.length === 0 && config.Hubs.includes(each.Name))
  const missing = new Set(config.Datacenters.filter(isMissing).map(({ Name }) => Name))
  return {
    ...config,
    Datacenters: config.Datacenters.map((each) => {
      const last = (missing.has(each.Name) && known.get(each.Name)) || each
      return isBlank(each) ? last : { ...each, Addresses: last.Addresses }
    }),
    // A restarted server may send new roots before it has signed a certificate.
    Leaf: config.Leaf ?? before.Leaf,
    Hubs: [...new Set([...config.Hubs, ...before.Hubs.filter((name) => missing.has(name))])],
  }
}
