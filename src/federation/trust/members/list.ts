/**
 * Federation.Members: the trust record as operators see it. Every datacenter responds from its own replica, so the list
 * is available even when the primary is down. Only the primary has the members' reports.
 */
import { X509Certificate } from 'node:crypto'
import { compareTrustVersions } from '#ca'
import {
  DCSpecificRequest,
  type FederationMember,
  FederationMemberSummary,
  FederationMembers,
  type FederationTrust,
  MemberTrustReportSummary,
  ZERO_TIME,
} from '#codec'
import type { ReadOperation } from '#endpoints'
import { type FederationMembersView, memberNotReadyReason } from '../blocking-datacenters.ts'
import { evaluateSecurityFeatures } from './protections.ts'

export const listMembers: ReadOperation<DCSpecificRequest, FederationMembers> = {
  name: 'Federation.Members',
  access: 'read',
  args: DCSpecificRequest,
  reply: FederationMembers,
  scope: 'datacenter',
  authorize: (_, permissions) => permissions.need(permissions.allows.operatorRead(), 'operator:read'),
  query(tx, _args, { datacenter }) {
    const trust = tx.federationTrust()
    if (trust === undefined) return FederationMembers.of({ ServerCAs: [], Members: [], Protections: [] })
    const { Primary, Epoch, Version, IssuerBinding, Rotation } = trust
    // `serversOf` returns nothing, because a query's result may depend only on the store, not on gossip.
    const view = { trust, reportOf: (name: string) => tx.memberReports.get(name), serversOf: () => [] }
    const reportOf = (member: FederationMember) => {
      if (member.Status !== 'active') return MemberTrustReportSummary.of()
      if (member.Unsupported !== '')
        return MemberTrustReportSummary.of({ State: 'unsupported', Reason: member.Unsupported })
      if (Primary !== datacenter) return MemberTrustReportSummary.of({ State: 'unknown' })
      return summarizeReport(view, member)
    }
    return FederationMembers.of({
      ...{ Primary, Epoch, Version, IssuerBinding, Rotation },
      ServerCAs: (trust.ServerCAs ?? []).map(({ ID, Source, Active, CertPEM }) => ({
        ...{ ID, Source, Active },
        NotAfter: new Date(new X509Certificate(CertPEM).validTo).toISOString(),
      })),
      Members: (trust.Members ?? []).map((member) => summarizeMember(member, reportOf(member))),
      Protections: evaluateSecurityFeatures(trust, Primary === datacenter ? view : undefined),
    })
  },
}

function summarizeMember(member: FederationMember, Report: MemberTrustReportSummary): FederationMemberSummary {
  const { Datacenter, ID, Status, JoinedBy, JoinedAt, EndedAt, Absent, Lost, HeldSecret } = member
  return FederationMemberSummary.of({
    ...{ Datacenter, ID, Status, JoinedBy, JoinedAt, EndedAt, Absent, Lost, HeldSecret, Report },
    ConfigWritePrefixes: member.ConfigWritePrefixes ?? [],
    Issuers: (member.Issuers ?? []).map(({ Subject, RootID, NotAfter, Released }) => ({
      Subject,
      RootID,
      NotAfter,
      Released,
    })),
  })
}

function summarizeReport(
  view: FederationMembersView & { readonly trust: FederationTrust },
  member: FederationMember,
): MemberTrustReportSummary {
  const report = view.reportOf(member.Datacenter)
  const Reason = memberNotReadyReason(view, member, (server) =>
    compareTrustVersions(server, view.trust) < 0 ? 'has not applied the latest change' : undefined,
  )
  const servers = report?.Servers ?? []
  const [first] = servers
    .filter(({ CertificateNotAfter }) => CertificateNotAfter !== ZERO_TIME)
    .sort((one, other) => Date.parse(one.CertificateNotAfter) - Date.parse(other.CertificateNotAfter))
  return MemberTrustReportSummary.of({
    State: Reason === undefined ? 'current' : 'behind',
    Reason: Reason ?? '',
    ServerCAID: first?.ServerCAID ?? '',
    CertificateNotAfter: first?.CertificateNotAfter ?? ZERO_TIME,
    SigningSubject: servers[0]?.SigningSubject ?? '',
    StaleSecrets: report?.StaleSecrets ?? [],
  })
}
