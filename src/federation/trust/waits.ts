/**
 * Decides from the members' reports which datacenters a change is still waiting for. Pure.
 */
import { activeMembers } from '#ca'
import type { FederationMember, FederationTrust, MemberReport, RotationWait, ServerTrustReport } from '#codec'
import type { ServerMember } from '../wan/servers.ts'

export type ReportingServer = Pick<ServerMember, 'node' | 'status' | 'isHanse' | 'trust'>

/** Returns what a server has not done yet, as a phrase that follows the server's name, or undefined if nothing. */
export type ServerCheck = (server: ServerTrustReport, member: FederationMember) => string | undefined

export interface WaitOptions {
  /** Also waits for a former primary that was lost. For steps that withdraw material which it would need to return. */
  readonly includeLost?: boolean
}

/** The primary's knowledge of the members. */
export interface MembersView {
  readonly trust: FederationTrust | undefined
  reportOf(datacenter: string): MemberReport | undefined
  /** The servers that gossip knows in a datacenter, except those that have left. */
  serversOf(datacenter: string): readonly ReportingServer[]
}

/** Returns why a datacenter cannot take part in federation trust, or undefined if nothing is known against it. */
export function unsupportedReason(servers: readonly ReportingServer[]): string | undefined {
  const without = servers.find(({ trust }) => !trust)
  return without && `server "${without.node}" runs ${without.isHanse ? 'an earlier release of Hanse' : 'Consul'}`
}

/** Returns the members that a change must wait for. A datacenter whose servers have all left gossip delays nothing. */
export function presentMembers(
  trust: FederationTrust | undefined,
  { includeLost = false }: WaitOptions = {},
): readonly FederationMember[] {
  return activeMembers(trust).filter(({ Absent, Lost }) => !Absent && (includeLost || !Lost))
}

/** Returns the members that run Consul or an earlier release, or that may do so because they have never been seen. */
export function unsupportedMembers(view: MembersView): readonly RotationWait[] {
  return presentMembers(view.trust).flatMap(({ Datacenter, JoinedBy }) => {
    const servers = view.serversOf(Datacenter)
    const isUnknown = servers.length === 0 && JoinedBy !== 'invitation' && view.reportOf(Datacenter) === undefined
    const Reason = isUnknown ? 'none of its servers has been seen yet' : unsupportedReason(servers)
    return Reason === undefined ? [] : [{ Datacenter, Reason }]
  })
}

/** Returns why a member's report does not show that all of its servers pass the check, or undefined if it does. */
export function reasonToWait(view: MembersView, member: FederationMember, check: ServerCheck): string | undefined {
  const servers = view.serversOf(member.Datacenter)
  const report = view.reportOf(member.Datacenter)
  const unsupported = unsupportedReason(servers)
  if (unsupported !== undefined) return unsupported
  if (!report?.Servers?.length) return 'it has not reported yet'
  const reported = new Set(report.Servers.map(({ Name }) => Name))
  // A report says nothing about a server that joined after it was made.
  const joined = servers.find(({ node, status }) => status === 'alive' && !reported.has(node))
  const missing = report.Unreported?.[0] ?? joined?.node
  if (missing !== undefined) return `server "${missing}" has not reported`
  for (const server of report.Servers) {
    const reason = check(server, member)
    if (reason !== undefined) return `server "${server.Name}" ${reason}`
  }
  return undefined
}

/** Returns one entry for each member, including the primary, that has a server which does not pass the check. */
export function waitingFor(view: MembersView, check: ServerCheck, options?: WaitOptions): readonly RotationWait[] {
  return presentMembers(view.trust, options).flatMap((member) => {
    const Reason = reasonToWait(view, member, check)
    return Reason === undefined ? [] : [{ Datacenter: member.Datacenter, Reason }]
  })
}
