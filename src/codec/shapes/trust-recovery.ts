/**
 * Schemas for recovering a federation: trust summaries, and promotions that the CLI signs.
 */
import { bool, bytes, list, map, pointer, string, struct, time, uint } from '../schema/schema.ts'
import { ACLTokenVerifier } from './acl.ts'
import { TrustHistory } from './trust.ts'
import { PromoteDatacenterReply, PromotionNotice } from './trust-promotion.ts'

/** What one datacenter knows of the federation's trust. */
export const TrustSummary = struct('TrustSummary', {
  Datacenter: string,
  Primary: string,
  Epoch: uint,
  Notice: pointer(PromotionNotice),
  History: pointer(TrustHistory),
  /** All current and former members. */
  Known: list(string),
  /** The datacenters that have left or were evicted. */
  Removed: list(string),
  /** When each datacenter was removed or, if it is a member, has joined. */
  Since: map(time),
  /** Hashes of the WAN gossip keys. */
  GossipKeys: list(string),
  HasPromotionKey: bool,
  /** A hash of the epoch, the CAs, the promotion key and the last compromise. */
  Authorities: string,
  CannotTakeOver: bool,
})
export type TrustSummary = ReturnType<typeof TrustSummary.of>

/** Requests a TrustSummary. `Proof` is an HMAC of `Nonce`. */
export const TrustSummaryRequest = struct('TrustSummaryRequest', { Nonce: string, Proof: string })
export type TrustSummaryRequest = ReturnType<typeof TrustSummaryRequest.of>

/** An encoded TrustSummary and its HMAC; empty if the request's proof was invalid. */
export const TrustSummaryReply = struct('TrustSummaryReply', { Summary: bytes, Proof: string })
export type TrustSummaryReply = ReturnType<typeof TrustSummaryReply.of>

/** Sets the public part of the promotion key. */
export const PreparePromotionRequest = struct('PreparePromotionRequest', { Key: ACLTokenVerifier, Token: string })
export type PreparePromotionRequest = ReturnType<typeof PreparePromotionRequest.of>

/** Requests the draft of a promotion or, with the signatures, carries it out. It contains no secret. */
export const SignedPromotionRequest = struct('SignedPromotionRequest', {
  Candidate: string,
  /** The lookup hash of the promotion key or token. */
  SignerHash: string,
  Force: bool,
  At: time,
  Signature: string,
  /** The management token that the new primary creates. */
  NewToken: pointer(ACLTokenVerifier),
  OptionsSignature: string,
})
export type SignedPromotionRequest = ReturnType<typeof SignedPromotionRequest.of>

/** A draft with the cluster ID to sign, or the result. */
export const SignedPromotionReply = struct('SignedPromotionReply', {
  Draft: pointer(PromotionNotice),
  ClusterID: string,
  Result: pointer(PromoteDatacenterReply),
})
export type SignedPromotionReply = ReturnType<typeof SignedPromotionReply.of>

/** Whether a promotion would need nothing from the primary, and which running members could take over. */
export const PromotionReadiness = struct('PromotionReadiness', { Prepared: bool, Candidates: list(string) })
export type PromotionReadiness = ReturnType<typeof PromotionReadiness.of>
