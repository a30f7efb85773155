/**
 * Schemas of federation trust, a Hanse extension: which datacenters are members, and which CAs speak for them.
 *
 * The primary writes the FederationTrust record, which is the desired state. Every secondary replicates the record,
 * and every datacenter sends the primary a MemberReport, which is the observed state.
 */
import { bool, list, pointer, string, struct, time, uint } from '../schema/schema.ts'
import { raftIndex } from './common.ts'

/** An intermediate of the mesh CA that the primary has issued to one datacenter. */
export const MeshIssuer = struct('MeshIssuer', {
  Datacenter: string,
  /** The certificate's subject, `CN=<datacenter>.<generation>`. No subject is ever issued twice. */
  Subject: string,
  CertPEM: string,
  RootID: string,
  NotAfter: time,
  /** Whether the datacenter may start to sign with this issuer, because the proxies of all members trust it. */
  Released: bool,
  /** When the datacenter first reported that all of its servers sign with a later issuer. */
  ReplacedAt: time,
  /** Whether a rotation that keeps the root asks the datacenter to replace this issuer. */
  Outdated: bool,
})
export type MeshIssuer = ReturnType<typeof MeshIssuer.of>

/** The issuers that proxies accept, in addition to verifying the chain to a root. */
export const IssuerPolicy = struct('IssuerPolicy', {
  /** Whether a service certificate is valid only if one of `Issuers` of the datacenter that it names has signed it. */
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
  /** Generated when the datacenter joins. A datacenter that is invited again after an eviction gets a new ID. */
  ID: string,
  /** "active", "left" or "evicted". */
  Status: string,
  /** "founder" (the first primary), "invitation" or "secret" (the federation secret). */
  JoinedBy: string,
  JoinedAt: time,
  /** When the datacenter left or was evicted. */
  EndedAt: time,
  /** Whether all of an active member's servers have left gossip. The member may return, and no step waits for it. */
  Absent: bool,
  /** When the member last became absent. A rotation pauses for a while, in case the member is only restarting. */
  AbsentSince: time,
  /** Why the member cannot take part in federation trust, such as a server that runs Consul; empty if it can. */
  Unsupported: string,
  /** Whether the member is a former primary that was replaced after its loss, and has not reported since. */
  Lost: bool,
  /** Whether a member has redeemed an invitation, and some of its servers may still use their earlier certificate. */
  Converting: bool,
  /** Whether the datacenter has ever held the federation secret, which is also true after a conversion. */
  HeldSecret: bool,
  /** The SHA-256 hashes, in hex, of the valid member credentials. There are two during a rotation. */
  CredentialHashes: list(string),
  /** The hash of the credential that the primary uses if it becomes a secondary. */
  StandbyCredentialHash: string,
  /** The accessor IDs of the replication tokens that a member without a credential has presented. */
  ReplicationAccessors: list(string),
  /** The prefixes of the service names whose config entries an invited member may write. "" is every service. */
  ConfigWritePrefixes: list(string),
  Issuers: list(MeshIssuer),
  /** The ID of the last request that the member replace its credential, and of the last one that it has fulfilled. */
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
  /** Whether every member must get its certificate from this CA. Otherwise only invited members do. */
  Exclusive: bool,
})
export type ServerCA = ReturnType<typeof ServerCA.of>

/** A datacenter that a rotation step is waiting for. */
export const RotationWait = struct('RotationWait', { Datacenter: string, Reason: string })
export type RotationWait = ReturnType<typeof RotationWait.of>

/** The rotation that is in progress, or the last one. */
export const Rotation = struct('Rotation', {
  ID: string,
  /** Any of "replication", "server-ca", "mesh-root" and "gossip". */
  Targets: list(string),
  Compromised: bool,
  StartedAt: time,
  /** The zero time while the rotation is in progress. */
  FinishedAt: time,
  /** The names of all steps, in order. */
  Steps: list(string),
  /** The number of completed steps. */
  Done: uint,
  WaitingFor: list(RotationWait),
})
export type Rotation = ReturnType<typeof Rotation.of>

