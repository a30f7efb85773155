/**
 * Schemas of WAN federation: each datacenter's mesh gateways, and the primary that a secondary replicates from.
 *
 * Source: docs/protocol/federation.md §5.
 */

import { bool, list, map, pointer, string, struct, time, uint, wireOmitEmpty, wireOnly } from '../schema/schema.ts'
import { CheckServiceNode } from './catalog.ts'
import { QuerySource, queryMeta, queryOptions, raftIndex } from './common.ts'
import {
  FederatedServiceChanges,
  FederatedServiceKey,
  FederationChanges,
  FederationCursor,
} from './federated-services.ts'
import { FederatedKubernetesService } from './kubernetes-service.ts'
import { ServiceExport } from './multi-cluster.ts'
import { LimitSample } from './traffic.ts'
import { MergeApproval } from './trust-merge.ts'

/** A server that reports its datacenter's federation state. `ID` is its node ID. */
export const FederationStateReporter = struct('SpeakingServer', { ID: string, Name: string, Address: string })
export type FederationStateReporter = ReturnType<typeof FederationStateReporter.of>

/** One datacenter's mesh gateways and services, which the primary distributes to all other datacenters. */
export const FederationState = struct('FederationState', {
  Datacenter: string,
  MeshGateways: list(CheckServiceNode),
  UpdatedAt: time,
  PrimaryModifyIndex: uint,
  /**
   * Hanse extension: the servers that reported this state. The list is used to distinguish two datacenters with the
   * same name.
   */
  Servers: wireOnly(wireOmitEmpty(list(FederationStateReporter))),
  /** Hanse extension: the datacenter publishes FederatedService records. Only without them do the stored lists below count. */
  HasServiceRecords: wireOnly(wireOmitEmpty(bool)),
  /** Stored only: the `PrimaryModifyIndex` of a replica with service records. */
  ReplicatedIndex: wireOnly(wireOmitEmpty(uint)),
  /**
   * Stored only: how many pushes of the datacenter itself have changed this state or its service records since they
   * were replicated from the primary.
   */
  Pushes: wireOnly(wireOmitEmpty(uint)),
  /**
   * Hanse extension: the datacenter's mesh services, for which every other datacenter allocates its own virtual IPs.
   */
  Services: wireOnly(wireOmitEmpty(list(string))),
  /** Hanse extension: the ports and pods of Kubernetes Services. `Services` lacks the pods, and Services with named ports. */
  KubernetesServices: wireOnly(wireOmitEmpty(list(FederatedKubernetesService))),
  /** Hanse extension: the Services that the datacenter exports with Multi-Cluster Services. */
  ServiceExports: wireOnly(wireOmitEmpty(list(ServiceExport))),
  /** Hanse extension: the subsets that the datacenter's mesh gateways know, as `<subset>.<service>`. Null if unknown. */
  GatewayRoutes: wireOnly(wireOmitEmpty(pointer(struct('GatewayRoutes', { Subsets: list(string) })))),
  /** Hanse extension: the calls that the datacenter's local intentions may allow, as `<destination> <source>`. */
  LocalAllows: wireOnly(wireOmitEmpty(list(string))),
  /** Hanse extension: the identities of running pods that a Service has changed, as `<name> <earlier name>`. */
  RenamedCallers: wireOnly(wireOmitEmpty(list(string))),
  ...raftIndex,
})
export type FederationState = ReturnType<typeof FederationState.of>

/**
 * Maps local policy and role IDs to the new IDs that those objects were assigned when they were copied to a primary
 * datacenter. Objects whose ID did not change are omitted.
 */
export const AclIdMapping = struct('KeptCopies', { Policies: map(string), Roles: map(string) })
export type AclIdMapping = ReturnType<typeof AclIdMapping.of>

/**
 * The primary datacenter that a secondary replicates from. A rebuilt primary has the same name but a different cluster
 * ID or different data. Replication then pauses until an operator confirms the rebuilt primary. The `Offered…` fields
 * describe a primary that awaits confirmation.
 */
