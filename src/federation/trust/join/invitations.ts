/**
 * The primary's side of an invitation: creating it, and admitting the datacenter that redeems it.
 *
 * The primary stores only the hash of an invitation's secret. A redeemed invitation is bound to the key and credential
 * of the first request, so the joining datacenter can repeat that request if the response is lost, and nobody else can.
 */
import { hash, type KeyObject } from 'node:crypto'
import { credentialHash, DAY_MS, type Random, uuid } from '#base'
import {
  activeFederationMembers,
  findActiveFederationMember,
  isFormerFederationMember,
  withUpdatedFederationMember,
} from '#ca'
import { FederationMember, type FederationTrust, type RedeemInvitationRequest } from '#codec'
import type { ReadTx, WriteTx } from '#state'
import { RENEWAL_ID_SECRET_PREFIX } from '../identity/renewal.ts'
import { putJsonSecret, readJsonSecret, type TrustTablesReader } from '../identity/stored-identity.ts'
import { MAX_MEMBER_DATACENTERS } from '../registration.ts'
import { joinError } from './errors.ts'

const PREFIX = 'invitation/'
const MAX_INVITATIONS = 256
/** How long an invitation is remembered after it has expired, for retries and for precise errors. */
const RETENTION_MS = DAY_MS

export interface StoredInvitation {
  readonly datacenter: string
  readonly secretHash: string
  readonly createdAtMs: number
  readonly expiresAtMs: number
  /** The service name prefixes whose config entries the member may write. Null leaves an existing grant unchanged. */
  readonly prefixes: readonly string[] | null
  /** Identifies the key and credential of the request that has redeemed the invitation. */
  readonly redeemedBy?: string
  /** Set for a declared member's invitation: the contents that can become outdated before it expires. */
  readonly declared?: { readonly caId: string; readonly gateways: readonly string[] }
}

type ListedInvitation = StoredInvitation & { readonly id: string }

export function listInvitations(tx: Pick<ReadTx, 'trustSecrets'>): readonly ListedInvitation[] {
  return tx.trustSecrets
    .withPrefix(PREFIX)
    .map(({ Name, SecretValue }) => ({ ...JSON.parse(SecretValue), id: Name.slice(PREFIX.length) }))
}

export function deleteInvitations(tx: WriteTx, matches: (invitation: ListedInvitation) => boolean): void {
  for (const { id } of listInvitations(tx).filter(matches)) tx.deleteTrustSecret(PREFIX + id)
}

export function revokeDeclaredInvitations(tx: WriteTx, datacenter: string, keptId = ''): void {
  deleteInvitations(
    tx,
    (each) => each.datacenter === datacenter && !!each.declared && !each.redeemedBy && each.id !== keptId,
  )
}

/** Returns why only an operator may invite this datacenter, or undefined. */
export function declaredInvitationRefusal(
  tx: Pick<ReadTx, 'federationTrust' | 'memberReports'>,
  datacenter: string,
): string | undefined {
  const trust = tx.federationTrust()
  if (findActiveFederationMember(trust, datacenter)) return 'the datacenter is a member already'
  if (isFormerFederationMember(trust, datacenter)) return 'the datacenter has left or was evicted'
  const witness = tx.memberReports.all().find(({ LostEvictions }) => LostEvictions?.includes(datacenter))
  return witness && `"${witness.Datacenter}" reports that the datacenter was evicted`
}

/**
 * Stores an invitation. An operator's invitation replaces all unused ones for the same datacenter.
 * @throws INVITE_NOT_POSSIBLE
 */
export function storeInvitation(tx: WriteTx, id: string, invitation: StoredInvitation): void {
  const { datacenter, createdAtMs, declared } = invitation
  const reason = declared && declaredInvitationRefusal(tx, datacenter)
  if (reason) throw joinError('INVITE_NOT_POSSIBLE', { datacenter, reason })
  deleteInvitations(
    tx,
    (each) =>
      each.expiresAtMs + RETENTION_MS < createdAtMs ||
      (!declared && each.datacenter === datacenter && !each.redeemedBy),
  )
  if (tx.trustSecrets.withPrefix(PREFIX).length >= MAX_INVITATIONS) {
    const reason = `the limit of ${MAX_INVITATIONS} invitations within a day has been reached`
    throw joinError('INVITE_NOT_POSSIBLE', { datacenter, reason })
  }
  putJsonSecret(tx, PREFIX + id, invitation)
}

