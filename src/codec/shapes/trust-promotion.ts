/**
 * Schemas of the RPCs behind `hanse federation promote`.
 */
import { bool, list, map, pointer, string, struct, uint } from '../schema/schema.ts'
import { Promotion, RotationWait } from './trust.ts'

/** The part of the trust record that names the primary. It is signed, so any member may pass it on. */
export const PromotionNotice = struct('PromotionNotice', { Primary: string, Epoch: uint, Promotion })
export type PromotionNotice = ReturnType<typeof PromotionNotice.of>

/** The sender's latest promotion, if it knows one. */
export const PromotionRequest = struct('PromotionRequest', { Notice: pointer(PromotionNotice) })
export type PromotionRequest = ReturnType<typeof PromotionRequest.of>

/** A datacenter's response in an exchange of promotion notices. */
export const PromotionReply = struct('PromotionReply', {
  /** The receiver's latest promotion, after it has considered the sender's. */
  Notice: pointer(PromotionNotice),
  /** Why the receiver has not accepted the sender's promotion, although that promotion is newer. */
  Refusal: string,
})
export type PromotionReply = ReturnType<typeof PromotionReply.of>

/** What a secondary has replicated of one type of record. */
export const ReplicaProgress = struct('ReplicaProgress', {
  /** The primary's index in the last successful round; 0 if there has been none since the leader took over. */
  Index: uint,
  /** Equal in two datacenters that have the same records. */
  Digest: string,
})
export type ReplicaProgress = ReturnType<typeof ReplicaProgress.of>

/** Asks a secondary for its `ReplicaState`. */
export const ReplicaStateRequest = struct('ReplicaStateRequest', {
  /** Whether to replicate everything that the primary has first. Only the primary may ask for that. */
  CatchUp: bool,
})
export type ReplicaStateRequest = ReturnType<typeof ReplicaStateRequest.of>

/** How complete a secondary's replica of the primary's data is. */
export const ReplicaState = struct('ReplicaState', {
  Primary: string,
  PrimaryResponds: bool,
  /** The version of the trust record. */
  Epoch: uint,
  Version: uint,
  /** Whether ACLs are enabled and global tokens are not replicated. */
  LacksTokens: bool,
  /** Why the replica is known to be incomplete; empty if nothing is known against it. */
  Lag: string,
  Types: map(ReplicaProgress),
})
export type ReplicaState = ReturnType<typeof ReplicaState.of>

const promoteFields = {
  /** The datacenter to promote; empty for the one that receives the request. */
  Candidate: string,
  /** Whether to promote without the primary, which is refused while the primary responds. */
  PrimaryLost: bool,
  /** With `PrimaryLost`, whether to promote a candidate that lags, or against what other secondaries report. */
  Force: bool,
}

/** The body of `PUT /v1/federation/promote`. */
export const PromoteBody = struct('PromoteBody', promoteFields)
export type PromoteBody = ReturnType<typeof PromoteBody.of>

/** A `PromoteBody` with the caller's token, as servers forward it. */
export const PromoteRequest = struct('PromoteRequest', { ...promoteFields, Token: string })
export type PromoteRequest = ReturnType<typeof PromoteRequest.of>

/** The result of a promotion. */
export const PromoteReply = struct('PromoteReply', {
  Primary: string,
  Epoch: uint,
  /** The previous primary; empty if the candidate was the primary already. */
  From: string,
  /** The other members that follow the new primary, and those that do not yet. */
  Following: list(string),
  Pending: list(RotationWait),
})
export type PromoteReply = ReturnType<typeof PromoteReply.of>
