/**
 * A datacenter whose trust came from a backup may have forgotten a removal. Until the members have confirmed its record,
 * it suspends each datacenter that one of them reports as removed (federation/trust/recovery/suspension.ts).
 */
import { type FederationMember, IssuerPolicy } from '#codec'
import { type ReadTx, TRUST_OBSERVATIONS } from '#state'
import { activeFederationMembers, findActiveFederationMember, isFormerFederationMember } from './trust-record.ts'

/** The trust secret that holds a RestoredTrust. */
export const RESTORED_TRUST = TRUST_OBSERVATIONS.restoredTrust

/** A datacenter, and the member that reports it as removed. */
export interface Suspension {
  readonly datacenter: string
  readonly witness: string
}

/** Marks trust that came from a backup, and is not confirmed yet. */
export interface RestoredTrust {
  /** The invited members in the backup. Any other was invited since, which overrules a report. */
  readonly invited: readonly string[]
  readonly reports: readonly Suspension[]
}

const isInvited = ({ JoinedBy, Converting }: FederationMember) => JoinedBy === 'invitation' || Converting

/** Returns the value of RESTORED_TRUST for a backup; undefined if it knows no other member. */
export function restoredTrustMarker(backup: ReadTx): string | undefined {
  const members = activeFederationMembers(backup.federationTrust())
  const marker: RestoredTrust = { invited: members.filter(isInvited).map(({ ID }) => ID), reports: [] }
  return members.length > 1 ? JSON.stringify(readRestoredTrust(backup) ?? marker) : undefined
}

/** Returns the marker, unless the trust is confirmed. */
export function readRestoredTrust(tx: ReadTx): RestoredTrust | undefined {
  const text = tx.trustSecrets.get(RESTORED_TRUST)
  return text === undefined ? undefined : JSON.parse(text)
}

/** Returns the reports that no eviction or invitation has settled. */
export function readSuspensions(tx: ReadTx, restored = readRestoredTrust(tx)): readonly Suspension[] {
  return (restored?.reports ?? []).filter(({ datacenter, witness }) => {
    const trust = tx.federationTrust()
    const member = findActiveFederationMember(trust, datacenter)
    const isInvitedSince = member && isInvited(member) && !restored?.invited.includes(member.ID)
    return !isInvitedSince && !isFormerFederationMember(trust, datacenter) && findActiveFederationMember(trust, witness)
  })
}

/** Returns the names of the suspended datacenters. */
export const suspendedDatacenters = (tx: ReadTx): readonly string[] => [
  ...new Set(readSuspensions(tx).map(({ datacenter }) => datacenter)),
]

/** Makes proxies reject the services of suspended datacenters. */
export const withSuspended = (policy: IssuerPolicy | null, names: readonly string[]): IssuerPolicy | null =>
  names.length === 0
    ? policy
    : IssuerPolicy.of({ ...policy, RevokedDatacenters: [...(policy?.RevokedDatacenters ?? []), ...names] })
