/**
 * Schemas of the RPCs that invite a datacenter, admit it, and renew the certificate of its servers.
 */
import { bool, jsonOmitEmpty, list, pointer, string, struct, time, wireOmitEmpty } from '../schema/schema.ts'
import { FederationTrust } from './trust.ts'
import { federationMemberAuthFields } from './trust-members.ts'

/** The HTTP body of `hanse federation invite`. */
export const FederationInviteBody = struct('InviteBody', {
  Datacenter: string,
  TTL: string,
  ConfigWritePrefixes: list(string),
  OutboundOnly: bool,
})

/** The HTTP body of `hanse federation grant`. */
export const GrantConfigWriteBody = struct('GrantBody', {
  Datacenter: string,
  ConfigWritePrefixes: list(string),
  PreviousPrefixes: list(string),
})

/** The HTTP body of `hanse federation join`. */
export const FederationJoinBody = struct('JoinBody', { Invitation: string })

/** Asks the primary for an invitation. */
export const FederationInviteRequest = struct('InviteRequest', {
  Datacenter: string,
  Token: string,
  /** The datacenter to invite. */
  Member: string,
  /** A duration such as "15m"; empty for the default. */
  TTL: string,
  /**
   * The service name prefixes for which the datacenter may write config entries. If null, a datacenter that is already
   * a member keeps its current prefixes.
   */
  ConfigWritePrefixes: list(string),
  OutboundOnly: wireOmitEmpty(bool),
})
export type FederationInviteRequest = ReturnType<typeof FederationInviteRequest.of>

/** Response to FederationInviteRequest. The invitation must be kept secret until it has been redeemed. */
export const FederationInviteReply = struct('InviteReply', {
  Invitation: string,
  Datacenter: string,
  ExpiresAt: time,
  /** Confirms the request's field. The CLI of 0.6.0 requires that. */
  OutboundOnly: jsonOmitEmpty(bool),
})
export type FederationInviteReply = ReturnType<typeof FederationInviteReply.of>

/**
 * Sets the service name prefixes for which the datacenter `Member` may write config entries, replacing the previous
 * list.
 */
export const GrantConfigWriteRequest = struct('GrantRequest', {
  Datacenter: string,
  Token: string,
  Member: string,
  ConfigWritePrefixes: list(string),
  /** Unless null, the request fails if these are not the member's current prefixes. */
  PreviousPrefixes: list(string),
})
export type GrantConfigWriteRequest = ReturnType<typeof GrantConfigWriteRequest.of>

const declaredMemberFields = {
  ConfigWritePrefixes: list(string),
  OutboundOnly: bool,
  /** The ID of an earlier declared invitation that stays valid. The others are revoked. */
  KeepInvitation: string,
  /** Set if the datacenter is no longer declared, which only revokes its declared invitations. */
  Removed: bool,
}

/** The HTTP body with which the controller applies an entry of `global.federation.members`. */
export const DeclareMemberBody = struct('DeclareBody', { Datacenter: string, ...declaredMemberFields })

/** Sets the grants of `Member` if it has joined, and otherwise invites it. */
export const DeclareMemberRequest = struct('DeclareRequest', { Token: string, Member: string, ...declaredMemberFields })
export type DeclareMemberRequest = ReturnType<typeof DeclareMemberRequest.of>

/** `Invitation` is empty unless the datacenter was invited. */
export const DeclareMemberReply = struct('DeclareReply', { Invitation: string })

/** The unredeemed invitations of declared members, without their secrets. */
export const DeclaredInvitations = struct('DeclaredInvitations', {
  Invitations: list(struct('DeclaredInvitation', { ID: string, Datacenter: string, Usable: bool })),
})
export type DeclaredInvitations = ReturnType<typeof DeclaredInvitations.of>

/** Tells a running datacenter to redeem an invitation. */
export const FederationJoinRequest = struct('JoinRequest', { Token: string, SecretInvitation: string })
export type FederationJoinRequest = ReturnType<typeof FederationJoinRequest.of>

/** The datacenter that has joined, and its primary. */
export const FederationJoinReply = struct('JoinReply', { Datacenter: string, Primary: string })
export type FederationJoinReply = ReturnType<typeof FederationJoinReply.of>

/**
 * Redeems an invitation. The joining datacenter sends this request to the primary datacenter without a TLS client
 * certificate.
 */
export const RedeemInvitationRequest = struct('RedeemRequest', {
  Member: string,
  InvitationID: string,
  Secret: string,
  CSR: string,
  /** The hash of the member credential, which the joining datacenter has generated. */
  CredentialHash: string,
})
export type RedeemInvitationRequest = ReturnType<typeof RedeemInvitationRequest.of>

/**
 * Response to RedeemInvitationRequest: the certificate, trust record and gossip keys that the joining datacenter needs to connect
 * to the other datacenters.
 */
export const RedeemInvitationReply = struct('RedeemReply', {
  CertPEM: string,
  Trust: pointer(FederationTrust),
  /** The keys of the WAN gossip pool, primary key first. */
  SecretGossipKeys: list(string),
})
export type RedeemInvitationReply = ReturnType<typeof RedeemInvitationReply.of>

/** Requests a new server certificate for a member datacenter from the primary datacenter. */
export const RenewServerCertRequest = struct('RenewRequest', {
  ...federationMemberAuthFields,
  CSR: string,
  /** The hash of the next member credential; empty for a member that has no credential. */
  CredentialHash: string,
  /**
   * The renewal request that the new credential fulfills: the value of `FederationMember.RenewalWanted` when the
   * credential was generated.
   */
  RenewalID: string,
})
export type RenewServerCertRequest = ReturnType<typeof RenewServerCertRequest.of>

/** The new certificate, followed by its CA's chain. */
export const RenewServerCertReply = struct('RenewReply', { CertPEM: string })
export type RenewServerCertReply = ReturnType<typeof RenewServerCertReply.of>

/** Requests the server TLS CA from the primary datacenter, for inclusion in the federation secret. */
export const ServerCARequest = struct('ServerCARequest', { Token: string })
export type ServerCARequest = ReturnType<typeof ServerCARequest.of>

/** The CA that a datacenter needs to join with the federation secret. */
export const ServerCAExport = struct('ServerCAExport', {
  /** All trusted CAs, with the active signing CA first; empty if `Source` is "tls". */
  CertPEM: string,
  /**
   * The CA's private key if `Source` is "generated". Empty for the other sources, where the operator already has the
   * key.
   */
  KeyPEM: string,
  /**
   * The origin of the CA, as in `ServerCA.Source`. It is "tls" while the primary datacenter's servers still use the
   * certificate from their `tls` settings.
   */
  Source: string,
})
export type ServerCAExport = ReturnType<typeof ServerCAExport.of>
