/**
 * Schemas of the RPCs that plan, start and observe a rotation of the federation's trust material.
 */
import { bool, list, pointer, string, struct } from '../schema/schema.ts'
import { TrustRotation } from './trust.ts'

const rotationChoice = {
  /** "gossip", "server-ca", "mesh-root", "replication" or "all". */
  Target: string,
  Compromised: bool,
}

/**
 * A datacenter that will receive new keys or credentials in a rotation, and the mesh gateway addresses through which
 * the primary datacenter reaches it.
 */
export const RotationRecipient = struct('RotationRecipient', {
  Datacenter: string,
  JoinedBy: string,
  Gateways: list(string),
  /** Whether it is reached through its tunnels, and so needs no address. */
  OutboundOnly: bool,
})
export type RotationRecipient = ReturnType<typeof RotationRecipient.of>

/** A datacenter that blocks the rotation of one kind of trust material (`Target`), with the reason. */
export const RotationBlocker = struct('RotationObstacle', { Target: string, Datacenter: string, Reason: string })
export type RotationBlocker = ReturnType<typeof RotationBlocker.of>

/** The result of a dry run of a rotation request: its steps, recipients and blockers. */
export const RotationPlan = struct('RotationPlan', {
  /**
   * "start" if no rotation is in progress. Otherwise the request joins the running rotation ("attach"), runs after it
   * ("queue") or replaces it ("supersede").
   */
  Action: string,
  Targets: list(string),
  /** The steps that are left once the request has been accepted. */
  Steps: list(string),
  Recipients: list(RotationRecipient),
  /**
   * A hash of `Recipients`. The client sends it with the rotation request, which is rejected if the recipients have
   * changed since the operator reviewed the plan.
   */
  RecipientsDigest: string,
  PreventedBy: list(RotationBlocker),
  Revokes: list(string),
  /** Whether the request must contain the secret of a new management token. */
  ReplacesManagementToken: bool,
})
export type RotationPlan = ReturnType<typeof RotationPlan.of>

/**
 * Queries the status of the current or most recent rotation. If `Target` is set, the reply also has the plan for that
 * target.
 */
export const RotationStatusRequest = struct('RotationStatusRequest', {
  Datacenter: string,
  Token: string,
  ...rotationChoice,
})
export type RotationStatusRequest = ReturnType<typeof RotationStatusRequest.of>

/** The response of `/v1/federation/rotation`. */
export const RotationStatus = struct('RotationStatus', {
  /** The rotation that is in progress, or the last one. */
  Rotation: pointer(TrustRotation),
  /** The manual steps that the operator must take after the rotation. */
  Remaining: list(string),
  Plan: pointer(RotationPlan),
})
export type RotationStatus = ReturnType<typeof RotationStatus.of>

const rotateBody = {
  ...rotationChoice,
  /** The `RecipientsDigest` of the plan that the operator approved. Optional. */
  RecipientsDigest: string,
  /**
   * The secret of the new management token, a random UUID. The client generates the secret so that it can be saved
   * before any existing token is revoked.
   */
  ManagementSecretID: string,
}

/** The body of PUT /v1/federation/rotation. */
export const StartRotationBody = struct('RotateBody', rotateBody)
export type StartRotationBody = ReturnType<typeof StartRotationBody.of>

/** Requests that the primary datacenter start a rotation of trust material. */
export const StartRotationRequest = struct('RotateRequest', { Datacenter: string, Token: string, ...rotateBody })
export type StartRotationRequest = ReturnType<typeof StartRotationRequest.of>
