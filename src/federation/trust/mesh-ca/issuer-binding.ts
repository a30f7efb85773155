/**
 * How the primary advances the issuers in the trust record as the members' reports arrive: it enforces the binding,
 * releases new issuers, and prunes those that no leaf needs. Pure.
 */
import { compareTrustVersions, issuerKeyId, issuerPolicyOf } from '#ca'
import { type FederationMember, type FederationTrust, type MeshIssuer, type RotationWait, ZERO_TIME } from '#codec'
import { type MembersView, type ServerCheck, waitingFor } from '../waits.ts'
import { keyIdsInUse, onceComplete, waitingForReporting, withLagging } from './usage.ts'

/** What the primary's CA contributes to the decisions. */
export interface IssuerFacts {
  readonly rootIds: readonly string[]
  readonly leafTtlMs: number
  readonly nowMs: number
}

function trustsIssuers(issuers: readonly MeshIssuer[]): ServerCheck {
  return onceComplete((server) => {
    const { TrustedIssuers, TrustedRoots, Unenforcing } = server.Proxies
    const isTrusted = ({ Subject, RootID }: MeshIssuer) =>
      TrustedIssuers?.includes(Subject) && TrustedRoots?.includes(RootID)
    if (issuers.every(isTrusted)) return undefined
    if (Unenforcing?.length) return `has built-in sidecars of an earlier release (${Unenforcing.join(', ')})`
    return withLagging('or one of its proxies does not know all issuers yet', server)
  })
}

/** Returns the members for which enforcing the binding now would make calls fail, or would have no effect. */
export function waitingForEnforcement(view: MembersView): readonly RotationWait[] {
  const { trust } = view
  if (!trust) return []
  const trustsAll = trustsIssuers(issuerPolicyOf(trust)?.Issuers ?? [])
  return waitingFor(view, (server, member) => {
    // A server that does not know about the binding would sign with its next issuer before that is released.
    if (compareTrustVersions(server, trust) < 0) return 'has not applied the current trust record'
    const keyIds = (member.Issuers ?? []).map(issuerKeyId)
    if (!keyIds.includes(server.SigningKeyID)) return 'does not sign with a named intermediate yet'
    if (server.Proxies.LeafAuthorityKeyIDs?.some((keyId) => !keyIds.includes(keyId))) {
      return withLagging('still has leaf certificates from an unnamed issuer', server)
    }
    return trustsAll(server, member)
  })
}

/** Returns the position of the oldest issuer that one of the member's servers signs with; -1 if that is unknown. */
function oldestSigning(view: MembersView, { Datacenter, Issuers }: FederationMember): number {
  const report = view.reportOf(Datacenter)
  if (!report?.Servers?.length || report.Unreported?.length) return -1
  const subjects = (Issuers ?? []).map(({ Subject }) => Subject)
  return Math.min(...report.Servers.map(({ SigningSubject }) => subjects.indexOf(SigningSubject)))
}

function advancedIssuers(view: MembersView, member: FederationMember, facts: IssuerFacts): readonly MeshIssuer[] {
  const { nowMs } = facts
  const issuers = member.Issuers ?? []
  const isValid = ({ NotAfter }: MeshIssuer) => Date.parse(NotAfter) > nowMs
  // A former member's issuers stay revoked until they expire, because a secondary may keep their root for longer.
  if (member.Status !== 'active') return issuers.filter(isValid)
  const signing = oldestSigning(view, member)
  const inUse = keyIdsInUse(view.reportOf(member.Datacenter))
  // Reports do not cover leaves that applications had signed for keys of their own, so time has to pass as well.
  const isSpent = (issuer: MeshIssuer) =>
    issuer.ReplacedAt !== ZERO_TIME &&
    Date.parse(issuer.ReplacedAt) + 2 * facts.leafTtlMs <= nowMs &&
    !inUse.includes(issuerKeyId(issuer))
  return issuers.flatMap((issuer, position) => {
    if (!isValid(issuer) || !facts.rootIds.includes(issuer.RootID) || isSpent(issuer)) return []
    if (position < signing && issuer.ReplacedAt === ZERO_TIME) {
      return { ...issuer, ReplacedAt: new Date(nowMs).toISOString() }
    }
    const isDue = !issuer.Released && waitingForReporting(view, trustsIssuers([issuer])).length === 0
    return isDue ? { ...issuer, Released: true } : issuer
  })
}

/** Returns the record after every change that the reports allow, or the same object if they allow none. */
export function withIssuersAdvanced(
  view: MembersView & { readonly trust: FederationTrust },
  facts: IssuerFacts,
): FederationTrust {
  const { trust } = view
  if (trust.IssuerBinding === 'preparing' && waitingForEnforcement(view).length === 0) {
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
