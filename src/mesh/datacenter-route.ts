/**
 * The route from one datacenter to another: the mesh gateways that a connection passes, and their addresses. Sidecars,
 * mesh gateways, servers and diagnostics all use it. Pure.
 */

import type { CheckServiceNode, CompiledDiscoveryChain, DiscoveryTarget, NodeService, ServiceAddress } from '#codec'
import { isHealthyGateway, type TunnelTopology } from './tunnel-topology.ts'
import { tunnelRoleOf } from './tunnels.ts'

/** The mesh gateways of one datacenter, and the tagged address at which they are dialed. */
export interface GatewayHop {
  readonly datacenter: string
  readonly side: 'lan' | 'wan'
  /** Set if these gateways pass the connection into a tunnel. */
  readonly isHub?: true
  /** Set if these gateways are not dialed, but reached through the tunnels that they keep to the hub. */
  readonly isTunnel?: true
}

/** The mesh gateways that a connection to another datacenter passes. */
export interface DatacenterRoute {
  readonly mode: 'none' | 'local' | 'remote'
  /** The client dials the first hop. Empty if the client dials the destination itself. */
  readonly hops: readonly GatewayHop[]
}

const DIRECT: DatacenterRoute = { mode: 'none', hops: [] }

/** Returns the route for a mesh gateway mode. */
export function datacenterRoute(from: string, to: string, mode: string): DatacenterRoute {
  const remote: GatewayHop = { datacenter: to, side: 'wan' }
  if (mode === 'local') return { mode, hops: [{ datacenter: from, side: 'lan' }, remote] }
  return mode === 'remote' ? { mode, hops: [remote] } : DIRECT
}

/**
 * Like datacenterRoute(), but with the hub and the tunnel. If no hop is a hub, a tunnel cannot work. An outbound-only
 * caller also uses its hub when a direct dial fails, which only its tunnel agents know.
 */
export function routeWithTunnels(from: string, to: string, mode: string, topology: TunnelTopology): DatacenterRoute {
  const route = datacenterRoute(from, to, mode === 'remote' && topology.isOutboundOnly(from) ? 'local' : mode)
  if (route.mode === 'none' || !topology.isOutboundOnly(to)) return route
  const last = hopsIntoTunnel(from, to, topology)
  if (last[0].datacenter === from) return { mode: 'local', hops: last }
  return { ...route, hops: [...route.hops.slice(0, -1), ...last] }
}

function hopsIntoTunnel(from: string, to: string, topology: TunnelTopology): readonly [GatewayHop, ...GatewayHop[]] {
  const hub = topology.hubFor(from)
  const tunnel: GatewayHop = { datacenter: to, side: 'wan', isTunnel: true }
  return hub === undefined ? [tunnel] : [{ datacenter: hub, side: hub === from ? 'lan' : 'wan', isHub: true }, tunnel]
}

/** Returns where a mesh gateway sends the connections for another datacenter: to its tunnel agent, or to a hop. */
export function nextHopOfGateway(
  gateway: NodeService,
  from: string,
  to: string,
  topology: TunnelTopology,
): GatewayHop | 'agent' {
  const role = tunnelRoleOf(gateway)
  if (role === 'outbound') return 'agent'
  if (!topology.isOutboundOnly(to)) return { datacenter: to, side: 'wan' }
  return role === 'accept' ? 'agent' : hopsIntoTunnel(from, to, topology)[0]
}

/** A hub's gateways are repeated for each outbound-only member, and a hostile hub could publish thousands. */
const MAX_HUB_ENDPOINTS = 64

/** Returns the gateways to dial for a hop. In a hub, those without an agent would only pass the connection on. */
export function gatewaysToDial(
  { datacenter, side, isHub }: GatewayHop,
  topology: TunnelTopology,
): readonly CheckServiceNode[] {
  if (!isHub) return side === 'lan' ? topology.gateways(datacenter) : topology.dialable(datacenter)
  const all = topology.accepting(datacenter)
  return all.length > MAX_HUB_ENDPOINTS ? all.filter(isHealthyGateway).slice(0, MAX_HUB_ENDPOINTS) : all
}

/** Returns the route to a discovery chain target from a proxy in the datacenter `from`. */
export const routeToTarget = ({ Datacenter, Peer, MeshGateway }: DiscoveryTarget, from: string): DatacenterRoute =>
  Datacenter === from || Peer !== '' ? DIRECT : datacenterRoute(from, Datacenter, MeshGateway.Mode)

/**
 * Gives the mode `local` to a chain's targets in other datacenters that have none, as a federation through mesh gateways
 * needs. Unlike an override, it renames no cluster, so a change between this default and an explicit `local` is no change
 * for Envoy. Mesh gateways cannot route the SNI of an external service.
 */
export function withLocalGatewayDefault(chain: CompiledDiscoveryChain, from: string): CompiledDiscoveryChain {
  const changed = Object.entries(chain.Targets ?? {}).flatMap(([id, target]) =>
    target?.MeshGateway.Mode === '' && target.Peer === '' && target.Datacenter !== from && !target.External
      ? [[id, { ...target, MeshGateway: { ...target.MeshGateway, Mode: 'local' } }] as const]
      : [],
  )
  return changed.length === 0 ? chain : { ...chain, Targets: { ...chain.Targets, ...Object.fromEntries(changed) } }
}

/**
 * How a server starts a connection to another datacenter's server. `alpn` is TLS from the first byte, the only form that
 * passes mesh gateways. The other two are Consul's forms without gateways, which select the protocol with a byte.
 */
export type ServerConnectionForm = 'alpn' | 'tls' | 'plaintext'

/** Returns the form of a direct connection. A peer's gossip tags can add TLS, but never remove it. */
export function serverConnectionForm(facts: {
  readonly isAlpnRequired: boolean
  /** Whether both servers run Hanse, and verify each other's certificates and names. */
  readonly bothAuthenticate: boolean
  readonly verifyOutgoing: boolean
}): ServerConnectionForm {
  if (facts.isAlpnRequired || facts.bothAuthenticate) return 'alpn'
  return facts.verifyOutgoing ? 'tls' : 'plaintext'
}

/** Whether a mesh gateway also carries server-to-server traffic (WAN federation). */
export const carriesServers = (gateway: NodeService | null): boolean => gateway?.Meta?.['consul-wan-federation'] === '1'

/** Returns a service's tagged address, or else its own address, or else its node's. */
export function advertisedAddress(service: NodeService, tag: string | undefined, nodeAddress: string): ServiceAddress {
  const tagged = tag === undefined ? undefined : service.TaggedAddresses?.[tag]
  return tagged?.Address ? tagged : { Address: service.Address || nodeAddress, Port: service.Port }
}

/** The most addresses that a mesh gateway has on one side. An invitation holds as many. */
export const MAX_GATEWAY_ADDRESSES = 16

/** Returns the tag of a gateway's address: `wan`, `wan_2` and so on. Consul reads only the first. */
export const gatewayAddressTag = (side: GatewayHop['side'], index: number): string =>
  index === 0 ? side : `${side}_${index + 1}`

/** Returns a mesh gateway's addresses after the first. */
export const furtherGatewayAddresses = (gateway: NodeService, side: GatewayHop['side']): ServiceAddress[] =>
  Array.from(
    { length: MAX_GATEWAY_ADDRESSES - 1 },
    (_, at) => gateway.TaggedAddresses?.[gatewayAddressTag(side, at + 1)],
  ).flatMap((each) => (each?.Address ? each : []))
