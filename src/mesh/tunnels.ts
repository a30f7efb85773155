/**
 * What servers and tunnel agents agree on: how a mesh gateway declares its role, and an agent's config. Pure.
 */
import { hash } from 'node:crypto'
import { canonicalHost, formatHostPort } from '#base'
import type { NodeService, ServiceAddress } from '#codec'
import type { ProxyIssuerPolicy, ProxyLeafCertificate } from './proxy-config/types.ts'

/** `accept` for the gateways of a hub, and `outbound` for those of an outbound-only datacenter. */
export type TunnelRole = 'accept' | 'outbound'

const ROLE_KEY = 'hanse-tunnel'
const PORT_KEY = 'hanse-tunnel-port'

/** The gossip tag of servers that support tunnels. */
export const TUNNELS_TAG = 'ft_tn'
/** The gossip tag of the servers of an outbound-only datacenter, from which a new gateway learns its role. */
export const OUTBOUND_ONLY_TAG = 'ft_oo'
/** The default port of a tunnel agent, on its gateway's loopback interface. */
export const TUNNEL_AGENT_PORT = 20_750
/** The most hubs to which a datacenter keeps tunnels. */
export const MAX_HUBS = 4

/** Returns the service meta of a mesh gateway that has a tunnel agent. */
export const tunnelMeta = (role: TunnelRole, port = TUNNEL_AGENT_PORT): Record<string, string> => ({
  [ROLE_KEY]: role,
  [PORT_KEY]: String(port),
})

/** Returns undefined for a gateway without a tunnel agent. */
export function tunnelRoleOf(gateway: Pick<NodeService, 'Meta'> | null): TunnelRole | undefined {
  const role = gateway?.Meta?.[ROLE_KEY]
  return role === 'accept' || role === 'outbound' ? role : undefined
}

/** Returns the address at which a gateway reaches its own agent. */
export function tunnelAgentAddress({ Meta }: Pick<NodeService, 'Meta'>): ServiceAddress {
  const port = Number(Meta?.[PORT_KEY])
  return { Address: '127.0.0.1', Port: Number.isInteger(port) && port > 0 && port <= 65_535 ? port : TUNNEL_AGENT_PORT }
}

/** Returns the SNI of a hub's agents. @param gateway - a gateway's ID, or `*` for a pattern */
export const tunnelSni = (domain: string, datacenter: string, gateway: string): string =>
  `${gateway}.tunnel.${datacenter}.${domain.replace(/\.+$/, '')}`.toLowerCase()

/** Identifies a gateway within its datacenter, by its LAN address. */
export const tunnelGatewayId = ({ Address, Port }: ServiceAddress): string =>
  hash('sha256', formatHostPort(canonicalHost(Address), Port)).slice(0, 12)

/** A mesh gateway of the agent's own datacenter. */
export interface TunnelGateway {
  readonly Lan: ServiceAddress
  readonly Wan: ServiceAddress
  /** False while the gateway starts or terminates. */
  readonly Healthy: boolean
}

/** Another member of the federation. */
export interface TunnelDatacenter {
  readonly Name: string
  /** The service names of its gateways that have a tunnel role. Only their certificates are valid for a tunnel. */
  readonly GatewayServices: readonly string[]
  /** The WAN addresses of its healthy gateways, except outbound ones. In a hub, those that accept tunnels. */
  readonly Addresses: readonly ServiceAddress[]
}

/** The config of a tunnel agent. It contains a private key. The domain and all datacenter names are in lower case. */
export interface TunnelConfig {
  readonly Role: TunnelRole
  readonly Datacenter: string
  readonly Domain: string
  readonly Gateway: TunnelGateway
  /** In a hub, the other gateways that accept tunnels, whatever their health. */
  readonly Siblings: readonly TunnelGateway[]
  readonly Datacenters: readonly TunnelDatacenter[]
  /** The hubs, the primary first. A hub is in its own list. */
  readonly Hubs: readonly string[]
  /** The certificate of the gateway's service. Null until the datacenter's CA can sign. */
  readonly Leaf: ProxyLeafCertificate | null
  readonly Roots: readonly string[]
  readonly IssuerPolicy: ProxyIssuerPolicy | null
}