export const FollowedPrimary = struct('FollowedPrimary', {
  Datacenter: string,
  /**
   * The primary's cluster ID, which is generated once and is part of the mesh's trust domain. Empty until this
   * datacenter first replicates the ID from the primary.
   */
  ClusterID: string,
  /**
   * The cluster ID of a rebuilt primary that awaits operator confirmation. Empty if the primary has not been rebuilt.
   */
  Offered: string,
  OfferedAt: time,
  /**
   * Hanse extension: `DataSet` and `DataOrigin` identify the store of the confirmed primary datacenter (see
   * IndexedCARoots). The cluster ID alone is not enough, because a rebuilt cluster can be configured with the old ID.
   * `DataOrigin` is empty until the primary reports a value. If a rebuilt primary awaits confirmation, its data origin
   * is recorded as well.
   */
  DataSet: wireOnly(wireOmitEmpty(string)),
  DataOrigin: wireOnly(wireOmitEmpty(string)),
  OfferedDataOrigin: wireOnly(wireOmitEmpty(string)),
  /**
   * Hanse extension: true if this record was written by a Hanse version that clears the record when the datacenter is
   * promoted to primary. Earlier versions left the record in place.
   */
  EndIsNoted: wireOnly(wireOmitEmpty(bool)),
  /**
   * Hanse extension: the ACL objects that this datacenter has copied to the primary, or null if unknown. If a rebuilt
   * primary awaits confirmation, these are the objects copied to the rebuilt primary. Otherwise they are the objects
   * copied to the confirmed primary.
   */
  Copies: wireOnly(pointer(AclIdMapping)),
  ...raftIndex,
})
export type FollowedPrimary = ReturnType<typeof FollowedPrimary.of>

/**
 * Hanse extension: a fencing token for replication. A server writes this record before it starts replicating from the
 * primary. The server that was previously replicating sees the record change and stops writing.
 */
export const ReplicationTerm = struct('CopyingTerm', { Number: uint, ...raftIndex })
export type ReplicationTerm = ReturnType<typeof ReplicationTerm.of>

/** Confirms that a secondary should replicate from the rebuilt primary with this `ClusterID`. */
export const FollowPrimaryRequest = struct('FollowPrimaryRequest', {
  Datacenter: string,
  ClusterID: string,
  /** Whether to first copy the objects created in this datacenter to the primary. */
  Keep: bool,
  Token: string,
  /** The ACL token for requests to the primary datacenter. Needed only if `Token` is not valid in the primary. */
  PrimaryToken: wireOmitEmpty(string),
  /** Replaces `PrimaryToken` in a datacenter that joined by invitation. */
  Approval: wireOmitEmpty(pointer(MergeApproval)),
})
export type FollowPrimaryRequest = ReturnType<typeof FollowPrimaryRequest.of>

/**
 * The HTTP body of FollowPrimaryRequest. The cluster ID is a query parameter, but the token goes in the body because
 * secrets must not appear in URLs.
 */
export const FollowPrimaryBody = struct('FollowPrimaryBody', { PrimaryToken: string, Approval: pointer(MergeApproval) })

/** The limits of a tunnel agent's report. */
export const TUNNEL_REPORT_LIMITS = { peers: 1_024, errorLength: 300, roundTripMs: 60_000 }

/** What a tunnel agent observes about another datacenter. */
export const TunnelPeerReport = struct('TunnelPeerReport', {
  Datacenter: string,
  Open: uint,
  /** The open tunnels whose other end is a healthy gateway. */
  Serving: uint,
  /** Those of them whose new connections fail. */
  Failing: uint,
  Streams: uint,
  RoundTripMs: uint,
  /** Why a tunnel is failing or missing. */
  Error: string,
  /** Whether the last connection went through a hub, although the datacenter has WAN addresses. */
  IsRelayed: bool,
})
export type TunnelPeerReport = ReturnType<typeof TunnelPeerReport.of>

/** Traffic that a mesh gateway has forwarded to one datacenter since the gateway started. */
const Passed = struct('Passed', { Connections: uint, BytesSent: uint, BytesReceived: uint })
/** A mesh gateway's traffic report, by datacenter. `Address` is the gateway's "host:port" in its own datacenter. */
export const GatewayTrafficRequest = struct('GatewayTrafficRequest', {
  Datacenter: string,
  Service: string,
  Address: string,
  Passed: map(Passed),
  /**
   * True if the byte counts cover only the time since the gateway's previous report, which is how Envoy reports them.
   * False if they are cumulative.
   */
  IsDelta: bool,
  Limits: wireOmitEmpty(list(LimitSample)),
  /** Set in a report of the gateway's tunnel agent, which says nothing about traffic. */
  Tunnels: wireOmitEmpty(pointer(struct('TunnelReport', { Peers: list(TunnelPeerReport), Error: string }))),
  Token: string,
})
export type GatewayTrafficRequest = ReturnType<typeof GatewayTrafficRequest.of>

