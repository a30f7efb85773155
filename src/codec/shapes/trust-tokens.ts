/**
 * Schemas of the RPCs that replace replication tokens and deal with exposed tokens.
 */
import { bool, list, string, struct } from '../schema/schema.ts'

/** A datacenter's replication token, which the primary pushes to it, and which its administrators may read. */
export const ReplicationTokenBody = struct('ReplicationTokenBody', { SecretID: string })
export type ReplicationTokenBody = ReturnType<typeof ReplicationTokenBody.of>

const ExposedToken = struct('ExposedToken', { AccessorID: string, Description: string, Local: bool })

/** What existed in a datacenter before `rotate -compromised`, and has been neither replaced nor kept since. */
export const ExposedObjects = struct('ExposedObjects', {
  Datacenter: string,
  Tokens: list(ExposedToken),
  AuthMethods: list(string),
})
export type ExposedObjects = ReturnType<typeof ExposedObjects.of>

const exposureDecision = {
  DeleteTokens: bool,
  DeleteAuthMethods: bool,
  /** Whether whatever is not deleted stays, and no longer counts as exposed. */
  Keep: bool,
}
/** The body of PUT /v1/federation/exposed. */
export const ExposureDecision = struct('ExposureDecision', exposureDecision)
/** A decision on the exposed objects of one datacenter. */
export const ExposureRequest = struct('ExposureRequest', { Datacenter: string, ...exposureDecision, Token: string })
export type ExposureRequest = ReturnType<typeof ExposureRequest.of>
