/**
 * The joining datacenter's side of an invitation. Runs on its leader, for `federation.invitation_file` or on request.
 *
 * The leader stores a new key and credential before it redeems the invitation, because the primary accepts a retry only
 * with the same key and credential. Neither is used until the response has been stored.
 */

import { createPublicKey } from 'node:crypto'
import { credentialHash, errorCodeOf, errorMessageOf } from '#base'
import { findActiveFederationMember } from '#ca'
import { FederationJoinReply, FederationJoinRequest, RedeemInvitationRequest } from '#codec'
import { defineWriteOperation, MEMBER_CREDENTIAL_SECRET_NAME } from '#endpoints'
import { parseGossipKey } from '#gossip'
import { parseServerMember } from '../../wan/servers.ts'
import { trustUnsupportedReason } from '../blocking-datacenters.ts'
import { storePrimaryLocation } from '../effective-primary.ts'
import { PENDING_RENEWAL_SECRET_NAME } from '../identity/renewal.ts'
import { createServerCsr, generateServerKey, parseFirstCertificate } from '../identity/server-certificates.ts'
import {
  type IssuedWanCertificate,
  putJsonSecret,
  readJsonSecret,
  WAN_IDENTITY_SECRET_NAME,
} from '../identity/stored-identity.ts'
import { type FederationJoinContext, readState, recordLeaderTaskProblem } from './context.ts'
import { enroll } from './enrollment.ts'
import { joinError } from './errors.ts'
import { type Invitation, MAX_INVITATION_CHARACTERS, parseInvitation } from './invitation.ts'
import { authorizeTrustChange } from './invite-operations.ts'
import { outboundJoinRefusal } from './outbound-only.ts'
import { readSmallFile } from './polled-file.ts'
import { sendRedeemInvitationRequest } from './redeem-client.ts'
import { storeWanKeys } from './wan-keyring.ts'
import { activateFederation, ownSettingsRefusal } from './without-gateways.ts'

const PENDING_JOIN = 'pending-join'
/** Storage key for the IDs of redeemed invitations, so that a leftover invitation file does not cause an error. */
const REDEEMED = 'redeemed-invitations'
const MAX_REDEEMED = 16
const TASK = 'joining with federation.invitation_file'

interface PendingJoin {
  readonly invitationId: string
  readonly keyPem: string
  readonly credential: string
}

export class FederationJoiner {
  readonly #context: FederationJoinContext
  readonly #onJoined: () => void
  #last: Promise<unknown> = Promise.resolve()
  /** The last invitation that the primary rejected, and the error. The same invitation is not sent again. */
  #refused: { readonly text: string; readonly error: unknown } | undefined
  #lastLogged = ''

  readonly operation = defineWriteOperation({
    name: 'Federation.Join',
    args: FederationJoinRequest,
    reply: FederationJoinReply,
    scope: 'here',
    onLeader: true,
    hasExternalEffects: true,
    callers: (_, { datacenter }) => datacenter,
    authorize: authorizeTrustChange,
    run: async ({ signal, datacenter }, { SecretInvitation }) => {
      const invitation = parseInvitation(SecretInvitation, 'in the request')
      if (this.#hasRedeemed(invitation)) {
        throw joinError('INVITATION_REFUSED', { datacenter, reason: 'it has already been used' })
      }
      await this.#join(invitation, signal() ?? new AbortController().signal)
      return FederationJoinReply.of({ Datacenter: datacenter, Primary: invitation.primary })
    },
  })

  constructor(context: FederationJoinContext, onJoined: () => void) {
    this.#context = context
    this.#onJoined = onJoined
  }

