/**
 * Queries and edits of the federation's trust record (codec/shapes/trust.ts). Pure.
 *
 * The record has a list of member datacenters, with at most one active entry per datacenter. A member that has left or
 * was evicted stays in the record, so that its issuers stay revoked even if the datacenter is invited again.
 */
import { foldCase } from '#base'
import { type FederationMember, type FederationTrust, IssuerPolicy } from '#codec'

const isActive = ({ Status }: FederationMember): boolean => Status === 'active'
const isNamed = ({ Datacenter }: FederationMember, name: string): boolean => foldCase(Datacenter) === foldCase(name)

/** Returns the member datacenters that have neither left nor been evicted, including the primary. */
export function activeFederationMembers(trust: FederationTrust | undefined): readonly FederationMember[] {
  return (trust?.Members ?? []).filter(isActive)
}

/** Returns the active member with this name, which is case-insensitive. */
export function findActiveFederationMember(
  trust: FederationTrust | undefined,
  datacenter: string,
): FederationMember | undefined {
  return activeFederationMembers(trust).find((member) => isNamed(member, datacenter))
}

/** Whether a datacenter has left or was evicted, and has not joined again. False for an unknown datacenter. */
export function isFormerFederationMember(trust: FederationTrust | undefined, datacenter: string): boolean {
  const entries = (trust?.Members ?? []).filter((member) => isNamed(member, datacenter))
  return entries.length > 0 && !entries.some(isActive)
}

/** Returns the trust record with `change` applied to a datacenter's active member entry, if it has one. */
export function withUpdatedFederationMember(
  trust: FederationTrust,
  datacenter: string,
  change: (member: FederationMember) => FederationMember,
): FederationTrust {
  const Members = trust.Members?.map((each) => (isActive(each) && isNamed(each, datacenter) ? change(each) : each))
  return { ...trust, Members: Members ?? null }
}

/** Compares two trust record versions, by epoch and then by version. @returns a positive number if `a` is newer */
export function compareTrustVersions(
  a: Pick<FederationTrust, 'Epoch' | 'Version'>,
  b: Pick<FederationTrust, 'Epoch' | 'Version'>,
): number {
  return a.Epoch - b.Epoch || a.Version - b.Version
}

/** Returns the issuers that proxies accept, or null if the trust record does not restrict issuers yet. */
export function issuerPolicyFromTrustRecord(trust: FederationTrust | undefined): IssuerPolicy | null {
  const former = (trust?.Members ?? []).filter((member) => !isActive(member))
  if (trust === undefined || (trust.IssuerBinding === '' && former.length === 0)) return null
  const revoked = former.map(({ Datacenter }) => Datacenter).filter((name) => isFormerFederationMember(trust, name))
  return IssuerPolicy.of({
    Enforced: trust.IssuerBinding === 'enforced',
    Issuers: activeFederationMembers(trust).flatMap(({ Issuers }) => Issuers ?? []),
    RevokedSubjects: former.flatMap(({ Issuers }) => (Issuers ?? []).map(({ Subject }) => Subject)),
    RevokedDatacenters: [...new Set(revoked)],
  })
}
