/**
 * Builds the routes in a tunnel agent's config. Pure.
 */
import { formatHostPort } from '#base'
import type { CheckServiceNode, ServiceAddress } from '#codec'
import { advertisedAddress, carriesServers, MAX_GATEWAY_ADDRESSES } from '../datacenter-route.ts'
import { isHealthyGateway, type TunnelTopology } from '../tunnel-topology.ts'
import { type TunnelConfig, type TunnelDatacenter, type TunnelGateway, tunnelRoleOf } from '../tunnels.ts'
import { instancesToEndpoints } from './endpoints.ts'

/** The most service names of one datacenter whose certificates are valid for a tunnel. */
const MAX_GATEWAY_SERVICES = 16

const keyOf = ({ Address, Port }: ServiceAddress) => formatHostPort(Address, Port)

type Registration = { readonly [K in keyof CheckServiceNode]: NonNullable<CheckServiceNode[K]> }

/** Returns the config of the agent beside `own`, without its certificates. */
export function buildTunnelRoutes(
  own: Registration,
  { datacenter, domain }: { readonly datacenter: string; readonly domain: string },
  topology: TunnelTopology,
): Omit<TunnelConfig, 'Leaf' | 'Roots' | 'IssuerPolicy'> {
  const [Role, Gateway] = [tunnelRoleOf(own.Service) ?? 'outbound', tunnelGateway(own)]
  const accepting = Role === 'accept' ? topology.accepting(datacenter) : []
  return {
    Role,
    Datacenter: datacenter.toLowerCase(),
    Domain: domain.replace(/\.+$/, '').toLowerCase(),
    Gateway,
    Siblings: accepting
      .flatMap(({ Node, Service, Checks }) =>
        Node && Service ? tunnelGateway({ Node, Service, Checks: Checks ?? [] }) : [],
      )
      .filter(({ Lan }) => keyOf(Lan) !== keyOf(Gateway.Lan)),
    Datacenters: topology
      .datacenters()
      .flatMap((name) => (name === datacenter ? [] : tunnelDatacenter(name, topology))),
    Hubs: topology.hubs.map((name) => name.toLowerCase()),
  }
}

function tunnelGateway(gateway: Registration): TunnelGateway {
  const { Node, Service } = gateway
  const at = (side: string, nodeAddress: string) => {
    const { Address, Port } = advertisedAddress(Service, side, nodeAddress)
    return { Address, Port: Port || Service.Port }
  }
  return {
    Lan: at('lan', Node.Address),
    Wan: at('wan', Node.TaggedAddresses?.['wan'] || Node.Address),
    Healthy: isHealthyGateway(gateway),
  }
}

function tunnelDatacenter(name: string, topology: TunnelTopology): TunnelDatacenter {
  const services = topology
    .gateways(name)
    .flatMap(({ Service }) => (Service && tunnelRoleOf(Service) ? Service.Service : []))
  // A hub's other gateways would refuse a tunnel.
  const accepting = topology.accepting(name).filter(isHealthyGateway)
  const healthy = topology.dialable(name).filter(isHealthyGateway)
  const forServers = healthy.filter(({ Service }) => carriesServers(Service))
  const dialed = [accepting, forServers].find(({ length }) => length > 0) ?? healthy
  const addresses = instancesToEndpoints(dialed, 'wan', false).map(({ Address, Port }) => ({ Address, Port }))
  return {
    Name: name.toLowerCase(),
    GatewayServices: [...new Set(services)].slice(0, MAX_GATEWAY_SERVICES),
    Addresses: addresses.slice(0, MAX_GATEWAY_ADDRESSES),
  }
}
