/**
 * Schemas of the reports that the Kubernetes controller sends to the servers during a credential rotation. A report
 * lists the Kubernetes Secrets that are not yet up to date.
 */
import { bool, jsonOmitEmpty, list, pointer, string, struct } from '../schema/schema.ts'
import { TrustRotation } from './trust.ts'

const check = {
  /**
   * The value of `SecretsStatus.Step` that the controller read before it checked whether the Secrets are up to date.
   */
  Step: string,
  /** The outdated Secrets that the rotation should wait for, each with the reason. */
  StaleSecrets: list(string),
  /** Whether the release's CA is in a Secret that the controller may not change, so that `rotate local-ca` skips it. */
  KeepsLocalCA: jsonOmitEmpty(bool),
}

/** The Kubernetes controller's report of which Secrets are outdated at one step of a rotation. */
export const StaleSecretsReport = struct('SecretsCheck', check)
export type StaleSecretsReport = ReturnType<typeof StaleSecretsReport.of>

/** Stores the Kubernetes controller's report of outdated Secrets on the servers. */
export const StaleSecretsReportRequest = struct('SecretsCheckRequest', {
  Token: string,
  ...check,
  /** If true, deletes the stored report instead. Used when the datacenter no longer has a controller. */
  Forget: bool,
})
export type StaleSecretsReportRequest = ReturnType<typeof StaleSecretsReportRequest.of>

/** Asks a datacenter for its `SecretsStatus`. */
export const SecretsStatusRequest = struct('SecretsStatusRequest', { Token: string })
export type SecretsStatusRequest = ReturnType<typeof SecretsStatusRequest.of>

/** The progress of a rotation, and whether a datacenter's Kubernetes Secrets are up to date with it. */
export const SecretsStatus = struct('SecretsStatus', {
  /** The rotation that is in progress, or the last one. */
  Rotation: pointer(TrustRotation),
  /** Identifies the current step of the rotation; empty if none is in progress. */
  Step: string,
  /** The controller's latest check; null if no controller has ever sent one. */
  Check: pointer(StaleSecretsReport),
})
export type SecretsStatus = ReturnType<typeof SecretsStatus.of>
