/**
 * Updates the issuers (per-datacenter intermediate CAs) in the trust record, based on the members' reports. Once all
 * proxies are ready, the primary enforces issuer binding: a leaf certificate must come from an issuer of the datacenter
 * in its identity. The primary also allows a new issuer to sign once all proxies trust it, and prunes unused issuers.
 * Pure.
 */
import { compareTrustVersions, issuerKeyId, issuerPolicyFromTrustRecord } from '#ca'
import {
  type BlockingDatacenter,
  type FederationMember,
  type FederationTrust,
  type MeshIssuer,
  ZERO_TIME,
} from '#codec'
import { type FederationMembersView, membersFailingCheck, type ServerReportCheck } from '../blocking-datacenters.ts'
import {
  appendLaggingProxies,
  caKeyIdsInUse,
  requireCompleteProxyReport,
  trustCapableMembersFailingCheck,
} from './usage.ts'

/** The inputs from the primary's CA that determine which issuers can be pruned. */
export interface IssuerPruningInputs {
  readonly rootIds: readonly string[]
  readonly leafTtlMs: number
  readonly nowMs: number
}

function trustsIssuers(issuers: readonly MeshIssuer[]): ServerReportCheck {
  return requireCompleteProxyReport((server) => {
    const { TrustedIssuers, TrustedRoots, Unenforcing } = server.Proxies
    const isTrusted = ({ Subject, RootID }: MeshIssuer) =>
      TrustedIssuers?.includes(Subject) && TrustedRoots?.includes(RootID)
    if (issuers.every(isTrusted)) return undefined
    if (Unenforcing?.length) return `serves built-in sidecars that run an earlier release (${Unenforcing.join(', ')})`
    return appendLaggingProxies('or one of its proxies does not trust all intermediate CAs yet', server)
  })
}

/**
 * Returns the members that are not ready for issuer binding to be enforced: either their traffic would be rejected, or
 * their proxies would not check issuers.
 */
export function membersBlockingIssuerBinding(view: FederationMembersView): readonly BlockingDatacenter[] {
  const { trust } = view
  if (!trust) return []
  const trustsAll = trustsIssuers(issuerPolicyFromTrustRecord(trust)?.Issuers ?? [])
  return membersFailingCheck(view, (server, member) => {
    // A server with an outdated trust record could start signing with a new intermediate before all proxies trust it.
    if (compareTrustVersions(server, trust) < 0) return 'has not applied the current trust record'
    const keyIds = (member.Issuers ?? []).map(issuerKeyId)
    if (!keyIds.includes(server.SigningKeyID))
      return 'does not yet sign with an intermediate CA that is registered for its datacenter'
    if (server.Proxies.LeafAuthorityKeyIDs?.some((keyId) => !keyIds.includes(keyId))) {
      return appendLaggingProxies(
        'still has leaf certificates from a CA that is not registered for its datacenter',
        server,
      )
    }
    return trustsAll(server, member)
  })
}

/** Returns the position of the oldest issuer that one of the member's servers signs with; -1 if that is unknown. */
function oldestSigning(view: FederationMembersView, { Datacenter, Issuers }: FederationMember): number {
  const report = view.reportOf(Datacenter)
  if (!report?.Servers?.length || report.Unreported?.length) return -1
  const subjects = (Issuers ?? []).map(({ Subject }) => Subject)
  return Math.min(...report.Servers.map(({ SigningSubject }) => subjects.indexOf(SigningSubject)))
}

function advancedIssuers(
  view: FederationMembersView,
  member: FederationMember,
  facts: IssuerPruningInputs,
): readonly MeshIssuer[] {
  const { nowMs } = facts
  const issuers = member.Issuers ?? []
  const isValid = ({ NotAfter }: MeshIssuer) => Date.parse(NotAfter) > nowMs
  // A former member's issuers stay revoked until they expire, even if the primary has pruned their root, because a
  // secondary may still trust that root.
  if (member.Status !== 'active') return issuers.filter(isValid)
  const signing = oldestSigning(view, member)
  const inUse = caKeyIdsInUse(view.reportOf(member.Datacenter))
  // Wait two leaf TTLs before pruning, even if no report lists the issuer. Reports do not cover leaves that
  // applications obtained with their own CSRs.
  const isSpent = (issuer: MeshIssuer) =>
    issuer.ReplacedAt !== ZERO_TIME &&
    Date.parse(issuer.ReplacedAt) + 2 * facts.leafTtlMs <= nowMs &&
    !inUse.includes(issuerKeyId(issuer))
  return issuers.flatMap((issuer, position) => {
    if (!isValid(issuer) || !facts.rootIds.includes(issuer.RootID) || isSpent(issuer)) return []
    if (position < signing && issuer.ReplacedAt === ZERO_TIME) {
      return { ...issuer, ReplacedAt: new Date(nowMs).toISOString() }
    }
    const isDue = !issuer.Released && trustCapableMembersFailingCheck(view, trustsIssuers([issuer])).length === 0
    return isDue ? { ...issuer, Released: true } : issuer
  })
}

/**
 * Turns on issuer binding, allows new issuers to sign, and prunes unused issuers, as far as the members' reports allow.
 * Returns the updated trust record, or the same object if nothing changes.
 */
export function withIssuersReconciled(
  view: FederationMembersView & { readonly trust: FederationTrust },
  facts: IssuerPruningInputs,
): FederationTrust {
  const { trust } = view
  if (trust.IssuerBinding === 'preparing' && membersBlockingIssuerBinding(view).length === 0) {
    return { ...trust, IssuerBinding: 'enforced' }
  }
  const before = trust.Members ?? []
  const Members = before.map((member) => {
    const Issuers = advancedIssuers(view, member, facts)
    const isSame =
      Issuers.length === (member.Issuers?.length ?? 0) && Issuers.every((each, at) => each === member.Issuers?.[at])
    return isSame ? member : { ...member, Issuers }
  })
  return Members.every((member, at) => member === before[at]) ? trust : { ...trust, Members }
}
