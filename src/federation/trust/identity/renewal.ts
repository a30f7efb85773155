/**
 * Renews the WAN certificate of a member datacenter's servers. The member credential (the secret with which the
 * datacenter authenticates to the primary) is replaced only during a rotation. If routine renewals replaced it,
 * restoring an older snapshot on either side would lock the member out.
 *
 * The member's leader stores the new key and credential before it sends the CSR and the credential's hash, so it can
 * repeat the request after a crash. The primary accepts both credentials until the member's servers report the new one
 * (revoke-old-credentials.ts).
 */
import { createPublicKey } from 'node:crypto'
import { credentialHash, DAY_MS, HOUR_MS } from '#base'
import { findActiveFederationMember, withUpdatedFederationMember } from '#ca'
import { type FederationMember, type FederationTrust, RenewServerCertReply, RenewServerCertRequest } from '#codec'
import { MEMBER_CREDENTIAL_SECRET_NAME } from '#endpoints'
import { TRUST_OBSERVATIONS, type WriteTx } from '#state'
import { type FederationJoinContext, readState, recordLeaderTaskProblem } from '../join/context.ts'
import { joinError } from '../join/errors.ts'
import { defineMemberOperation } from '../member-authorization.ts'
import { runningRotation } from '../rotation/rotation-record.ts'
import {
  createServerCsr,
  generateServerKey,
  isSignedBy,
  issueServerCertificate,
  parseFirstCertificate,
  publicKeyFromCsr,
} from './server-certificates.ts'
import {
  type IssuedWanCertificate,
  putJsonSecret,
  readActiveServerCa,
  readActiveServerCaWithKey,
  readIssuedWanCertificate,
  readJsonSecret,
  type TrustTablesReader,
  WAN_IDENTITY_SECRET_NAME,
} from './stored-identity.ts'

export const PENDING_RENEWAL_SECRET_NAME = 'pending-renewal'
/** Key prefix in the primary's `trustSecrets` table: `renewal/<datacenter>` stores the member's latest `RenewalID`. */
export const RENEWAL_ID_SECRET_PREFIX = TRUST_OBSERVATIONS.renewals
/**
 * Minimum time between renewals. It prevents a tight loop when certificate lifetimes shrink as the issuing CA nears
 * expiry.
 */
const MIN_RENEWAL_INTERVAL_MS = 60_000
/** Rate limit per member, because a renewal can modify the trust record, which every datacenter replicates. */
const MAX_RENEWALS_PER_HOUR = 30
const NO_SIGNER = 'the primary has no active server CA to sign with yet'
const TASK = 'renewing the server certificate'

interface PendingRenewal {
  readonly keyPem: string
  /** The member credential to use after the renewal. Empty for a member that has none. */
  readonly credential: string
  readonly renewalId: string
}

export const isCredentialHash = (text: string): boolean => /^[0-9a-f]{64}$/.test(text)

/** Returns when to renew a certificate: after a third of its lifetime. */
export function certificateRenewAtMs({ certPem, receivedAtMs }: IssuedWanCertificate): number {
  const lifetimeMs = parseFirstCertificate(certPem).validToDate.getTime() - receivedAtMs
  return receivedAtMs + Math.max(MIN_RENEWAL_INTERVAL_MS, lifetimeMs / 3)
}

/** Whether a datacenter needs a new certificate or credential. */
export function isCertOrCredentialRenewalDue(tx: TrustTablesReader, datacenter: string, wallMs: number): boolean {
  const trust = tx.federationTrust()
  const member = findActiveFederationMember(trust, datacenter)
  const active = readActiveServerCa(tx)
  if (!member || !active) return false
  const issued = readIssuedWanCertificate(tx)
  if (!issued) return active.Exclusive
  if (tx.trustSecrets.get(PENDING_RENEWAL_SECRET_NAME) !== undefined || wallMs >= certificateRenewAtMs(issued))
    return true
  const cas = trust?.ServerCAs ?? []
  const leaf = parseFirstCertificate(issued.certPem)
  // Renew if a CA older than the active CA signed the certificate. Do not renew if a newer CA signed it, which only
  // means that the local trust record is lagging.
  if (cas.slice(0, cas.indexOf(active)).some(({ CertPEM }) => isSignedBy(leaf, parseFirstCertificate(CertPEM))))
    return true
  const ownHash = credentialHash(tx.trustSecrets.get(MEMBER_CREDENTIAL_SECRET_NAME) ?? '')
  return member.RenewalWanted !== member.Renewed && member.CredentialHashes?.[0] === ownHash
}

