/**
 * What outbound-only members mean for a promotion: none can be the primary, and they need a primary that accepts tunnels.
 */
import { activeFederationMembers } from '#ca'
import { isHealthyGateway, TunnelTopology } from '#mesh'
import { supports } from '../../wan/peer-features.ts'
import type { TrustCore } from '../trust-core.ts'

const memberNames = (core: TrustCore) => activeFederationMembers(core.record()).map(({ Datacenter }) => Datacenter)

const topologyOf = (core: TrustCore) =>
  new TunnelTopology({
    primary: core.primary,
    datacenters: () => memberNames(core),
    gateways: (name) => core.dependencies.state.read((tx) => tx.federationStates.get(name)?.MeshGateways).value ?? [],
  })

/** Its servers count too, because a member may have no gateway at the moment, but cannot veto a working hub. */
export function isOutboundOnlyMember(core: TrustCore, datacenter: string): boolean {
  const servers = datacenter === core.primary ? [] : core.dependencies.router.servers(datacenter)
  const alive = servers.filter(({ status }) => status === 'alive')
  const hasSetting = (alive.length > 0 ? alive : servers).some((server) => supports(server, 'outboundOnly'))
  const topology = topologyOf(core)
  return topology.isOutboundOnly(datacenter) || (hasSetting && !topology.accepting(datacenter).some(isHealthyGateway))
}

/** Returns which members need tunnels that the candidate does not accept, and what to do; undefined if none does. */
export function describeMissingHub(core: TrustCore, candidate: string): string | undefined {
  const members = memberNames(core).filter((name) => isOutboundOnlyMember(core, name))
  if (members.length === 0 || topologyOf(core).accepting(candidate).some(isHealthyGateway)) return undefined
  return `outbound-only members such as "${members[0]}" need a primary with a healthy mesh gateway that accepts tunnels. In "${candidate}", use -accept-tunnels (Helm: meshGateway.acceptTunnels)`
}
