/**
 * The problems of outbound-only datacenters and their hubs. Pure.
 */
import { stalledHandshakeHint } from '#net'
import type { DatacenterStatus, FederationProblem, FederationView } from './status.ts'
import type { TunnelPlan } from './tunnel-plan.ts'

const MAX_NAMES = 3
const AGENT_LOG = "the tunnel agent's log"

/** The two ends of a tunnel. */
export interface TunnelEnds {
  readonly member: string
  readonly hub: string
  /** Whether this datacenter is the hub. */
  readonly isAtHub: boolean
}

function listed(names: readonly string[]): string {
  const shown = names.slice(0, MAX_NAMES).map((name) => `"${name}"`)
  return `${shown.join(', ')}${names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : ''}`
}

const egressHint = (member: string, to: string) =>
  `check that the mesh gateways of "${to}" are running, and that "${member}" may connect to their WAN address, directly or through its HTTPS_PROXY`

/** Explains that no local gateway has a tunnel. */
export const diagnoseTunnelDown = ({ member, hub, isAtHub }: TunnelEnds, error: string): FederationProblem => ({
  Code: 'TUNNEL_DOWN',
  Datacenter: member,
  Peer: hub,
  Message: `Outbound-only datacenter "${member}" has no tunnel to hub "${hub}"${error && `: ${error}`}`,
  Hint: isAtHub
    ? `only "${member}" can open it. Check that it is running and online. To see its dial error, run in "${member}": hanse federation status`
    : `${[stalledHandshakeHint(error) ?? [], egressHint(member, hub)].flat().join('. Otherwise, ')}. A proxy or firewall must not intercept TLS. If the hub closes the connection, see ${AGENT_LOG} there`,
})

/** Explains that some local gateways lack a tunnel. */
export function diagnoseMissingTunnel(
  { member, hub, isAtHub }: TunnelEnds,
  gateways: readonly string[],
  error: string,
): FederationProblem {
  const missing = isAtHub
    ? `hub "${hub}" have no tunnel from "${member}"`
    : `"${member}" lack a tunnel to a gateway of hub "${hub}"`
  return {
    Code: 'TUNNEL_MISSING',
    Datacenter: member,
    Peer: hub,
    Message: `Some mesh gateways of ${missing}, so connections to "${member}" may fail: ${listed(gateways)}${error && `: ${error}`}`,
    Hint: `check that the mesh gateways of "${hub}" can connect to each other at their LAN addresses, and that every gateway of "${member}" can connect to "${hub}". Then see ${AGENT_LOG} on both sides`,
  }
}

/** Explains that a tunnel is open, but that new connections fail. */
export const diagnoseFailingTunnel = ({ member, hub }: TunnelEnds, error: string): FederationProblem => ({
  Code: 'TUNNEL_FAILING',
  Datacenter: member,
  Peer: hub,
  Message: `A tunnel from "${member}" to hub "${hub}" is open, but new connections fail: ${error}`,
  Hint: `check the mesh gateways, firewall, NAT and HTTPS_PROXY of "${member}", and their connection limits. A new proxy password needs a restart of its gateways and servers. If "${hub}" has reached a limit, add gateways there`,
})

/** Explains that an agent works with what it last knew. */
export const diagnoseDegradedAgent = (gateway: string, error: string): FederationProblem => ({
  Code: 'TUNNEL_AGENT_DEGRADED',
  Address: gateway,
  Message: `The tunnel agent of mesh gateway "${gateway}" ${error}`,
  Hint: 'it keeps working with what it last knew, but misses changes. Check its servers, its token and its DNS resolver',
})

/** Explains that healthy local gateways send no report. */
export const diagnoseSilentAgents = (gateways: readonly string[]): FederationProblem => ({
  Code: 'TUNNEL_AGENT_SILENT',
  Message: `The tunnel agents of these mesh gateways do not report, so the state of their tunnels is unknown: ${listed(gateways)}`,
  Hint: `see ${AGENT_LOG}. The agent must run beside Envoy, reach the servers, and have a token with service:write on the gateway's service`,
})

/** Explains that an outbound-only datacenter has no gateway that could open a tunnel. */
export const diagnoseMissingGateway = (member: string): FederationProblem => ({
  Code: 'TUNNEL_GATEWAY_MISSING',
  Datacenter: member,
  Message: `Outbound-only datacenter "${member}" has no healthy mesh gateway with a tunnel agent`,
  Hint: `the built-in gateway opens no tunnels. Run in "${member}": hanse connect envoy -gateway=mesh -register -outbound-only -address LAN-ADDRESS:8443`,
})

/** Explains that the primary is no hub. */
export const diagnoseClosedPrimary = (primary: string, members: readonly string[]): FederationProblem => ({
  Code: 'TUNNELS_NOT_ACCEPTED',
  Datacenter: primary,
  Message: `No mesh gateway of primary datacenter "${primary}" accepts tunnels, but these datacenters are outbound-only: ${listed(members)}`,
  Hint: `restart the mesh gateways of "${primary}" with: hanse connect envoy -gateway=mesh -register -accept-tunnels`,
})

/** Explains that a datacenter's servers do not route through hubs. */
export const diagnoseUnsupported = (datacenter: string, members: readonly string[]): FederationProblem => ({
  Code: 'TUNNELS_UNSUPPORTED',
  Datacenter: datacenter,
  Message: `Datacenter "${datacenter}" has servers of Consul, which cannot reach outbound-only datacenters: ${listed(members)}`,
  Hint: `replace the servers of "${datacenter}" with Hanse's`,
})

/** Rewords a failed dial from or to an outbound-only datacenter, which has no WAN address to check. */
export function withTunnelPath(
  problem: FederationProblem,
  { Name, Primary, RPC }: DatacenterStatus,
  { Datacenter: own, Datacenters }: FederationView,
  { members, hubs }: TunnelPlan,
): FederationProblem {
  const { Code, Message, Address = '' } = problem
  if (RPC.OK || !['DATACENTER_SILENT', 'GATEWAY_WRONG', 'GATEWAY_UNREACHABLE'].includes(Code)) return problem
  const isToMember = members.includes(Name)
  if (!isToMember && (Primary || !members.includes(own))) return problem
  // Servers dial secondaries only through the local gateways.
  if (Code === 'GATEWAY_UNREACHABLE')
    return { Code, Message, Address, Hint: `check that the mesh gateways of "${own}" are running` }
  if (!isToMember) return { Code, Message, Hint: `${egressHint(own, Name)}. Then check the servers of "${Name}"` }
  const silent = (where: string, Hint: string, Reason = '') => ({
    Code: 'DATACENTER_SILENT',
    Datacenter: Name,
    Peer: hubs.includes(own) ? own : (hubs[0] ?? ''),
    Reason,
    Message: `Outbound-only datacenter "${Name}" does not respond${where}: ${RPC.LastError}`,
    Hint,
  })
  const inMember = `check that the servers and mesh gateways of "${Name}" are running and online`
  const [hub] = hubs
  if (hub === undefined)
    return silent(', because it has no hub', 'start a gateway that accepts tunnels in the primary', 'no-hub')
  if (hubs.includes(own)) return silent(' through its tunnel', inMember)
  if (!Datacenters.find((each) => each.Name === hub)?.RPC.OK)
    return silent(`, and its hub "${hub}" is unreachable too`, `restore the connection to "${hub}"`, 'hub-unreachable')
  return silent(
    `, but its hub "${hub}" does, so the failure is probably in the tunnel or behind it`,
    `${inMember}. To see the tunnel, run in "${hub}": hanse federation status`,
    'behind-hub',
  )
}