  /** Redeems the invitation in a file, unless it is already redeemed. Failures appear in the federation status.
   * @param path - empty if no file is configured */
  async joinWithFile(path: string, signal: AbortSignal): Promise<void> {
    if (path === '') return recordLeaderTaskProblem(this.#context, TASK, undefined)
    const error = await this.#tryFile(path, signal).catch((thrown: unknown) => thrown)
    if (signal.aborted) return
    const { core } = this.#context
    const hasJoined = core.isPrimary || readState(this.#context, (tx) => tx.trustSecrets.get(REDEEMED)) !== undefined
    await recordLeaderTaskProblem(this.#context, TASK, hasJoined ? undefined : error)
    // After joining, a bad invitation file is not a status problem. Log it anyway, in case an operator is inviting the
    // datacenter again.
    if (!hasJoined || error === undefined || errorMessageOf(error) === this.#lastLogged) return
    this.#lastLogged = errorMessageOf(error)
    const level = errorCodeOf((error as Error).cause) === 'ENOENT' ? 'debug' : 'info'
    core.dependencies.log[level]('ignoring federation.invitation_file', { reason: this.#lastLogged })
  }

  async #tryFile(path: string, signal: AbortSignal): Promise<void> {
    const text = await readSmallFile(path, MAX_INVITATION_CHARACTERS).catch((error: unknown) => {
      const reason = errorCodeOf(error) === 'ENOENT' ? 'the file does not exist' : errorMessageOf(error)
      throw joinError('INVITATION_INVALID', { source: path, reason }, error)
    })
    if (this.#refused?.text === text) throw this.#refused.error
    try {
      const invitation = parseInvitation(text, path)
      const { core } = this.#context
      // A file demotes a primary only in favor of one of its own members, which was promoted in its absence.
      if (
        core.isPrimary &&
        !this.#hasRedeemed(invitation) &&
        !findActiveFederationMember(core.record(), invitation.primary)
      ) {
        const reason = 'is a primary; to make it a secondary, run: hanse federation join'
        throw joinError('JOIN_NOT_POSSIBLE', { datacenter: core.datacenter, reason })
      }
      await this.#join(invitation, signal)
    } catch (error) {
      if (joinError.is(error, 'INVITATION_REFUSED')) this.#refused = { text, error }
      throw error
    }
  }

  #hasRedeemed({ id }: Invitation): boolean {
    return readState(this.#context, (tx) => readJsonSecret<string[]>(tx, REDEEMED))?.includes(id) ?? false
  }

  /** Queues a join attempt. Attempts run one at a time, because the store holds only one pending private key. */
  #join(invitation: Invitation, signal: AbortSignal): Promise<void> {
    const run = this.#last.then(() => (this.#hasRedeemed(invitation) ? undefined : this.#redeem(invitation, signal)))
    this.#last = run.catch(() => undefined)
    return run
  }

  async #redeem(invitation: Invitation, signal: AbortSignal): Promise<void> {
    const { core, domain, outboundOnly } = this.#context
    const { state, clock, log } = core.dependencies
    const { datacenter } = core
    const { id, primary, gateways } = invitation
    this.#check(invitation)
    await activateFederation(core, signal)
    const { keyPem, credential } = await this.#prepare(invitation)
    const request = RedeemInvitationRequest.of({
      ...{ Member: datacenter, InvitationID: id, Secret: invitation.secret },
      ...{ CSR: createServerCsr(keyPem, datacenter, domain), CredentialHash: credentialHash(credential) },
    })
    const { CertPEM, Trust, SecretGossipKeys } = await sendRedeemInvitationRequest(invitation, request, {
      clock,
      signal,
      outboundOnly,
    }).catch(async (error: unknown) => {
      if (joinError.is(error, 'INVITATION_REFUSED')) await state.write((tx) => tx.deleteTrustSecret(PENDING_JOIN))
      throw error
    })
    const isComplete = Trust?.Primary === primary && Trust.ServerCAs?.some(({ ID }) => ID === invitation.caId)
    if (!Trust || !isComplete || !parseFirstCertificate(CertPEM).publicKey.equals(createPublicKey(keyPem))) {
      throw joinError('JOIN_UNREACHABLE', { primary, reason: 'the response does not match the request' })
    }
    const keys = (SecretGossipKeys ?? []).map((key) => parseGossipKey(key).base64)
    await state.write((tx) => {
      enroll(tx, Trust, datacenter)
      storePrimaryLocation(tx, { Datacenter: primary, Gateways: gateways })
      putJsonSecret<IssuedWanCertificate>(tx, WAN_IDENTITY_SECRET_NAME, {
        certPem: CertPEM,
        keyPem,
        receivedAtMs: clock.wallMs(),
      })
      tx.putTrustSecret(MEMBER_CREDENTIAL_SECRET_NAME, credential)
      storeWanKeys(tx, id, keys)
      putJsonSecret(tx, REDEEMED, [...(readJsonSecret<string[]>(tx, REDEEMED) ?? []), id].slice(-MAX_REDEEMED))
      tx.deleteTrustSecret(PENDING_JOIN)
      tx.deleteTrustSecret(PENDING_RENEWAL_SECRET_NAME)
    })
    log.info('joined the federation by invitation', { primary })
    this.#onJoined()
  }

  /** Checks that this datacenter is compatible with the federation, before the single-use invitation is consumed. */
  #check(invitation: Invitation): void {
    const { core, domain, acls } = this.#context
    const { clock, lan, wan, direct } = core.dependencies
    const { datacenter } = core
    if (invitation.datacenter !== datacenter) {
      throw joinError('INVITATION_FOR_OTHER', { invited: invitation.datacenter, datacenter })
    }
    if (clock.wallMs() >= invitation.expiresAtMs && this.#pendingFor(invitation) === undefined) {
      throw joinError('INVITATION_EXPIRED', { datacenter, expiredAt: new Date(invitation.expiresAtMs).toISOString() })
    }
    const impossible = (reason: string) => joinError('JOIN_NOT_POSSIBLE', { datacenter, reason })
    // A primary that was reinstalled without its data invites all declared members, and a secret sync delivers that.
    if (invitation.declared && readState(this.#context, (tx) => tx.trustSecrets.get(REDEEMED)) !== undefined)
      throw impossible('has joined before, so it accepts only an invitation from `hanse federation invite`')
    const peers = readState(this.#context, (tx) => tx.peerings.all().filter(({ IsTerminated }) => !IsTerminated))
    // A member that is invited again keeps its trust domain.
    if (peers.length > 0 && !findActiveFederationMember(core.record(), invitation.primary)) {
      const names = peers.map(({ Name }) => Name).join(', ')
      throw impossible(`has cluster peers (${names}), which know it by its trust domain. Delete the peerings first`)
    }
    const onOff = (isOn: boolean) => (isOn ? 'enabled' : 'disabled')
    if (direct && !invitation.direct) throw impossible('has not set connect.enable_mesh_gateway_wan_federation')
    if (!direct && invitation.direct)
      throw impossible('has set connect.enable_mesh_gateway_wan_federation, but the federation uses no gateways')
    const unfit = ownSettingsRefusal(core) ?? outboundJoinRefusal(this.#context, invitation)
    if (unfit !== undefined || !wan) throw impossible(unfit ?? '')
    if (invitation.domain !== domain) {
      throw impossible(`has the domain "${domain}", but the federation has "${invitation.domain}"`)
    }
    if (invitation.acls !== acls)
      throw impossible(`has ACLs ${onOff(acls)}, but the federation has them ${onOff(!acls)}`)
    if (invitation.encrypted !== wan.encrypted) {
      const [own, other] = [onOff(wan.encrypted), onOff(!wan.encrypted)]
      throw impossible(`has gossip encryption (setting "encrypt") ${own}, but the federation has it ${other}`)
    }
    const servers = lan
      .members()
      .flatMap((member) => (member.status === 'left' ? [] : (parseServerMember(member) ?? [])))
    const unsupported = trustUnsupportedReason(servers)
    if (unsupported !== undefined) throw impossible(`must be upgraded first: ${unsupported}`)
  }

  #pendingFor({ id }: Invitation): PendingJoin | undefined {
    const pending = readState(this.#context, (tx) => readJsonSecret<PendingJoin>(tx, PENDING_JOIN))
    return pending?.invitationId === id ? pending : undefined
  }

  async #prepare(invitation: Invitation): Promise<PendingJoin> {
    const known = this.#pendingFor(invitation)
    if (known) return known
    const { state, random } = this.#context.core.dependencies
    const credential = random.bytes(32).toString('base64url')
    const fresh: PendingJoin = { invitationId: invitation.id, keyPem: generateServerKey(), credential }
    const { value } = await state.write((tx) => {
      const stored = readJsonSecret<PendingJoin>(tx, PENDING_JOIN)
      if (stored?.invitationId === invitation.id) return stored
      putJsonSecret(tx, PENDING_JOIN, fresh)
      return fresh
    })
    return value
  }
}
