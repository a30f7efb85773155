/**
 * Schemas for merging an invited datacenter's own data into the primary, with signatures in place of a global token.
 */
import { bool, list, map, string, struct, uint } from '../schema/schema.ts'

/** What `follow-primary -keep` would write to the primary. */
export const MergePlan = struct('MergePlan', {
  Datacenter: string,
  Invited: bool,
  /** The cluster ID of the primary that awaits an operator's decision; empty if there is none. */
  ClusterID: string,
  /** Each config entry as a ConfigEntryRequest in base64, so that the operator reviews the bytes that are signed. */
  Entries: list(string),
  /** The names of the policies and roles. Binding rules and controllers find those by name. */
  Names: list(string),
})
export type MergePlan = ReturnType<typeof MergePlan.of>

/** An operator's approval of a MergePlan. */
export const MergeApproval = struct('MergeApproval', {
  /** The lookup hash of the token whose key has signed. */
  Signer: string,
  ExpiresAtMs: uint,
  /** By the hash of an entry or name. One more signature covers the anonymous token, and names with the member's suffix. */
  Signatures: map(string),
})
export type MergeApproval = ReturnType<typeof MergeApproval.of>

/** One write of a merge. `Body` is the request of `Method` in base64, and the approval has only its signature. */
export const MergeWriteRequest = struct('MergeWriteRequest', {
  Datacenter: string,
  Member: string,
  Token: string,
  Approval: MergeApproval,
  Method: string,
  Body: string,
})
export type MergeWriteRequest = ReturnType<typeof MergeWriteRequest.of>
