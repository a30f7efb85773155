/**
 * Schemas of federation trust, a Hanse extension: which datacenters are members, and which CAs may issue certificates
 * for each of them.
 *
 * The primary writes the FederationTrust record, which is the desired state. Every secondary replicates the record,
 * and every datacenter sends the primary a MemberTrustReport, which is the observed state.
 */

import { bool, list, pointer, string, struct, time, uint, wireOmitEmpty } from '../schema/schema.ts'
import { ACLTokenVerifier } from './acl.ts'
import { raftIndex } from './common.ts'

/** An intermediate of the mesh CA that the primary has issued to one datacenter. */
export const MeshIssuer = struct('MeshIssuer', {
  Datacenter: string,
  /** The certificate's subject, `CN=<datacenter>.<generation>`. No subject is ever issued twice. */
  Subject: string,
  CertPEM: string,
  RootID: string,
  NotAfter: time,
  /**
   * Whether the datacenter may start signing with this issuer. Set once the proxies in all member datacenters trust the
   * issuer.
   */
  Released: bool,
  /** When the datacenter first reported that all of its servers sign with a newer issuer. */
  ReplacedAt: time,
  /**
   * Whether the datacenter must replace this issuer. Set by a rotation that replaces intermediates without changing the
   * root.
   */
  Outdated: bool,
})
export type MeshIssuer = ReturnType<typeof MeshIssuer.of>

/** The issuers that proxies accept, in addition to verifying the chain to a root. */
export const IssuerPolicy = struct('IssuerPolicy', {
  /**
   * If true, a service certificate must be signed by one of `Issuers`, and that issuer must belong to the datacenter in
   * the certificate's SPIFFE ID.
   */
  Enforced: bool,
  Issuers: list(MeshIssuer),
  /** The subjects of issuers that are rejected even if `Enforced` is false. */
  RevokedSubjects: list(string),
  /** The datacenters whose services are rejected, regardless of the issuer. */
  RevokedDatacenters: list(string),
})
export type IssuerPolicy = ReturnType<typeof IssuerPolicy.of>

/** A datacenter that is, or was, a member of the federation. */
export const FederationMember = struct('FederationMember', {
  Datacenter: string,
  /**
   * The member ID, generated when the datacenter joins. A datacenter that is invited again after an eviction gets a new
   * ID.
   */
  ID: string,
  /** "active", "left" or "evicted". */
  Status: string,
  /** "founder" (the first primary), "invitation" or "secret" (the federation secret). */
  JoinedBy: string,
  JoinedAt: time,
  /** When the datacenter left or was evicted. */
  EndedAt: time,
  /**
   * True if the datacenter is still a member, but all its servers have left the WAN gossip pool. The datacenter may
   * return, but rotation steps do not wait for it.
   */
  Absent: bool,
  /** When the member last became absent. A rotation pauses for a while, in case the member is only restarting. */
  AbsentSince: time,
  /**
   * The reason why the datacenter does not support federation trust, for example that one of its servers runs Consul.
   * Empty if it is supported.
   */
  Unsupported: string,
  /**
   * True for a former primary datacenter that was replaced with `promote -primary-lost` and has not sent a report
   * since.
   */
  Lost: bool,
  /**
   * True while an existing member is switching to invitation-based credentials: it has redeemed an invitation, but some
   * of its servers may still use their old certificate.
   */
  Converting: bool,
  /**
   * Whether the datacenter has ever held the federation secret. This stays true after the datacenter switches to
   * invitation-based credentials.
   */
  HeldSecret: bool,
  /** The SHA-256 hashes, in hex, of the valid member credentials. There are two during a rotation. */
  CredentialHashes: list(string),
  /** The hash of the credential that the primary uses if it becomes a secondary. */
  StandbyCredentialHash: string,
  /**
   * The accessor IDs of the replication tokens that this datacenter has authenticated with. Used for datacenters that
   * have no member credential.
   */
  ReplicationAccessors: list(string),
  /**
   * The service name prefixes for which the datacenter may write config entries, if it joined by invitation. The empty
   * prefix matches every service.
   */
  ConfigWritePrefixes: list(string),
  Issuers: list(MeshIssuer),
  /**
   * `RenewalWanted` is the ID of the latest request to replace this member's credential, and `Renewed` is the ID of the
   * latest completed request. A renewal is pending while the two differ.
   */
  RenewalWanted: string,
  Renewed: string,
})
export type FederationMember = ReturnType<typeof FederationMember.of>