/** The authorization of a change of primary. */
export const Promotion = struct('Promotion', {
  From: string,
  /** The member ID of the new primary. */
  MemberID: string,
  /** Whether the former primary was lost, as opposed to handing over. */
  PrimaryLost: bool,
  At: time,
  /** The accessor ID of the global token that authorized the change. */
  AccessorID: string,
  /** That token's signature over the new primary and epoch, which a datacenter verifies without the old primary. */
  Signature: string,
})
export type Promotion = ReturnType<typeof Promotion.of>

/** The start of a `rotate -compromised`. A thief may have read or created every token that is older. */
export const TokenExposure = struct('TokenExposure', { ID: string, At: time })
export type TokenExposure = ReturnType<typeof TokenExposure.of>

/** The federation's members and trust anchors. The record contains no secrets. */
export const FederationTrust = struct('FederationTrust', {
  Primary: string,
  /** Rises with each promotion. */
  Epoch: uint,
  /** Rises with each change. Records are ordered by `Epoch` and then by `Version`. */
  Version: uint,
  Promotion: pointer(Promotion),
  Members: list(FederationMember),
  /** If the list is empty, each server trusts the CA in its own `tls` settings. */
  ServerCAs: list(ServerCA),
  /** Whether service certificates are bound to their datacenter's issuers: "", "preparing" or "enforced". */
  IssuerBinding: string,
  /** The IDs of the mesh roots that were last removed ahead of time. Secondaries remove them at once too. */
  DroppedRoots: list(string),
  Rotation: pointer(Rotation),
  TokenExposure: pointer(TokenExposure),
  ...raftIndex,
})
export type FederationTrust = ReturnType<typeof FederationTrust.of>

/** What the proxies of one server have acknowledged. */
export const ProxyTrustReport = struct('ProxyTrustReport', {
  /** False while the other fields may be incomplete, for example because proxies are still reconnecting. */
  Complete: bool,
  /** The IDs of the roots, and the subjects of the issuers, that every proxy trusts. */
  TrustedRoots: list(string),
  TrustedIssuers: list(string),
  /** The key IDs of the CAs that signed the leaf certificates in use. */
  LeafAuthorityKeyIDs: list(string),
  /** The IDs of some proxies that lag behind, for messages. */
  Lagging: list(string),
  /** The IDs of some built-in sidecars of an earlier release, which do not check issuers. */
  Unenforcing: list(string),
})
export type ProxyTrustReport = ReturnType<typeof ProxyTrustReport.of>

/** The trust material that one server is using. */
export const ServerTrustReport = struct('ServerTrustReport', {
  Name: string,
  /** The version of the trust record that the server has applied. */
  Epoch: uint,
  Version: uint,
  /** The CA and the expiry of the certificate that the server presents to other datacenters. */
  ServerCAID: string,
  CertificateNotAfter: time,
  /** The member ID in that certificate; empty unless the primary has issued it. */
  CertificateMemberID: string,
  TrustedServerCAs: list(string),
  /** The SHA-256 hash, in hex, of the member credential or replication token in use. */
  CredentialHash: string,
  /** The ID of the last `TokenExposure` whose tokens the datacenter has revoked. */
  RevokedExposure: string,
  /** The subject of the issuer that signs leaf certificates; empty for a root or an unnamed intermediate. */
  SigningSubject: string,
  SigningKeyID: string,
  SigningRootID: string,
  Proxies: ProxyTrustReport,
})
export type ServerTrustReport = ReturnType<typeof ServerTrustReport.of>

/** The trust material that one datacenter is using. */
export const MemberReport = struct('MemberReport', {
  Datacenter: string,
  Servers: list(ServerTrustReport),
  /** The servers that did not respond, or that run a release without these reports. */
  Unreported: list(string),
  /** The Kubernetes Secrets that the datacenter's controller has not updated yet. */
  StaleSecrets: list(string),
  /** The datacenters that the member treats as evicted, although the primary has forgotten their eviction. */
  LostEvictions: list(string),
  ...raftIndex,
})
export type MemberReport = ReturnType<typeof MemberReport.of>

/** Trust material that stays in one datacenter's store, such as a private key or a pending invitation. */
export const TrustSecret = struct('TrustSecret', { Name: string, SecretValue: string, ...raftIndex })
export type TrustSecret = ReturnType<typeof TrustSecret.of>
