/**
 * Uses the member datacenters' trust reports to find the datacenters that block a trust change, such as a CA rotation.
 * Pure.
 */
import { activeFederationMembers } from '#ca'
import type {
  BlockingDatacenter,
  FederationMember,
  FederationTrust,
  MemberTrustReport,
  ServerTrustReport,
} from '#codec'
import { supports } from '../wan/peer-features.ts'
import { productOf, type ServerMember } from '../wan/servers.ts'

export type ServerGossipInfo = Pick<ServerMember, 'node' | 'status' | 'isHanse' | 'tags'>

/**
 * Checks one server's trust report. Returns undefined if it passes, and otherwise a phrase to print after the server's
 * name, such as "has not applied the change yet".
 */
export type ServerReportCheck = (server: ServerTrustReport, member: FederationMember) => string | undefined

export interface MemberWaitOptions {
  /**
   * Whether to also wait for a former primary that was replaced while it was down. Set by steps that remove keys or CAs
   * that the former primary would need in order to rejoin.
   */
  readonly includeLost?: boolean
}

/** The primary's data about the member datacenters: the trust record, their reports, and their servers in gossip. */
export interface FederationMembersView {
  readonly trust: FederationTrust | undefined
  reportOf(datacenter: string): MemberTrustReport | undefined
  /** The servers that gossip knows in a datacenter, except those that have left. */
  serversOf(datacenter: string): readonly ServerGossipInfo[]
}

/**
 * Returns why a datacenter cannot take part in federation trust, or undefined if all of its known servers support it.
 */
export function trustUnsupportedReason(servers: readonly ServerGossipInfo[]): string | undefined {
  const without = servers.find((server) => !supports(server, 'hanseExtensions'))
  return without && `server "${without.node}" runs ${productOf(without)}`
}

/**
 * Returns the member datacenters that a trust change, such as a rotation, must wait for. Excludes datacenters whose
 * servers have all left gossip.
 */
export function membersToWaitFor(
  trust: FederationTrust | undefined,
  { includeLost = false }: MemberWaitOptions = {},
): readonly FederationMember[] {
  return activeFederationMembers(trust).filter(({ Absent, Lost }) => !Absent && (includeLost || !Lost))
}

/** Returns the members that run Consul, or whose version is still unknown. */
export function membersWithoutTrustSupport(view: FederationMembersView): readonly BlockingDatacenter[] {
  return membersToWaitFor(view.trust).flatMap(({ Datacenter, JoinedBy, Unsupported }) => {
    const servers = view.serversOf(Datacenter)
    // A promoted primary has no reports, and never sees a member that is locked out. It relies on its predecessor.
    const wasSupported = JoinedBy === 'invitation' || (Boolean(view.trust?.Promotion) && Unsupported === '')
    const isUnknown = servers.length === 0 && !wasSupported && view.reportOf(Datacenter) === undefined
    const Reason = isUnknown ? 'none of its servers has been seen yet' : trustUnsupportedReason(servers)
    return Reason === undefined ? [] : [{ Datacenter, Reason }]
  })
}

/**
 * Returns the members that a change of CAs may leave behind, because they rely only on their `tls` settings and on the
 * mesh roots. An unsupported release of Hanse is not among them: it may check issuers, and use an issued certificate.
 */
export function membersIgnoringTrust(view: FederationMembersView): ReadonlySet<string> {
  const isUnsupportedRelease = (server: ServerGossipInfo) => server.isHanse && !supports(server, 'hanseExtensions')
  const names = membersWithoutTrustSupport(view).map(({ Datacenter }) => Datacenter)
  return new Set(names.filter((name) => !view.serversOf(name).some(isUnsupportedRelease)))
}

/**
 * Returns undefined if all of a member's servers have reported and pass `check`. Otherwise returns the first problem.
 */
export function memberNotReadyReason(
  view: FederationMembersView,
  member: FederationMember,
  check: ServerReportCheck,
): string | undefined {
  const servers = view.serversOf(member.Datacenter)
  const report = view.reportOf(member.Datacenter)
  const unsupported = trustUnsupportedReason(servers)
  if (unsupported !== undefined) return unsupported
  if (!report?.Servers?.length) return 'it has not reported its status to the primary yet'
  const reported = new Set(report.Servers.map(({ Name }) => Name))
  // Also wait for live servers that joined after the report was sent.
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
export function membersFailingCheck(
  view: FederationMembersView,
  check: ServerReportCheck,
  options?: MemberWaitOptions,
): readonly BlockingDatacenter[] {
  return membersToWaitFor(view.trust, options).flatMap((member) => {
    const Reason = memberNotReadyReason(view, member, check)
    return Reason === undefined ? [] : [{ Datacenter: member.Datacenter, Reason }]
  })
}
