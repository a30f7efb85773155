/**
 * Which tunnels should exist, according to the catalog, the federation states and the WAN pool.
 */
import { canonicalHost, formatHostPort } from '#base'
import { advertisedAddress, isHealthyGateway, tunnelRoleOf } from '#mesh'
import { readTunnelTopology } from '#proxy-watch'
import type { FederationDependencies, FederationOptions } from '../dependencies.ts'
import { supports } from '../wan/peer-features.ts'
import { serversAmong } from '../wan/servers.ts'

/** What the status compares the agents' reports with. */
export interface TunnelPlan {
  readonly datacenters: ReadonlySet<string>
  /** The outbound-only datacenters. */
  readonly members: readonly string[]
  /** The members that have no healthy outbound gateway. */
  readonly withoutGateway: readonly string[]
  /** First the one that relays this datacenter's connections. */
  readonly hubs: readonly string[]
  /** Whether the primary has gateways, but none that accepts tunnels. */
  readonly isPrimaryClosed: boolean
  /** The datacenters with a live server that does not know tunnels. */
  readonly unsupported: readonly string[]
  /** The local gateways that have a tunnel agent. */
  readonly gateways: readonly { readonly service: string; readonly address: string; readonly isHealthy: boolean }[]
  /** The datacenters with which each of those gateways needs a tunnel. */
  readonly peers: readonly string[]
}

/** Reads the plan from the same topology that configures the gateways. */
export function readTunnelPlan(
  { datacenter: here, primaryDatacenter: primary }: FederationOptions,
  { state, wan }: Pick<FederationDependencies, 'state' | 'wan'>,
): TunnelPlan {
  const servers = serversAmong(wan?.members() ?? []).filter(({ status }) => status === 'alive')
  const declared = new Set(servers.filter((each) => supports(each, 'outboundOnly')).map((each) => each.datacenter))
  const unsupported = new Set(
    servers.filter((each) => !supports(each, 'hanseExtensions')).map((each) => each.datacenter),
  )
  return state.read((tx) => {
    const topology = readTunnelTopology(state, tx, here)
    const datacenters = new Set([here, ...topology.datacenters()].sort())
    // The servers' setting reveals a member that has no gateway yet, or one of the wrong kind.
    const members = [...datacenters].filter(
      (name) => topology.isOutboundOnly(name) || (declared.has(name) && name !== primary),
    )
    const hasGateway = (name: string) => topology.isOutboundOnly(name) && topology.gateways(name).some(isHealthyGateway)
    const first = topology.hubFor(here)
    const hubs = first === undefined ? [] : [...new Set([first, ...topology.hubs])]
    const gateways = topology.gateways(here).flatMap((gateway) => {
      const { Service, Node } = gateway
      if (!Service || !tunnelRoleOf(Service)) return []
      const { Address, Port } = advertisedAddress(Service, 'lan', Node?.Address ?? '')
      const address = formatHostPort(canonicalHost(Address), Port)
      return { service: Service.Service, address, isHealthy: isHealthyGateway(gateway) }
    })
    return {
      datacenters,
      members,
      withoutGateway: members.filter((name) => !hasGateway(name)),
      hubs,
      isPrimaryClosed: topology.gateways(primary).length > 0 && topology.accepting(primary).length === 0,
      unsupported: [...unsupported].sort(),
      gateways,
      peers: members.includes(here) ? hubs : hubs.includes(here) ? members : [],
    }
  }).value
}
