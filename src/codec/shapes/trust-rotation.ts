/**
 * Schemas of the RPCs that plan, start and observe a rotation of the federation's trust material.
 */
import { bool, list, pointer, string, struct } from '../schema/schema.ts'
import { Rotation } from './trust.ts'

const rotationChoice = {
  /** "gossip", "server-ca", "mesh-root", "replication" or "all". */
  Target: string,
  Compromised: bool,
}

/** A datacenter that will receive new material, and the addresses at which the primary reaches it. */
export const RotationRecipient = struct('RotationRecipient', {
  Datacenter: string,
  JoinedBy: string,
  Gateways: list(string),
})
export type RotationRecipient = ReturnType<typeof RotationRecipient.of>

/** A datacenter that prevents the rotation of one target. */
export const RotationObstacle = struct('RotationObstacle', { Target: string, Datacenter: string, Reason: string })
export type RotationObstacle = ReturnType<typeof RotationObstacle.of>

/** What a request to rotate would do. */
export const RotationPlan = struct('RotationPlan', {
  /** "start", or what happens to the rotation in progress: "attach", "queue" or "supersede". */
  Action: string,
  Targets: list(string),
  /** The steps that are left once the request has been accepted. */
  Steps: list(string),
  Recipients: list(RotationRecipient),
  /** Identifies `Recipients`, so that a request can be refused if they have changed since the operator saw them. */
  RecipientsDigest: string,
  PreventedBy: list(RotationObstacle),
  Revokes: list(string),
  /** Whether the request must contain the secret of a new management token. */
  ReplacesManagementToken: bool,
})
export type RotationPlan = ReturnType<typeof RotationPlan.of>

/** Reads the rotation. If `Target` is set, the reply also has the plan for that target. */
export const RotationStatusRequest = struct('RotationStatusRequest', {
  Datacenter: string,
  Token: string,
  ...rotationChoice,
})
export type RotationStatusRequest = ReturnType<typeof RotationStatusRequest.of>

/** The response of `/v1/federation/rotation`. */
export const RotationStatus = struct('RotationStatus', {
  /** The rotation that is in progress, or the last one. */
  Rotation: pointer(Rotation),
  /** What the operator has to do after that rotation. */
  Remaining: list(string),
  Plan: pointer(RotationPlan),
})
export type RotationStatus = ReturnType<typeof RotationStatus.of>

const rotateBody = {
  ...rotationChoice,
  /** Optional: the value in the plan that the operator has approved. */
  RecipientsDigest: string,
  /** A random UUID. The client chooses it, so that the client can store it before any token is revoked. */
  ManagementSecretID: string,
}

/** The body of PUT /v1/federation/rotation. */
export const RotateBody = struct('RotateBody', rotateBody)
export type RotateBody = ReturnType<typeof RotateBody.of>

/** Asks the primary for a rotation. */
export const RotateRequest = struct('RotateRequest', { Datacenter: string, Token: string, ...rotateBody })
export type RotateRequest = ReturnType<typeof RotateRequest.of>