/** Returns the invitation whose secret a request presents. @throws INVITATION_REFUSED */
export function authenticateInvitation(
  tx: TrustTablesReader,
  { Member, InvitationID, Secret }: RedeemInvitationRequest,
): StoredInvitation {
  const refused = (reason: string) => joinError('INVITATION_REFUSED', { datacenter: Member.slice(0, 64), reason })
  const invitation = /^[\w-]{1,64}$/.test(InvitationID)
    ? readJsonSecret<StoredInvitation>(tx, PREFIX + InvitationID)
    : undefined
  if (invitation?.secretHash !== credentialHash(Secret)) {
    throw refused('it is unknown. The invitation may have expired or been replaced by a newer one')
  }
  if (invitation.datacenter !== Member) throw refused(`it is for datacenter "${invitation.datacenter}"`)
  return invitation
}

/** Redeems an invitation. @returns the member @throws INVITATION_REFUSED */
export function redeemInvitation(
  tx: WriteTx,
  request: RedeemInvitationRequest,
  { publicKey, wallMs, random }: { readonly publicKey: KeyObject; readonly wallMs: number; readonly random: Random },
): FederationMember {
  const invitation = authenticateInvitation(tx, request)
  const { datacenter } = invitation
  const refused = (reason: string) => joinError('INVITATION_REFUSED', { datacenter, reason })
  const trust = tx.federationTrust()
  const before = findActiveFederationMember(trust, datacenter)
  const keyHash = hash('sha256', publicKey.export({ type: 'spki', format: 'der' }), 'hex')
  const redeemedBy = `${keyHash} ${request.CredentialHash}`
  if (invitation.redeemedBy !== undefined) {
    const isRetry = invitation.redeemedBy === redeemedBy && before?.CredentialHashes?.includes(request.CredentialHash)
    if (before && isRetry && wallMs < invitation.expiresAtMs + RETENTION_MS) return before
    throw refused('it has already been used')
  }
  if (wallMs >= invitation.expiresAtMs) throw refused(`it expired at ${new Date(invitation.expiresAtMs).toISOString()}`)
  const endedLater = ({ Datacenter, Status, EndedAt }: FederationMember) =>
    Datacenter === datacenter && Status !== 'active' && Date.parse(EndedAt) > invitation.createdAtMs
  if (trust?.Members?.some(endedLater)) throw refused('the datacenter has left or was evicted since it was invited')
  const reason = invitation.declared && declaredInvitationRefusal(tx, datacenter)
  if (reason) throw refused(reason)
  if (datacenter === trust?.Primary) throw refused('the datacenter is the primary')
  if (!before && activeFederationMembers(trust).length >= MAX_MEMBER_DATACENTERS)
    throw refused('the federation has reached the maximum number of member datacenters')
  const member = admittedMember(before, invitation, { ID: uuid(random), hash: request.CredentialHash, wallMs })
  tx.updateFederationTrust((each): FederationTrust => {
    if (before) return withUpdatedFederationMember(each, datacenter, () => member)
    return { ...each, Members: [...(each.Members ?? []), member] }
  })
  tx.deleteTrustSecret(RENEWAL_ID_SECRET_PREFIX + datacenter)
  revokeDeclaredInvitations(tx, datacenter, request.InvitationID)
  putJsonSecret<StoredInvitation>(tx, PREFIX + request.InvitationID, { ...invitation, redeemedBy })
  return member
}

function admittedMember(
  before: FederationMember | undefined,
  { datacenter, prefixes }: StoredInvitation,
  { ID, hash, wallMs }: { readonly ID: string; readonly hash: string; readonly wallMs: number },
): FederationMember {
  const JoinedAt = new Date(wallMs).toISOString()
  const member =
    before ?? FederationMember.of({ Datacenter: datacenter, Status: 'active', JoinedBy: 'invitation', JoinedAt })
  // Assigning a new member ID revokes the certificates issued under an earlier invitation. A member that is converting
  // from the federation secret retains its ID and `JoinedBy`, so that its current certificate works until all of its
  // servers have switched (revoke-old-credentials.ts).
  const Converting = member.JoinedBy !== 'invitation'
  return {
    ...member,
    ID: Converting && !member.Converting ? member.ID : ID,
    Converting,
    Absent: false,
    // Also set `HeldSecret` for the original primary (`founder`), because it had access to everything in the federation
    // secret.
    HeldSecret: member.HeldSecret || member.JoinedBy === 'founder',
    CredentialHashes: [hash],
    Renewed: member.RenewalWanted,
    ConfigWritePrefixes: prefixes ?? member.ConfigWritePrefixes,
  }
}