/** A CA whose server certificates are accepted on connections between datacenters. */
export const ServerCA = struct('ServerCA', {
  /** The SHA-256 hash, in hex, of the CA's public key. */
  ID: string,
  CertPEM: string,
  /** "tls" (from the primary's `tls` settings), "generated" or "files" (the operator's PKI). */
  Source: string,
  /** Whether the primary issues server certificates from this CA. */
  Active: bool,
  /**
   * If true, every datacenter must get its server certificate from this CA. If false, this applies only to datacenters
   * that joined by invitation.
   */
  Exclusive: bool,
})
export type ServerCA = ReturnType<typeof ServerCA.of>

/** A datacenter that blocks a rotation step or another federation-wide change, with the reason. */
export const BlockingDatacenter = struct('RotationWait', { Datacenter: string, Reason: string })
export type BlockingDatacenter = ReturnType<typeof BlockingDatacenter.of>

/** The state of the current or most recent rotation of the federation's keys, CAs and credentials. */
export const TrustRotation = struct('Rotation', {
  ID: string,
  /** Any of "replication", "server-ca", "mesh-root", "gossip" and "local-ca". */
  Targets: list(string),
  Compromised: bool,
  StartedAt: time,
  /** The zero time while the rotation is in progress. */
  FinishedAt: time,
  /** The names of all steps, in order. */
  Steps: list(string),
  /** The number of completed steps. */
  Done: uint,
  WaitingFor: list(BlockingDatacenter),
})
export type TrustRotation = ReturnType<typeof TrustRotation.of>

/** The signed proof that the promotion of a new primary datacenter was authorized. */
export const PromotionProof = struct('Promotion', {
  From: string,
  /** The member ID of the new primary. */
  MemberID: string,
  /** True if the former primary datacenter was unreachable, and false for a planned handover. */
  PrimaryLost: bool,
  At: time,
  /** The accessor ID of the global token that authorized the change. */
  AccessorID: string,
  /**
   * A signature over the new primary and epoch, made with the token in `AccessorID`. A datacenter can verify the
   * signature without contacting the former primary.
   */
  Signature: string,
})
export type PromotionProof = ReturnType<typeof PromotionProof.of>

/**
 * Records when `rotate -compromised` started. An attacker may have read or created any token that is older than this
 * time.
 */
export const TokenCompromiseEvent = struct('TokenExposure', { ID: string, At: time })
export type TokenCompromiseEvent = ReturnType<typeof TokenCompromiseEvent.of>

/** The changes of trust that a primary must not forget (state/federation/trust-history.ts). */
export const TrustHistory = struct('TrustHistory', {
  /** The primary that made the last change, and its epoch. */
  Primary: string,
  Epoch: uint,
  /** A hash of the record's lasting parts. */
  Content: string,
  Count: uint,
  /** The chained hashes of the latest changes, oldest first. */
  Changes: list(string),
})
export type TrustHistory = ReturnType<typeof TrustHistory.of>

/** The federation's members and trust anchors. The record contains no secrets. */
export const FederationTrust = struct('FederationTrust', {
  Primary: string,
  /** Increases each time a datacenter is promoted to primary. */
  Epoch: uint,
  /** Increases with each change to this record. Records are ordered by `Epoch` and then by `Version`. */
  Version: uint,
  Promotion: pointer(PromotionProof),
  Members: list(FederationMember),
  /** If the list is empty, each server trusts the CA in its own `tls` settings. */
  ServerCAs: list(ServerCA),
  /** Whether service certificates are bound to their datacenter's issuers: "", "preparing" or "enforced". */
  IssuerBinding: string,
  /**
   * The IDs of the mesh CA roots that the primary datacenter most recently removed ahead of schedule. Secondary
   * datacenters remove these roots immediately.
   */
  DroppedRoots: list(string),
  Rotation: pointer(TrustRotation),
  TokenExposure: pointer(TokenCompromiseEvent),
  /** A random ID that the record keeps for its life. Only current and former members know it. */
  Lineage: wireOmitEmpty(string),
  History: wireOmitEmpty(pointer(TrustHistory)),
  /** The public part of the key from `hanse federation prepare-promotion`. */
  PromotionKey: wireOmitEmpty(pointer(ACLTokenVerifier)),
  /** Whether servers that federate without gateways ignore WAN gossip outside TLS. It is never unset. */
  RequiresTlsGossip: wireOmitEmpty(bool),
  /** The ID of the active mesh root, if the primary has Vault sign with it. */
  VaultRootID: wireOmitEmpty(string),
  ...raftIndex,
})
export type FederationTrust = ReturnType<typeof FederationTrust.of>

