/**
 * Schemas of the RPCs that invite a datacenter, admit it, and renew the certificate of its servers.
 */
import { list, pointer, string, struct, time } from '../schema/schema.ts'
import { FederationTrust } from './trust.ts'
import { memberRequest } from './trust-members.ts'

/** The HTTP body of `hanse federation invite`. */
export const InviteBody = struct('InviteBody', { Datacenter: string, TTL: string, ConfigWritePrefixes: list(string) })

/** The HTTP body of `hanse federation grant`. */
export const GrantBody = struct('GrantBody', { Datacenter: string, ConfigWritePrefixes: list(string) })

/** The HTTP body of `hanse federation join`. */
export const JoinBody = struct('JoinBody', { Invitation: string })

/** Asks the primary for an invitation. */
export const InviteRequest = struct('InviteRequest', {
  Datacenter: string,
  Token: string,
  /** The datacenter to invite. */
  Member: string,
  /** A duration such as "15m"; empty for the default. */
  TTL: string,
  /** Null keeps the prefixes of a datacenter that is already a member. */
  ConfigWritePrefixes: list(string),
})
export type InviteRequest = ReturnType<typeof InviteRequest.of>

/** The invitation, which is a secret until it is used. */
export const InviteReply = struct('InviteReply', { Invitation: string, Datacenter: string, ExpiresAt: time })
export type InviteReply = ReturnType<typeof InviteReply.of>

/** Replaces the prefixes of the services whose config entries `Member` may write. */
export const GrantRequest = struct('GrantRequest', {
  Datacenter: string,
  Token: string,
  Member: string,
  ConfigWritePrefixes: list(string),
})
export type GrantRequest = ReturnType<typeof GrantRequest.of>

/** Tells a running datacenter to redeem an invitation. */
export const JoinRequest = struct('JoinRequest', { Token: string, SecretInvitation: string })
export type JoinRequest = ReturnType<typeof JoinRequest.of>

/** The datacenter that has joined, and its primary. */
export const JoinReply = struct('JoinReply', { Datacenter: string, Primary: string })
export type JoinReply = ReturnType<typeof JoinReply.of>

/** What a joining datacenter sends to the primary, without a client certificate. */
export const RedeemRequest = struct('RedeemRequest', {
  Member: string,
  InvitationID: string,
  Secret: string,
  CSR: string,
  /** The hash of the member credential, which the joining datacenter has generated. */
  CredentialHash: string,
})
export type RedeemRequest = ReturnType<typeof RedeemRequest.of>

/** Everything that a new member needs to reach the other datacenters. */
export const RedeemReply = struct('RedeemReply', {
  CertPEM: string,
  Trust: pointer(FederationTrust),
  /** The keys of the WAN gossip pool, primary key first. */
  SecretGossipKeys: list(string),
})
export type RedeemReply = ReturnType<typeof RedeemReply.of>

/** Asks the primary for a member's next server certificate. */
export const RenewRequest = struct('RenewRequest', {
  ...memberRequest,
  CSR: string,
  /** The hash of the next member credential; empty for a member that has no credential. */
  CredentialHash: string,
  /** The member's `RenewalWanted` when it generated that credential. */
  RenewalID: string,
})
export type RenewRequest = ReturnType<typeof RenewRequest.of>

/** The new certificate, followed by its CA's chain. */
export const RenewReply = struct('RenewReply', { CertPEM: string })
export type RenewReply = ReturnType<typeof RenewReply.of>

/** Asks a server of the primary for the CA of the federation secret. */
export const ServerCARequest = struct('ServerCARequest', { Token: string })
export type ServerCARequest = ReturnType<typeof ServerCARequest.of>

/** The CA that a datacenter needs to join with the federation secret. */
export const ServerCAExport = struct('ServerCAExport', {
  /** All trusted CAs, beginning with the one that signs; empty if `Source` is "tls". */
  CertPEM: string,
  /** Empty unless `Source` is "generated", because the operator has the other keys. */
  KeyPEM: string,
  /** "tls" while the primary's servers present the certificate of their `tls` settings. */
  Source: string,
})
export type ServerCAExport = ReturnType<typeof ServerCAExport.of>
