/**
 * Promotion with a key that the operator keeps outside the clusters.
 *
 * The trust record has only the public key. The CLI requests a draft from the candidate, signs it, and sends it back with
 * the verifier of a new management token. No secret reaches the candidate, which may be compromised.
 */

import { buildManagementToken, formatGoTimestamp, promotionOptionsMessage, verifyTokenSignature } from '#acl'
import { HOUR_MS, uuid } from '#base'
import { activeFederationMembers } from '#ca'
import {
  type ACLTokenVerifier,
  Empty,
  PreparePromotionRequest,
  type PromotionNotice,
  PromotionProof,
  type PromotionReadiness,
  SignedPromotionReply,
  SignedPromotionRequest,
} from '#codec'
import { type CallContext, defineWriteOperation, requireNoWriteFence } from '#endpoints'
import type { ReadTx } from '#state'
import { productOf, serversWithout } from '../../wan/servers.ts'
import type { TrustCore } from '../trust-core.ts'
import { promotionError } from './errors.ts'
import {
  latestPromotionNotice,
  PROMOTION_KEY_ACCESSOR,
  promotionSigner,
  sharedClusterId,
  unauthorizedPromotionReason,
} from './notice.ts'
import { isOutboundOnlyMember } from './outbound-only.ts'
import {
  announce,
  checkVaultRoot,
  type PromoteDependencies,
  requireCandidate,
  requireLastingToken,
  requireReplaceable,
} from './promote.ts'

/** The trust secret with the signature of the last promotion that has created its management token. */
const WITH_TOKEN = 'promotion-with-token'
const TOKEN_DESCRIPTION = 'Management token from hanse federation promote'

const isVerifier = ({ LookupHash, PublicKey }: ACLTokenVerifier) =>
  [LookupHash, PublicKey].every((each) => /^[\w+/=-]{43,64}$/.test(each))

/** Declares the RPC that replaces the promotion key. */
export const preparePromotionOperation = (core: TrustCore) =>
  defineWriteOperation({
    name: 'Federation.PreparePromotion',
    args: PreparePromotionRequest,
    reply: Empty,
    // Never forwarded, because a secondary could substitute its own key.
    scope: 'here',
    callers: (_, { datacenter }) => datacenter,
    authorize(_, permissions) {
      permissions.need(permissions.allows.aclWrite(), 'acl:write')
      permissions.need(permissions.allows.operatorWrite(), 'operator:write')
    },
    async run({ state, acl, permissions, datacenter }, { Key }) {
      const refused = (reason: string) => promotionError('PROMOTION_NOT_PREPARED', { reason })
      core.requireRecord()
      if (!acl.enabled) throw refused('ACLs are disabled, so a promotion needs no key')
      const [without] = serversWithout(core.dependencies.wan?.members() ?? [], 'hanseExtensions')
      if (without)
        throw refused(`a server of "${without.datacenter}" runs ${productOf(without)}, and would ignore the key`)
      if (!isVerifier(Key)) throw refused('the request has no valid public key')
      await state.write((tx) => {
        if (tx.federationTrust()?.Primary !== datacenter) throw refused(`"${datacenter}" is not the primary`)
        if (tx.aclTokens.get(permissions.accessor)?.Local !== false) throw refused('the token is not global')
        requireNoWriteFence(tx, datacenter)
        tx.updateFederationTrust((trust) => ({ ...trust, PromotionKey: Key }))
      })
      return Empty.of()
    },
  })

/** Declares the RPC that drafts a promotion of this datacenter, and carries it out once the CLI has signed it. */
export const signedPromotionOperation = (parts: PromoteDependencies) =>
  defineWriteOperation({
    name: 'Federation.PromoteSigned',
    args: SignedPromotionRequest,
    reply: SignedPromotionReply,
    scope: 'here',
    onLeader: true,
    callers: (_, { datacenter }) => datacenter,
    publicReason: 'the request is signed with the promotion key or a global token',
    run: (context, args) => promoteSigned(parts, context, args),
  })