/** The CA roots, issuers and leaf certificates that the proxies connected to one server have acknowledged. */
export const ProxyTrustReport = struct('ProxyTrustReport', {
  /** False while the other fields may be incomplete, for example because proxies are still reconnecting. */
  Complete: bool,
  /** The IDs of the roots, and the subjects of the issuers, that every proxy trusts. */
  TrustedRoots: list(string),
  TrustedIssuers: list(string),
  /** The key IDs of the CAs that signed the leaf certificates in use. */
  LeafAuthorityKeyIDs: list(string),
  /** The IDs of a sample of the proxies that are not up to date, for use in status messages. */
  Lagging: list(string),
  /** The IDs of some built-in sidecars of an earlier release, which do not check issuers. */
  Unenforcing: list(string),
})
export type ProxyTrustReport = ReturnType<typeof ProxyTrustReport.of>

/** The roots that a cluster peer has acknowledged. */
export const PeerRootsReport = struct('PeerRootsReport', { Name: string, RootIDs: list(string) })
export type PeerRootsReport = ReturnType<typeof PeerRootsReport.of>

/** The trust material that one server is using. */
export const ServerTrustReport = struct('ServerTrustReport', {
  Name: string,
  /** Whether the server federates without gateways, and could carry its WAN gossip in TLS. */
  AuthenticatesDatacenters: wireOmitEmpty(bool),
  /** The version of the trust record that the server has applied. */
  Epoch: uint,
  Version: uint,
  /** The CA and the expiry of the certificate that the server presents to other datacenters. */
  ServerCAID: string,
  CertificateNotAfter: time,
  /** The member ID in the server's certificate. Empty if the certificate was not issued by the primary datacenter. */
  CertificateMemberID: string,
  TrustedServerCAs: list(string),
  /** The SHA-256 hash, in hex, of the member credential or replication token in use. */
  CredentialHash: string,
  /** The ID of the last `TokenExposure` whose tokens the datacenter has revoked. */
  RevokedExposure: string,
  /** The subject of the issuer that signs leaf certificates; empty for a root or an intermediate without a subject. */
  SigningSubject: string,
  SigningKeyID: string,
  SigningRootID: string,
  Proxies: ProxyTrustReport,
  /** Whether the server can rotate its local CA: "able", "no-key" or "clients". Empty for earlier releases. */
  LocalCA: wireOmitEmpty(string),
  /** The step of that rotation that the server has applied. */
  LocalCAStep: wireOmitEmpty(string),
  /** Names the client agents that prevent that rotation, or for which its step waits. */
  LocalCAAgents: wireOmitEmpty(string),
  /** Whether this secondary does not replicate global tokens, so that it cannot be promoted. */
  LacksTokens: wireOmitEmpty(bool),
  /** Whether the server has Vault's settings, with which it could keep a root in Vault after a promotion. */
  HasVault: wireOmitEmpty(bool),
  /** The datacenter's cluster peers. */
  Peers: wireOmitEmpty(list(PeerRootsReport)),
})
export type ServerTrustReport = ReturnType<typeof ServerTrustReport.of>

/** The trust material that one datacenter is using. */
export const MemberTrustReport = struct('MemberReport', {
  Datacenter: string,
  Servers: list(ServerTrustReport),
  /** The servers that did not respond, or that run a release without these reports. */
  Unreported: list(string),
  /** The Kubernetes Secrets that the datacenter's controller has not updated yet. */
  StaleSecrets: list(string),
  /**
   * The datacenters that this member knows to be evicted, but whose eviction is missing from the primary datacenter's
   * trust record.
   */
  LostEvictions: list(string),
  ...raftIndex,
})
export type MemberTrustReport = ReturnType<typeof MemberTrustReport.of>

/** Trust material that stays in one datacenter's store, such as a private key or a pending invitation. */
export const TrustSecret = struct('TrustSecret', { Name: string, SecretValue: string, ...raftIndex })
export type TrustSecret = ReturnType<typeof TrustSecret.of>
