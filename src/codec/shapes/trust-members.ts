/**
 * Schemas of the federation membership RPCs, which replicate the trust record (FederationTrust), deliver each
 * datacenter's status report, and list or remove member datacenters.
 */
import { bool, list, pointer, string, struct, time, uint } from '../schema/schema.ts'
import { queryMeta } from './common.ts'
import { BlockingDatacenter, FederationTrust, MemberTrustReport, TrustRotation } from './trust.ts'

/**
 * The request fields that authenticate a member datacenter to the primary datacenter. The member must also present its
 * server certificate.
 */
export const federationMemberAuthFields = {
  Datacenter: string,
  /** The calling datacenter. */
  Member: string,
  /** The member credential, or the replication token of a member that has no credential. */
  Token: string,
}

/** A blocking query for the primary datacenter's trust record (FederationTrust). */
export const TrustRecordRequest = struct('TrustRecordRequest', {
  ...federationMemberAuthFields,
  /** The digest of the last reply. The primary responds as soon as its record has another digest. */
  Digest: string,
  /** `Primary`, `Epoch` and `Version` identify the trust record that the calling datacenter currently has. */
  Primary: string,
  Epoch: uint,
  Version: uint,
})
export type TrustRecordRequest = ReturnType<typeof TrustRecordRequest.of>

/** The primary's trust record, as a member replicates it. */
export const TrustRecordReply = struct('TrustRecordReply', { Trust: pointer(FederationTrust), Digest: string })
export type TrustRecordReply = ReturnType<typeof TrustRecordReply.of>

/** Delivers a member's report to the primary. */
export const MemberTrustReportRequest = struct('MemberReportRequest', {
  ...federationMemberAuthFields,
  Report: MemberTrustReport,
})
export type MemberTrustReportRequest = ReturnType<typeof MemberTrustReportRequest.of>

/** The body of `PUT /v1/federation/evict` and `PUT /v1/federation/leave`. */
export const RemoveMemberBody = struct('RemoveMemberBody', { Datacenter: string })

/** Removes the datacenter `Member` from the federation. */
export const RemoveMemberRequest = struct('RemoveMemberRequest', { Datacenter: string, Token: string, Member: string })
export type RemoveMemberRequest = ReturnType<typeof RemoveMemberRequest.of>

/** The result of removing a datacenter with `federation evict` or `federation leave`. */
export const RemoveMemberReply = struct('RemovedMember', {
  Datacenter: string,
  /** "evicted" or "left". */
  Status: string,
  /** Whether the datacenter already had this status. */
  Repeated: bool,
  /** The credentials and access that the datacenter has lost, as phrases to show to the operator. */
  Revoked: list(string),
  /** The members that have not applied the change. */
  NotApplied: list(BlockingDatacenter),
  /** The manual follow-up steps, as sentences to show to the operator. */
  Remaining: list(string),
})
export type RemoveMemberReply = ReturnType<typeof RemoveMemberReply.of>

/** A security feature of the federation: whether it is in effect and, if not, which datacenters block it. */
export const SecurityFeatureStatus = struct('Protection', {
  Name: string,
  Description: string,
  InEffect: bool,
  PreventedBy: list(BlockingDatacenter),
  /** How to put the protection into effect; empty if it is in effect. */
  Remedy: string,
})
export type SecurityFeatureStatus = ReturnType<typeof SecurityFeatureStatus.of>

/** A summary of a member's latest report. */
export const MemberTrustReportSummary = struct('MemberReportSummary', {
  /**
   * Whether the member is up to date: "current", "behind" or "unsupported". The value is "unknown" when read outside
   * the primary datacenter, and empty for a former member.
   */
  State: string,
  Reason: string,
  /** The CA and the expiry of the server certificate that expires first. */
  ServerCAID: string,
  CertificateNotAfter: time,
  SigningSubject: string,
  StaleSecrets: list(string),
})
export type MemberTrustReportSummary = ReturnType<typeof MemberTrustReportSummary.of>

/** A member as operators see it, without hashes and certificates. */
export const FederationMemberSummary = struct('MemberSummary', {
  Datacenter: string,
  ID: string,
  Status: string,
  JoinedBy: string,
  JoinedAt: time,
  EndedAt: time,
  Absent: bool,
  Lost: bool,
  HeldSecret: bool,
  ConfigWritePrefixes: list(string),
  Issuers: list(struct('IssuerSummary', { Subject: string, RootID: string, NotAfter: time, Released: bool })),
  Report: MemberTrustReportSummary,
})
export type FederationMemberSummary = ReturnType<typeof FederationMemberSummary.of>

/** The response of `GET /v1/federation/members`. `Primary` is empty while the datacenter has no trust record. */
export const FederationMembers = struct('FederationMembers', {
  Primary: string,
  Epoch: uint,
  Version: uint,
  IssuerBinding: string,
  Rotation: pointer(TrustRotation),
  ServerCAs: list(struct('ServerCASummary', { ID: string, Source: string, Active: bool, NotAfter: time })),
  Members: list(FederationMemberSummary),
  Protections: list(SecurityFeatureStatus),
  ...queryMeta,
})
export type FederationMembers = ReturnType<typeof FederationMembers.of>
