/**
 * Signs, verifies and orders promotions. Pure.
 *
 * A datacenter cannot ask a lost primary whether a promotion is genuine, and must not trust a secondary's unproven
 * claim. So the operator's global token signs the promotion, and each datacenter verifies the signature with its own
 * replica of that token. The signature covers the cluster ID, the candidate's member ID and the epoch, so it is valid
 * in one federation, for one membership, and only until the next promotion.
 */

import {
  AuthorizerCache,
  isTokenExpired,
  policiesForDatacenter,
  promotionMessage,
  signWithToken,
  type VerifiableToken,
  verifyTokenSignature,
} from '#acl'
import { MINUTE_MS } from '#base'
import { findActiveFederationMember, isFormerFederationMember } from '#ca'
import type { FederationTrust, PromotionNotice } from '#codec'
import { type AclSettingsAndTokens, expandTokenLinks } from '#endpoints'
import type { ReadTx } from '#state'
import { isDatacenterName } from '../registration.ts'

/** Limits how far one promotion raises the epoch, so that nobody can exhaust the number range. */
const MAX_EPOCH_STEP = 1_000
const MAX_FIELD_LENGTH = 128
const MAX_CLOCK_SKEW_MS = 10 * MINUTE_MS
/** The `AccessorID` of a promotion that the promotion key has signed (prepared.ts). */
export const PROMOTION_KEY_ACCESSOR = 'promotion-key'

/** What a datacenter needs, besides its store, to verify a promotion. */
export interface PromotionVerificationContext {
  readonly acl: Pick<AclSettingsAndTokens, 'enabled' | 'defaultPolicy'>
  readonly wallMs: number
}

/** Returns the latest promotion in the trust record, or null if there has been none. */
export function latestPromotionNotice(trust: FederationTrust | undefined): PromotionNotice | null {
  return trust?.Promotion ? { Primary: trust.Primary, Epoch: trust.Epoch, Promotion: trust.Promotion } : null
}

/**
 * Whether a promotion supersedes the promotion in a trust record. Of two concurrent promotions, which have the same
 * epoch, every datacenter picks the later one.
 */
export function isNewerPromotion(
  notice: PromotionNotice,
  known: Pick<FederationTrust, 'Primary' | 'Epoch' | 'Promotion'>,
) {
  if (notice.Epoch !== known.Epoch) return notice.Epoch > known.Epoch
  if (known.Promotion === null || notice.Primary === known.Primary) return false
  const laterMs = Date.parse(notice.Promotion.At) - Date.parse(known.Promotion.At)
  return laterMs === 0 ? notice.Primary < known.Primary : laterMs > 0
}

/** The cluster ID as secondaries know it, from the trust domain. Only the first primary keeps a `cluster_id`'s capitals. */
export const sharedClusterId = (tx: ReadTx): string => tx.caRoots()?.ClusterID.toLowerCase() ?? ''

const signedPart = (tx: ReadTx, notice: PromotionNotice): Buffer => promotionMessage(sharedClusterId(tx), notice)

/** Returns the token or promotion key that a promotion names, if this datacenter has it. */
export function promotionSigner(tx: ReadTx, { Promotion }: PromotionNotice): VerifiableToken | undefined {
  if (Promotion.AccessorID !== PROMOTION_KEY_ACCESSOR) return tx.aclTokens.get(Promotion.AccessorID)
  const Verifier = tx.federationTrust()?.PromotionKey
  return Verifier ? { SecretID: '', Verifier } : undefined
}

/** Signs a promotion with an ACL token. @param secret - the SecretID of the token in `notice.Promotion.AccessorID` */
export function signPromotionNotice(tx: ReadTx, notice: PromotionNotice, secret: string): PromotionNotice {
  const Signature = signWithToken(secret, 'promotion', signedPart(tx, notice))
  return { ...notice, Promotion: { ...notice.Promotion, Signature } }
}

/** Validates a promotion's fields, but not its signature. Returns why it is invalid, or undefined if it is valid. */
export function invalidPromotionReason(trust: FederationTrust, { Primary, Epoch, Promotion }: PromotionNotice) {
  const { From, AccessorID, MemberID, Signature } = Promotion
  const isShort = [AccessorID, MemberID, Signature].every(({ length }) => length <= MAX_FIELD_LENGTH)
  if (!isDatacenterName(Primary) || !isDatacenterName(From) || From === Primary || !isShort)
    return 'the promotion notice is malformed'
  if (Epoch > trust.Epoch + MAX_EPOCH_STEP)
    return `the epoch in the promotion notice exceeds the current epoch by more than ${MAX_EPOCH_STEP}`
  // Reject the member ID of a former member. Allow an unknown ID, because that member may have joined while this
  // datacenter was unreachable.
  const named = trust.Members?.find(({ ID }) => ID === MemberID)
  if (named && named !== findActiveFederationMember(trust, Primary))
    return `"${Primary}" is no longer a member of the federation`
  return undefined
}

/** Returns why a promotion is not authorized, or undefined if it is. */
export function unauthorizedPromotionReason(
  tx: ReadTx,
  notice: PromotionNotice,
  { acl, wallMs }: PromotionVerificationContext,
) {
  const trust = tx.federationTrust()
  // Without ACLs there is no token to verify, and every member can already change everything, so membership is enough.
  if (!acl.enabled) {
    const isMember = findActiveFederationMember(trust, notice.Primary)?.ID === notice.Promotion.MemberID
    return isMember ? undefined : `"${notice.Primary}" is not a member of the federation`
  }
  const token = tx.aclTokens.get(notice.Promotion.AccessorID)
  const signer = promotionSigner(tx, notice)
  if (signer === undefined)
    return 'the token that signed the promotion is not replicated to the datacenter that must verify the signature'
  if (token && (token.Local || isTokenExpired(token, wallMs)))
    return 'the token that signed the promotion is local or has expired'
  if (!verifyTokenSignature(signer, 'promotion', signedPart(tx, notice), notice.Promotion.Signature)) {
    return 'the signature of the promotion is invalid'
  }
  // Also check by datacenter name: an evicted datacenter may still have a token, and could pass
  // invalidPromotionReason() with an invented member ID.
  if (isFormerFederationMember(trust, notice.Primary))
    return `"${notice.Primary}" is no longer a member of the federation`
  // The candidate drafts the epoch that the CLI signs, and must not get a signature for use after a later promotion.
  const previousMs = Math.min(Date.parse(trust?.Promotion?.At ?? '') || 0, wallMs)
  if (notice.Promotion.PrimaryLost && Date.parse(notice.Promotion.At) < previousMs - MAX_CLOCK_SKEW_MS)
    return 'it was signed before the previous promotion'
  if (!token) return notice.Promotion.PrimaryLost ? undefined : 'the promotion key can only replace a lost primary'
  // Evaluate the token's permissions as they apply in the primary, because a secondary may write policies that apply to
  // itself.
  const policies = policiesForDatacenter(expandTokenLinks(tx, token).policies, trust?.Primary ?? '')
  const allows = new AuthorizerCache(acl).of(policies)
  const isOperator = allows.aclWrite() && allows.operatorWrite()
  return isOperator ? undefined : 'the token that signed the promotion lacks acl:write or operator:write in the primary'
}
