/**
 * Schemas of the mesh CA: roots, issued certificates, configuration and requests.
 *
 * Source: docs/protocol/rpc.md §10 "ConnectCA", docs/protocol/federation.md §9, §12.
 */
import { settingsMap } from '../schema/kind-any.ts'
import {
  bool,
  int,
  jsonOmitEmpty,
  list,
  map,
  pointer,
  string,
  struct,
  time,
  uint,
  uint64,
  wireOmitEmpty,
  wireOnly,
} from '../schema/schema.ts'
import { queryMeta, raftIndex } from './common.ts'
import { IssuerPolicy } from './trust.ts'

/**
 * A CA root and the intermediates that chain to it. `SigningCert` and `SigningKey` are always empty in messages between
 * servers.
 */
export const CARoot = struct('CARoot', {
  /** SHA-1 of the certificate, lower-case hex with colons. */
  ID: string,
  Name: string,
  SerialNumber: uint64,
  /**
   * Key ID of the certificate that signs leaf certificates: the root, or the intermediate in a secondary datacenter.
   */
  SigningKeyID: string,
  /** The cluster ID. */
  ExternalTrustDomain: string,
  NotBefore: time,
  NotAfter: time,
  RootCert: string,
  IntermediateCerts: list(string),
  SigningCert: jsonOmitEmpty(string),
  SigningKey: jsonOmitEmpty(string),
  Active: bool,
  RotatedOutAt: wireOnly(time),
  PrivateKeyType: string,
  PrivateKeyBits: int,
  ...raftIndex,
})
export type CARoot = ReturnType<typeof CARoot.of>

/** Response with the mesh CA's roots. `ActiveRootID` identifies the current signing root. */
export const IndexedCARoots = struct('IndexedCARoots', {
  ActiveRootID: string,
  TrustDomain: string,
  Roots: list(CARoot),
  /**
   * Hanse extension: `DataSet` is the unique ID of the datacenter's store. `DataOrigin` is the ID of the store in which
   * the data was first created, or empty if unknown. The two IDs differ after a snapshot restore.
   */
  DataSet: wireOnly(wireOmitEmpty(string)),
  DataOrigin: wireOnly(wireOmitEmpty(string)),
  /** Hanse extension: the issuers that proxies accept. Null if every certificate that chains to a root is valid. */
  IssuerPolicy: jsonOmitEmpty(wireOmitEmpty(pointer(IssuerPolicy))),
  ...queryMeta,
})
export type IndexedCARoots = ReturnType<typeof IndexedCARoots.of>

/**
 * Asks an agent to authorize a connection to the `Target` service. The client is identified by the URI SAN of its
 * certificate.
 */
export const ConnectAuthorizeRequest = struct('ConnectAuthorizeRequest', {
  Target: string,
  ClientCertURI: string,
  ClientCertSerial: string,
})
export type ConnectAuthorizeRequest = ReturnType<typeof ConnectAuthorizeRequest.of>

/** Request for ConnectCA.Sign, AutoEncrypt.Sign and ConnectCA.SignIntermediate. SignIntermediate returns PEM text. */
export const CASignRequest = struct('CASignRequest', {
  Datacenter: string,
  CSR: string,
  /**
   * Hanse extension: true if the requesting secondary datacenter supports an intermediate CA with a non-empty subject.
   * Consul does not set it.
   */
  AcceptsName: wireOnly(wireOmitEmpty(bool)),
  Token: string,
})
export type CASignRequest = ReturnType<typeof CASignRequest.of>

/**
 * A signed leaf certificate for a service, agent, server or gateway (`Kind`). Only responses from the agent API include
 * the private key.
 */
export const IssuedCert = struct('IssuedCert', {
  /** Hex bytes with colons: "0d", "01:2c". */
  SerialNumber: string,
  /** The leaf certificate and its chain to the root, in TLS handshake order. */
  CertPEM: string,
  PrivateKeyPEM: jsonOmitEmpty(string),
  Service: jsonOmitEmpty(string),
  ServiceURI: jsonOmitEmpty(string),
  Agent: jsonOmitEmpty(string),
  AgentURI: jsonOmitEmpty(string),
  ServerURI: jsonOmitEmpty(string),
  Kind: jsonOmitEmpty(string),
  KindURI: jsonOmitEmpty(string),
  ValidAfter: time,
  ValidBefore: time,
  ...raftIndex,
})
export type IssuedCert = ReturnType<typeof IssuedCert.of>

/** Response to AutoEncrypt.Sign: the credentials that a client agent needs to connect to the servers. */
export const SignedResponse = struct('SignedResponse', {
  IssuedCert,
  ConnectCARoots: IndexedCARoots,
  /** PEM of the CAs that issued the servers' TLS certificates for RPC. */
  ManualCARoots: list(string),
  GossipKey: string,
  VerifyServerHostname: bool,
})
export type SignedResponse = ReturnType<typeof SignedResponse.of>

/** The CA provider and its settings. The cluster ID is sent only between servers. */
export const CAConfiguration = struct('CAConfiguration', {
  ClusterID: wireOnly(string),
  Provider: string,
  Config: settingsMap,
  State: map(string),
  ForceWithoutCrossSigning: bool,
  ...raftIndex,
})
export type CAConfiguration = ReturnType<typeof CAConfiguration.of>

/** State of the built-in CA provider. Always nil in requests between servers. */
export const CAConsulProviderState = struct('CAConsulProviderState', {
  ID: string,
  PrivateKey: string,
  RootCert: string,
  IntermediateCert: string,
  ...raftIndex,
})
export type CAConsulProviderState = ReturnType<typeof CAConsulProviderState.of>

/** Request for ConnectCA.ConfigurationSet. Only `Config`, `Datacenter` and `Token` are set. */
export const CARequest = struct('CARequest', {
  Op: string,
  Index: uint,
  Datacenter: string,
  Config: pointer(CAConfiguration),
  Roots: list(CARoot),
  ProviderState: pointer(CAConsulProviderState),
  Token: string,
})
export type CARequest = ReturnType<typeof CARequest.of>