/** Returns the credential that a datacenter uses after its next renewal. @param fresh - a new random credential */
export function nextMemberCredential(tx: TrustTablesReader, datacenter: string, fresh: string): string {
  const current = tx.trustSecrets.get(MEMBER_CREDENTIAL_SECRET_NAME)
  const member = findActiveFederationMember(tx.federationTrust(), datacenter)
  if (current === undefined) return ''
  return member?.RenewalWanted === member?.Renewed ? current : fresh
}

/** Creates the Federation.RenewCertificate RPC, which a secondary calls to renew its server certificate. */
export function createRenewCertificateOperation({ domain, acls }: FederationJoinContext) {
  let recent = { sinceMs: Number.NEGATIVE_INFINITY, counts: new Map<string, number>() }
  const countsAt = (nowMs: number) => {
    if (nowMs - recent.sinceMs >= HOUR_MS) recent = { sinceMs: nowMs, counts: new Map() }
    return recent.counts
  }
  return defineMemberOperation({
    name: 'Federation.RenewCertificate',
    access: 'write',
    args: RenewServerCertRequest,
    reply: RenewServerCertReply,
    async run({ state, clock, random }, args, { ID, Datacenter }) {
      const refused = (reason: string) => joinError('SERVER_CERTIFICATE_REFUSED', { datacenter: Datacenter, reason })
      const counts = countsAt(clock.nowMs())
      const count = (by: number) => counts.set(ID, (counts.get(ID) ?? 0) + by)
      if ((counts.get(ID) ?? 0) >= MAX_RENEWALS_PER_HOUR)
        throw refused('the datacenter has reached the hourly limit on renewals')
      const publicKey = publicKeyFromCsr(args.CSR, Datacenter)
      // Count the request before the write, so that concurrent requests cannot exceed the limit. Undo this on failure.
      count(1)
      const written = state.write((tx) => {
        const trust = tx.federationTrust()
        const member = findActiveFederationMember(trust, Datacenter)
        const signer = readActiveServerCaWithKey(tx)
        if (!trust || member?.ID !== ID) throw refused('it is no longer a member')
        if (!signer) throw refused(NO_SIGNER)
        const reason = member.CredentialHashes?.length
          ? credentialRefusal(member, args)
          : secretMemberRefusal(trust, signer.ca.Exclusive, acls)
        if (reason !== undefined) throw refused(reason)
        if (member.CredentialHashes?.length && args.CredentialHash !== credentialHash(args.Token)) {
          const CredentialHashes = [...new Set([credentialHash(args.Token), args.CredentialHash])]
          tx.updateFederationTrust((each) =>
            withUpdatedFederationMember(each, Datacenter, (one) => ({ ...one, CredentialHashes })),
          )
          tx.putTrustSecret(RENEWAL_ID_SECRET_PREFIX + Datacenter, args.RenewalID.slice(0, 128))
        }
        return signer
      })
      written.catch(() => count(-1))
      const { value: signer } = await written
      const order = { member: { ID, Datacenter }, domain, publicKey, wallMs: clock.wallMs(), random }
      return RenewServerCertReply.of({ CertPEM: issueServerCertificate(signer, order) })
    },
  })
}

function credentialRefusal({ CredentialHashes }: FederationMember, args: RenewServerCertRequest): string | undefined {
  // A member that is converting from the federation secret to an invitation can still authenticate with its replication
  // token. That token must not be enough to obtain a new credential.
  if (!CredentialHashes?.includes(credentialHash(args.Token))) return 'it did not present its member credential'
  return isCredentialHash(args.CredentialHash) ? undefined : 'the request has no valid hash of a new member credential'
}

function secretMemberRefusal(trust: FederationTrust, isExclusive: boolean, acls: boolean): string | undefined {
  if (!isExclusive)
    return 'it joined with the federation secret, so it uses the certificate configured in its `tls` settings'
  const hasOldCa = (trust.ServerCAs?.length ?? 0) > 1
  if (acls || !hasOldCa || !runningRotation(trust)?.Compromised) return undefined
  return 'without ACLs, it can authenticate only with a certificate from the stolen CA, which an attacker could forge'
}

