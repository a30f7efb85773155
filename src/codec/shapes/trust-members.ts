/**
 * Schemas of the RPCs that replicate the trust record and collect the members' reports.
 */
import { pointer, string, struct, uint } from '../schema/schema.ts'
import { FederationTrust, MemberReport } from './trust.ts'

/** The fields with which a member authenticates in the primary, together with its server certificate. */
export const memberRequest = {
  Datacenter: string,
  /** The calling datacenter. */
  Member: string,
  /** The member credential, or the replication token of a member that has no credential. */
  Token: string,
}

/** A blocking read of the trust record. */
export const TrustRecordRequest = struct('TrustRecordRequest', {
  ...memberRequest,
  /** The digest of the last reply. The primary responds as soon as its record has another digest. */
  Digest: string,
  /** The record that the member has. */
  Primary: string,
  Epoch: uint,
  Version: uint,
})
export type TrustRecordRequest = ReturnType<typeof TrustRecordRequest.of>

export const TrustRecordReply = struct('TrustRecordReply', { Trust: pointer(FederationTrust), Digest: string })
export type TrustRecordReply = ReturnType<typeof TrustRecordReply.of>

export const MemberReportRequest = struct('MemberReportRequest', { ...memberRequest, Report: MemberReport })
export type MemberReportRequest = ReturnType<typeof MemberReportRequest.of>
