/**
 * Fits a problem's hint to the way that a datacenter joined. The hints of problem-texts.ts assume the federation secret,
 * which an invited datacenter must never receive. Pure.
 */
import { findActiveFederationMember } from '#ca'
import type { FederationTrust } from '#codec'
import type { DiagnosisContext } from './problem-texts.ts'
import { invitationSteps, remedy } from './remedy.ts'
import type { FederationProblem } from './status.ts'

const SILENCE_CODES = ['DATACENTER_SILENT', 'GATEWAY_UNREACHABLE']
const CERTIFICATE_CODES = ['CA_DIFFERS', 'CERTIFICATE_EXPIRED', 'CERTIFICATE_NAME']

/** Whether a datacenter is a member that joined by invitation. */
export const isInvitedMember = (trust: FederationTrust | undefined, datacenter: string): boolean =>
  findActiveFederationMember(trust, datacenter)?.JoinedBy === 'invitation'

const canBeInvited = (trust: FederationTrust | undefined, datacenter: string): boolean =>
  findActiveFederationMember(trust, datacenter)?.Unsupported === ''

/**
 * Returns the problem with a hint that fits the secondary which it concerns.
 *
 * @param peer - the datacenter on the other side of the problem, if it is known
 */
export function withMemberHint(
  problem: FederationProblem,
  peer: string | undefined,
  trust: FederationTrust | undefined,
  { datacenter, primaryDatacenter: primary }: DiagnosisContext,
): FederationProblem {
  if (SILENCE_CODES.includes(problem.Code) && peer === primary && trust?.Lineage) {
    // Only an invitation carries the new address if the primary cannot reach this datacenter either.
    const purpose = `${problem.Hint}. Only if "${primary}" is running at a new address, and has not removed "${datacenter}"`
    return { ...problem, ...remedy(purpose, ...invitationSteps(primary, datacenter)) }
  }
  if (SILENCE_CODES.includes(problem.Code) && datacenter === primary && peer && canBeInvited(trust, peer)) {
    const purpose = `${problem.Hint}. Only if "${peer}" is running at a new address, and you have not evicted it`
    return { ...problem, ...remedy(purpose, ...invitationSteps(primary, peer)) }
  }
  const isCertificate = CERTIFICATE_CODES.includes(problem.Code)
  if (!isCertificate && problem.Code !== 'GOSSIP_KEY_DIFFERS') return problem
  const sides = peer === undefined ? (trust?.Members ?? []).map(({ Datacenter }) => Datacenter) : [peer]
  const secondaries = [datacenter, ...sides].filter((name) => name !== primary)
  // After `rotate server-ca`, the primary issues the certificates of all members.
  const isIssued = isCertificate && trust?.ServerCAs?.some(({ Exclusive }) => Exclusive)
  if (!isIssued && !secondaries.some((name) => isInvitedMember(trust, name))) return problem
  if (datacenter === primary && peer !== undefined && findActiveFederationMember(trust, peer)) {
    return { ...problem, ...remedy(`to give "${peer}" new credentials`, ...invitationSteps(primary, peer)) }
  }
  // A secondary cannot tell outdated credentials from its own eviction, which an invitation would undo.
  const Hint = `one side has outdated credentials, or was evicted. If "hanse federation status" in "${primary}" lists a member as unreachable, invite that member again`
  return { ...problem, Hint }
}
