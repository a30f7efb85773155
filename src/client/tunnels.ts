/**
 * Reads the tunnels from a federation status, for the commands that show them. Pure.
 */
import type { DatacenterStatus, DatacenterTunnel, FederationStatus } from './response-schemas.ts'

/** The tunnels between an outbound-only datacenter and one hub. */
export interface ListedTunnel {
  readonly member: string
  readonly hub: string
  /** Undefined unless the status comes from one of the two. */
  readonly observed: DatacenterTunnel | undefined
  /** Set if a tunnel is down, missing or failing. */
  readonly problem: DatacenterStatus['Problems'][number] | undefined
}

/** Lists each pair of member and hub, a member's preferred hub first. */
export function listTunnels({ Datacenter: own, Datacenters }: FederationStatus): readonly ListedTunnel[] {
  return Datacenters.flatMap((member) =>
    (member.Tunnel?.Hubs ?? []).map((hub) => {
      const atMember = member.Local ? Datacenters.find(({ Name }) => Name === hub) : undefined
      const otherEnd = hub === own ? member : atMember
      const problem = otherEnd?.Problems.find(({ Code }) =>
        ['TUNNEL_DOWN', 'TUNNEL_MISSING', 'TUNNEL_FAILING'].includes(Code),
      )
      return { member: member.Name, hub, observed: otherEnd?.Tunnel ?? undefined, problem }
    }),
  )
}

/** Returns a status as the HTTP API serves it: without the fields `Tunnel` and `Peerings` where they are empty. */
export const withoutEmptyTunnels = ({ Peerings, ...status }: FederationStatus): object => ({
  ...status,
  ...(Peerings?.length && { Peerings }),
  Datacenters: status.Datacenters.map(({ Tunnel, ...rest }) => (Tunnel ? { ...rest, Tunnel } : rest)),
})