/** Writes or deletes a federation state; `Op` is "upsert" or "delete", or Hanse's "services". */
export const FederationStateRequest = struct('FederationStateRequest', {
  Datacenter: string,
  Op: string,
  State: pointer(FederationState),
  /** Hanse extension, for "services": changes to the service records of the state's datacenter. */
  Services: wireOnly(wireOmitEmpty(pointer(FederatedServiceChanges))),
  /** Hanse extension, for a state with `HasServiceRecords`: the sum of those records' hashes. */
  ServicesDigest: wireOnly(wireOmitEmpty(uint)),
  Token: string,
})
export type FederationStateRequest = ReturnType<typeof FederationStateRequest.of>

/** Hanse extension: a secondary's own federation state and service records, sent to another secondary. */
export const PushStateRequest = struct('PushStateRequest', {
  State: pointer(FederationState),
  Services: wireOmitEmpty(pointer(FederatedServiceChanges)),
  /** The sum of the hashes of all the sender's records. */
  ServicesDigest: uint,
  /** Whether the sender's changes fail to reach the primary. */
  IsCutOff: bool,
  /** Whether the sender needs the receiver's pushes. */
  WantsPushes: bool,
  /** Requests the receiver's copies of the sender's records that follow this key. */
  After: wireOmitEmpty(pointer(FederatedServiceKey)),
})
export type PushStateRequest = ReturnType<typeof PushStateRequest.of>

/** Response to PushStateRequest. */
export const PushStateResponse = struct('PushStateResponse', {
  /** The sum of the hashes of the sender's records that the receiver now has. */
  ServicesDigest: uint,
  /** Whether the receiver has ignored the push, because it replicates the sender's state from the primary. */
  IsDeclined: wireOmitEmpty(bool),
  /** The records that `After` requested, with only their keys and hashes. */
  Page: wireOmitEmpty(pointer(FederationChanges)),
})
export type PushStateResponse = ReturnType<typeof PushStateResponse.of>

/** Queries the federation state of `Datacenter`. The request is routed to `TargetDatacenter`. */
export const FederationStateQuery = struct('FederationStateQuery', {
  Datacenter: string,
  TargetDatacenter: string,
  ...queryOptions,
})
export type FederationStateQuery = ReturnType<typeof FederationStateQuery.of>

/** Response to FederationStateQuery. The state is null if not found. */
export const FederationStateResponse = struct('FederationStateResponse', {
  State: pointer(FederationState),
  ...queryMeta,
})
export type FederationStateResponse = ReturnType<typeof FederationStateResponse.of>

/** A DCSpecificRequest. With Hanse's `Cursor`, the response has only the states that changed, and `Changes`. */
export const FederationStateListRequest = struct('FederationStateListRequest', {
  Datacenter: string,
  NodeMetaFilters: map(string),
  PeerName: string,
  Source: QuerySource,
  Cursor: wireOnly(wireOmitEmpty(pointer(FederationCursor))),
  ...queryOptions,
})
export type FederationStateListRequest = ReturnType<typeof FederationStateListRequest.of>

/** Response with the federation states of all datacenters. */
export const IndexedFederationStates = struct('IndexedFederationStates', {
  States: list(FederationState),
  Changes: wireOnly(wireOmitEmpty(pointer(FederationChanges))),
  ...queryMeta,
})
export type IndexedFederationStates = ReturnType<typeof IndexedFederationStates.of>
/** Response with the mesh gateways of all datacenters, by datacenter name. */
export const DatacenterIndexedCheckServiceNodes = struct('DatacenterIndexedCheckServiceNodes', {
  DatacenterNodes: map(list(CheckServiceNode)),
  ...queryMeta,
})
export type DatacenterIndexedCheckServiceNodes = ReturnType<typeof DatacenterIndexedCheckServiceNodes.of>

/** The config entry replication rounds of Consul secondaries that one server of the primary has observed. */
export const ObservedReplicationRounds = struct('ObservedReplicationRounds', {
  Datacenters: list(struct('DatacenterRounds', { Name: string, ProgressAgeMs: uint, RestartAgesMs: list(uint) })),
})
export type ObservedReplicationRounds = ReturnType<typeof ObservedReplicationRounds.of>
