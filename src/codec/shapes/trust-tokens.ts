/**
 * Schemas of the RPCs that replace replication tokens and list or delete the tokens that may have been compromised
 * ("exposed").
 */
import { bool, list, string, struct } from '../schema/schema.ts'

/**
 * A datacenter's replication token. The primary datacenter pushes the token in this form, and the receiving
 * datacenter's administrators can read it.
 */
export const ReplicationTokenBody = struct('ReplicationTokenBody', { SecretID: string })
export type ReplicationTokenBody = ReturnType<typeof ReplicationTokenBody.of>

const ExposedToken = struct('ExposedToken', { AccessorID: string, Description: string, Local: bool })

/**
 * A datacenter's tokens and auth methods that may be compromised, because they existed before `rotate -compromised`. An
 * object stays on this list until it is replaced or the operator chooses to keep it.
 */
export const CompromisedCredentials = struct('ExposedObjects', {
  Datacenter: string,
  Tokens: list(ExposedToken),
  AuthMethods: list(string),
})
export type CompromisedCredentials = ReturnType<typeof CompromisedCredentials.of>

const exposureDecision = {
  DeleteTokens: bool,
  DeleteAuthMethods: bool,
  /**
   * If true, the tokens and auth methods that this request does not delete are no longer listed as possibly
   * compromised.
   */
  Keep: bool,
}
/** The body of PUT /v1/federation/exposed. */
export const CredentialCleanupBody = struct('ExposureDecision', exposureDecision)
/** Deletes or keeps one datacenter's possibly compromised tokens and auth methods. */
export const CredentialCleanupRequest = struct('ExposureRequest', {
  Datacenter: string,
  ...exposureDecision,
  Token: string,
})
export type CredentialCleanupRequest = ReturnType<typeof CredentialCleanupRequest.of>