/** Returns the leader task that renews this datacenter's server certificate and credential when they are due. */
export function serverCertificateRenewalTask(
  context: FederationJoinContext,
  operation: ReturnType<typeof createRenewCertificateOperation>,
) {
  const { core, domain } = context
  const { state, clock, random, log } = core.dependencies
  const { datacenter } = core

  const prepare = async (): Promise<PendingRenewal> => {
    const [keyPem, credential] = [generateServerKey(), random.bytes(32).toString('base64url')]
    const { value } = await state.write((tx) => {
      const pending = readJsonSecret<PendingRenewal>(tx, PENDING_RENEWAL_SECRET_NAME) ?? {
        keyPem,
        credential: nextMemberCredential(tx, datacenter, credential),
        renewalId: findActiveFederationMember(tx.federationTrust(), datacenter)?.RenewalWanted ?? '',
      }
      putJsonSecret(tx, PENDING_RENEWAL_SECRET_NAME, pending)
      return pending
    })
    return value
  }

  const store = (tx: WriteTx, { keyPem, credential }: PendingRenewal, certPem: string) => {
    // Discard the result if the datacenter has rejoined in the meantime, which replaced its key and credential.
    if (readJsonSecret<PendingRenewal>(tx, PENDING_RENEWAL_SECRET_NAME)?.keyPem !== keyPem) return
    putJsonSecret<IssuedWanCertificate>(tx, WAN_IDENTITY_SECRET_NAME, { certPem, keyPem, receivedAtMs: clock.wallMs() })
    if (credential !== '') tx.putTrustSecret(MEMBER_CREDENTIAL_SECRET_NAME, credential)
    tx.deleteTrustSecret(PENDING_RENEWAL_SECRET_NAME)
  }

  const renewInPrimary = (pending: PendingRenewal) =>
    state.write((tx) => {
      const signer = readActiveServerCaWithKey(tx)
      const member = findActiveFederationMember(tx.federationTrust(), datacenter)
      if (!signer || !member) throw joinError('SERVER_CERTIFICATE_REFUSED', { datacenter, reason: NO_SIGNER })
      const order = { member, domain, publicKey: createPublicKey(pending.keyPem), wallMs: clock.wallMs(), random }
      store(tx, pending, issueServerCertificate(signer, order))
      if (pending.credential === '') return
      const renewed = { CredentialHashes: [credentialHash(pending.credential)], Renewed: pending.renewalId }
      tx.updateFederationTrust((trust) =>
        withUpdatedFederationMember(trust, datacenter, (each) => ({ ...each, ...renewed })),
      )
    })

  const renewInSecondary = async (pending: PendingRenewal, signal: AbortSignal) => {
    const args = RenewServerCertRequest.of({
      CSR: createServerCsr(pending.keyPem, datacenter, domain),
      CredentialHash: pending.credential === '' ? '' : credentialHash(pending.credential),
      RenewalID: pending.renewalId,
    })
    const { CertPEM } = await core.callPrimary(operation, args, { signal })
    if (!parseFirstCertificate(CertPEM).publicKey.equals(createPublicKey(pending.keyPem))) {
      throw joinError('SERVER_CERTIFICATE_REFUSED', {
        datacenter,
        reason: 'the certificate returned by the primary does not match the key in the CSR',
      })
    }
    await state.write((tx) => store(tx, pending, CertPEM))
  }

  return async (signal: AbortSignal): Promise<void> => {
    if (readState(context, (tx) => isCertOrCredentialRenewalDue(tx, datacenter, clock.wallMs()))) {
      try {
        const pending =
          readState(context, (tx) => readJsonSecret<PendingRenewal>(tx, PENDING_RENEWAL_SECRET_NAME)) ??
          (await prepare())
        await (core.isPrimary ? renewInPrimary(pending) : renewInSecondary(pending, signal))
        log.info('renewed the certificate that the servers present to other datacenters')
      } catch (error) {
        await recordLeaderTaskProblem(context, TASK, overdueProblem(context))
        throw error
      }
    }
    await recordLeaderTaskProblem(context, TASK, undefined)
  }
}

/**
 * Returns an error to report if renewal is a day overdue or the certificate has expired. The delay avoids alarms during
 * short outages of the primary.
 */
function overdueProblem(context: FederationJoinContext): Error | undefined {
  const issued = readState(context, readIssuedWanCertificate)
  if (!issued) return undefined
  const { validToDate } = parseFirstCertificate(issued.certPem)
  const wallMs = context.core.dependencies.clock.wallMs()
  if (wallMs < Math.min(certificateRenewAtMs(issued) + DAY_MS, validToDate.getTime())) return undefined
  return joinError('SERVER_CERTIFICATE_OVERDUE', {
    datacenter: context.core.datacenter,
    notAfter: validToDate.toISOString(),
  })
}