async function promoteSigned(parts: PromoteDependencies, context: CallContext, args: SignedPromotionRequest) {
  const { core } = parts
  const { state, datacenter: candidate } = context
  const trust = core.requireRecord()
  const invalid = (reason: string) => promotionError('PROMOTION_INVALID', { candidate, reason })
  if (!context.acl.enabled) throw invalid('ACLs are disabled, so omit -key-file')
  const AccessorID = state.read((tx) => accessorOf(tx, args.SignerHash)).value
  if (AccessorID === undefined) throw promotionError('PROMOTION_KEY_UNKNOWN', { candidate })
  if (args.Candidate !== candidate) throw invalid('with -key-file, send the command to the datacenter to be promoted')
  if (args.NewToken && !isVerifier(args.NewToken)) throw invalid('the new token is malformed')
  const { ID: MemberID } = requireCandidate(core, trust, candidate)
  const { At, Signature } = args
  const proof = PromotionProof.of({ From: trust.Primary, MemberID, PrimaryLost: true, AccessorID, At, Signature })
  // An interrupted command resumes with the promotion that it has already made.
  const isDone = trust.Primary === candidate
  const notice = isDone
    ? latestPromotionNotice(trust)
    : { Primary: candidate, Epoch: trust.Epoch + 1, Promotion: proof }
  if (notice?.Promotion.AccessorID !== AccessorID) throw invalid('it is already the primary')
  if (isDone && context.clock.wallMs() - Date.parse(notice.Promotion.At) > HOUR_MS)
    throw invalid('it has been the primary for more than an hour')
  if (Signature === '') return SignedPromotionReply.of({ Draft: notice, ClusterID: state.read(sharedClusterId).value })

  state.read((tx) => requireSigned(tx, context, notice, args))
  const root = isDone ? {} : await checkVaultRoot(parts, trust, candidate, args.Force)
  if (!isDone) await requireReplaceable(parts, trust, candidate, args.Force)
  const Result = await announce(parts, notice, isDone ? '' : trust.Primary, root)
  await createManagementToken(context, notice, args)
  return SignedPromotionReply.of({ Result })
}

const accessorOf = (tx: ReadTx, hash: string): string | undefined =>
  tx.federationTrust()?.PromotionKey?.LookupHash === hash
    ? PROMOTION_KEY_ACCESSOR
    : tx.aclTokens.byLookupHash(hash)?.AccessorID

/** Every member learns the promotion's signature, so the options and the new token have their own. */
function requireSigned(tx: ReadTx, { acl, clock }: CallContext, notice: PromotionNotice, args: SignedPromotionRequest) {
  const signer = promotionSigner(tx, notice)
  const message = promotionOptionsMessage(sharedClusterId(tx), notice, args)
  const reason =
    signer && verifyTokenSignature(signer, 'promotion', message, args.OptionsSignature)
      ? unauthorizedPromotionReason(tx, notice, { acl, wallMs: clock.wallMs() })
      : 'the signature of the request is invalid'
  if (reason !== undefined) throw promotionError('PROMOTION_UNAUTHORIZED', { candidate: notice.Primary, reason })
  if (!args.Force) requireLastingToken(tx, notice)
}

/** Creates at most one token for each promotion, so that the key gives no access to a running primary. */
async function createManagementToken(context: CallContext, notice: PromotionNotice, args: SignedPromotionRequest) {
  const { state, clock, random, datacenter: candidate } = context
  const { NewToken: Verifier } = args
  const conflict = (reason: string) => promotionError('PROMOTION_CONFLICT', { candidate, reason })
  await state.write((tx) => {
    const trust = tx.federationTrust()
    if (trust?.Primary !== candidate || trust.Epoch !== notice.Epoch) throw conflict('the primary has changed again')
    requireSigned(tx, context, notice, args)
    const isFirst = tx.trustSecrets.get(WITH_TOKEN) !== notice.Promotion.Signature
    if (!Verifier || tx.aclTokens.byLookupHash(Verifier.LookupHash)) return
    if (!isFirst) throw conflict('it is already the primary, and its promotion has created another management token')
    const createTime = formatGoTimestamp(clock.wallMs())
    const token = buildManagementToken({
      accessor: uuid(random),
      secret: '',
      description: TOKEN_DESCRIPTION,
      createTime,
    })
    tx.putAclToken({ ...token, Verifier })
    tx.putTrustSecret(WITH_TOKEN, notice.Promotion.Signature)
  })
}

/** Returns whether a promotion is prepared, and who could take over; null without a secondary. */
export function readPromotionReadiness(core: TrustCore): PromotionReadiness | null {
  const trust = core.record()
  const secondaries = activeFederationMembers(trust).filter(({ Datacenter }) => Datacenter !== trust?.Primary)
  if (!trust || secondaries.length === 0) return null
  const { acl } = core.endpoints
  const candidates = secondaries.filter(({ Datacenter, Lost, Absent, CredentialHashes }) => {
    // Only the primary has reports. A member with a credential always replicates tokens.
    const servers = Datacenter === core.datacenter ? [core.ownReport()] : core.reportOf(Datacenter)?.Servers
    const hasTokens = servers?.every(({ LacksTokens }) => !LacksTokens) ?? Boolean(CredentialHashes?.length)
    if (trust.VaultRootID !== '' && servers?.some(({ HasVault }) => !HasVault)) return false
    const isAlive = core.view.serversOf(Datacenter).some(({ status }) => status === 'alive')
    return isAlive && !Lost && !Absent && (hasTokens || !acl.enabled) && !isOutboundOnlyMember(core, Datacenter)
  })
  const isSupported = secondaries.every(({ Unsupported, Absent }) => Absent || Unsupported === '')
  return {
    Prepared: !acl.enabled || trust.PromotionKey !== null,
    Candidates: isSupported ? candidates.map(({ Datacenter }) => Datacenter).sort() : [],
  }
}
