/**
 * Schemas with which a Kubernetes controller tells its servers whether its Secrets have kept up with a rotation.
 */
import { bool, list, pointer, string, struct } from '../schema/schema.ts'
import { Rotation } from './trust.ts'

const check = {
  /** The value of `SecretsStatus.Step` that the controller read before it compared the Secrets. */
  Step: string,
  /** The Secrets that the rotation should wait for, each with the reason. */
  StaleSecrets: list(string),
}

/** The result of a controller's comparison. */
export const SecretsCheck = struct('SecretsCheck', check)
export type SecretsCheck = ReturnType<typeof SecretsCheck.of>

/** Stores a Kubernetes controller's check of its Secrets. */
export const SecretsCheckRequest = struct('SecretsCheckRequest', {
  Token: string,
  ...check,
  /** Deletes the stored check, because the datacenter has no controller any more. */
  Forget: bool,
})
export type SecretsCheckRequest = ReturnType<typeof SecretsCheckRequest.of>

/** Asks a datacenter for its `SecretsStatus`. */
export const SecretsStatusRequest = struct('SecretsStatusRequest', { Token: string })
export type SecretsStatusRequest = ReturnType<typeof SecretsStatusRequest.of>

/** The progress of a rotation, and how far a datacenter's Kubernetes Secrets have followed it. */
export const SecretsStatus = struct('SecretsStatus', {
  /** The rotation that is in progress, or the last one. */
  Rotation: pointer(Rotation),
  /** Identifies the current step of the rotation; empty if none is in progress. */
  Step: string,
  /** The controller's latest check; null if no controller has ever sent one. */
  Check: pointer(SecretsCheck),
})
export type SecretsStatus = ReturnType<typeof SecretsStatus.of>
