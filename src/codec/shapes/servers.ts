/**
 * Schemas of the operator API for servers: membership, health, autopilot and replication status. The Raft names come
 * from Consul, whose servers replicate with Raft.
 *
 * Source: the public reference of /v1/operator; test/vectors/cli.txt (`operator raft`, `operator autopilot`).
 */
import { formatDuration, type Nanoseconds, parseNanoseconds } from '#base'
import { goJsonError } from '../json/go-json.ts'
import {
  any,
  bool,
  int,
  type Kind,
  list,
  map,
  pointer,
  string,
  struct,
  time,
  uint,
  wireOmitEmpty,
  withJsonCodec,
} from '../schema/schema.ts'
import { durationNs, queryOptions, raftIndex } from './common.ts'
import { ConsulImport, TakeoverPlan } from './takeover.ts'

/** A duration: nanoseconds on the wire, and a string such as "10s" in JSON. */
const durationText: Kind<Nanoseconds> = withJsonCodec(durationNs, {
  toJson: formatDuration,
  fromJson: (json) => {
    if (json === null || json === '') return 0
    if (typeof json === 'number' && Number.isSafeInteger(json)) return json
    const ns = typeof json === 'string' ? parseNanoseconds(json) : undefined
    if (ns !== undefined) return ns
    throw goJsonError('JSON_DECODE', { problem: `time: invalid duration ${JSON.stringify(json)}` })
  },
})

/** Autopilot settings for handling failed servers. */
export const AutopilotConfig = struct('AutopilotConfiguration', {
  CleanupDeadServers: bool,
  LastContactThreshold: durationText,
  MaxTrailingLogs: uint,
  MinQuorum: uint,
  ServerStabilizationTime: durationText,
  RedundancyZoneTag: string,
  DisableUpgradeMigration: bool,
  UpgradeVersionTag: string,
  ...raftIndex,
})
export type AutopilotConfig = ReturnType<typeof AutopilotConfig.of>

/**
 * Updates the autopilot configuration. With `CAS`, the update succeeds only if the stored configuration is still at the
 * given `ModifyIndex`.
 */
export const AutopilotSetConfigRequest = struct('AutopilotSetConfigRequest', {
  Datacenter: string,
  Config: AutopilotConfig,
  CAS: bool,
  Token: string,
})
export type AutopilotSetConfigRequest = ReturnType<typeof AutopilotSetConfigRequest.of>

/**
 * Hanse extension: the unique identity of a datacenter's store. The ID is generated once and preserved across restarts
 * and storage engine changes. Servers with different IDs belong to different datacenters, even if the datacenter names
 * are equal. `SinceMs` is the creation time in Unix milliseconds.
 */
export const StoreIdentity = struct('DataSet', {
  ID: string,
  SinceMs: uint,
  /**
   * For data restored from a snapshot, the ID of the store in which the data was first created, or UNKNOWN_DATA_ORIGIN.
   * Empty if the data was created in this store.
   */
  Origin: wireOmitEmpty(string),
  ConsulImport: wireOmitEmpty(pointer(ConsulImport)),
  TakeoverPlan: wireOmitEmpty(pointer(TakeoverPlan)),
  ...raftIndex,
})
export type StoreIdentity = ReturnType<typeof StoreIdentity.of>
/** The `Origin` value for data written by an earlier Hanse version that did not record where data was first created. */
export const UNKNOWN_DATA_ORIGIN = 'unknown'

/** The streams that proxies have open to one server. Only Hanse's servers report this. */
export const ProxyLoad = struct('ProxyLoad', {
  Streams: int,
  Reports: int,
  /** The number of xDS streams that the server admits; 0 once it is stopping. */
  Capacity: int,
  IsRefusing: bool,
  /** Identifies the server's release. */
  Build: string,
  /** The number of xDS streams that the server has admitted since it started. */
  Started: int,
})
export type ProxyLoad = ReturnType<typeof ProxyLoad.of>

/** Hanse extension: when the first of a server's service certificates expires; 0 if it has none. */
export const LeafExpiry = struct('LeafExpiry', { NotAfterMs: uint, IsComplete: bool })
export type LeafExpiry = ReturnType<typeof LeafExpiry.of>

/** The facts of a problem that programs read in place of its message. Each is empty unless it applies. */
export const PROBLEM_DATA_FIELDS = {
  /** The node name, if the problem concerns exactly one server. */
  Server: string,
  /** The "host:port" to which a connection fails. */
  Address: string,
  /** Distinguishes the problems of one code: a `ProblemReason`. */
  Reason: string,
  /** In a problem between two datacenters, the one that has it. */
  Datacenter: string,
  /** The other of the two, such as the primary or a hub. */
  Peer: string,
  /** The first of the listed proxies, as "NODE/ID". */
  Proxy: string,
  /** The kind of the certificate that expires. */
  Certificate: string,
  /** When it expires, in RFC 3339. */
  NotAfter: string,
}

/** Hanse extension: a problem that only one server can observe, such as a full disk. See `FederationProblem`. */
export const ServerProblem = struct('ServerProblem', {
  Code: string,
  Message: string,
  Hint: string,
  KeyID: string,
  EndsWith: string,
  ...PROBLEM_DATA_FIELDS,
})
export type ServerProblem = ReturnType<typeof ServerProblem.of>

/**
 * The Raft-style statistics that a server reports about itself. `LastContact` is the maximum staleness of the server's
 * data, as a duration string.
 */
export const RaftStats = struct('RaftStats', {
  LastContact: string,
  LastTerm: uint,
  LastIndex: uint,
  ProxyLoad: wireOmitEmpty(pointer(ProxyLoad)),
  LeafExpiry: wireOmitEmpty(pointer(LeafExpiry)),
  Problems: wireOmitEmpty(list(ServerProblem)),
})
export type RaftStats = ReturnType<typeof RaftStats.of>

/** A server as `operator raft list-peers` shows it. */
export const RaftServer = struct('RaftServer', {
  ID: string,
  Node: string,
  Address: string,
  Leader: bool,
  ProtocolVersion: string,
  Voter: bool,
  LastIndex: uint,
})
export type RaftServer = ReturnType<typeof RaftServer.of>
/** Response with the datacenter's servers. */
export const RaftConfigurationResponse = struct('RaftConfigurationResponse', {
  Servers: list(pointer(RaftServer)),
  Index: uint,
})
export type RaftConfigurationResponse = ReturnType<typeof RaftConfigurationResponse.of>

/** Removes a server from the datacenter, by its ID or its "ip:port". */
export const RaftRemovePeerRequest = struct('RaftRemovePeerRequest', {
  Datacenter: string,
  Address: string,
  ID: string,
  Token: string,
})
export type RaftRemovePeerRequest = ReturnType<typeof RaftRemovePeerRequest.of>

/** Transfers leadership to the server with this ID, or to any other server if the ID is empty. */
export const LeadershipTransferRequest = struct('LeadershipTransferRequest', {
  Datacenter: string,
  ID: string,
  Token: string,
})
export type LeadershipTransferRequest = ReturnType<typeof LeadershipTransferRequest.of>

/** Prevents a server from becoming the leader for a period. */
export const LeadershipHoldOffRequest = struct('StandDownRequest', {
  Datacenter: string,
  HoldOffMs: uint,
  Token: string,
})
export type LeadershipHoldOffRequest = ReturnType<typeof LeadershipHoldOffRequest.of>

/** The health of one server. `SerfStatus` is 1 for alive, 2 for leaving, 3 for left and 4 for failed. */
export const AutopilotServerHealth = struct('AutopilotServerHealth', {
  ID: string,
  Name: string,
  Address: string,
  SerfStatus: int,
  Version: string,
  Leader: bool,
  LastContact: durationText,
  LastTerm: uint,
  LastIndex: uint,
  Healthy: bool,
  Voter: bool,
  StableSince: time,
})
export type AutopilotServerHealth = ReturnType<typeof AutopilotServerHealth.of>
/** Response with the servers' health, and how many servers can fail without an outage. */
export const AutopilotHealthReply = struct('AutopilotHealthReply', {
  Healthy: bool,
  FailureTolerance: int,
  Servers: list(AutopilotServerHealth),
})
export type AutopilotHealthReply = ReturnType<typeof AutopilotHealthReply.of>

const AutopilotServer = struct('Server', {
  ID: string,
  Name: string,
  Address: string,
  NodeStatus: string,
  Version: string,
  Meta: map(string),
  RaftVersion: int,
  IsLeader: bool,
  NodeType: string,
  Ext: any,
})
const ServerStats = struct('ServerStats', { LastContact: durationText, LastTerm: uint, LastIndex: uint })
const ServerHealth = struct('ServerHealth', { Healthy: bool, StableSince: time })
/** A server as `operator autopilot state` shows it. */
export const AutopilotServerState = struct('ServerState', {
  Server: AutopilotServer,
  /** "leader", "voter", "non-voter". */
  State: string,
  Stats: ServerStats,
  Health: ServerHealth,
})
export type AutopilotServerState = ReturnType<typeof AutopilotServerState.of>
/** Response with the state of all servers, by ID. */
export const AutopilotState = struct('State', {
  Healthy: bool,
  FailureTolerance: int,
  Servers: map(pointer(AutopilotServerState)),
  /** The leader's ID. */
  Leader: string,
  Voters: list(string),
  Ext: any,
})
export type AutopilotState = ReturnType<typeof AutopilotState.of>

/**
 * Replication status of one data type, as seen by the replicating server. Times are Unix milliseconds; 0 means never.
 */
const ReplicatedTypeStatus = struct('ReplicatedTypeStatus', {
  Running: bool,
  Index: uint,
  LastSuccessWallMs: uint,
  LastErrorWallMs: uint,
  LastError: string,
  /** When the current series of consecutive failures began. */
  FailingSinceWallMs: uint,
  /** Records that could not be replicated, each with the reason. */
  Unreadable: list(string),
})
/** Queries the replication status of a secondary datacenter. */
export const ReplicationStatusRequest = struct('ReplicationStatusRequest', { Datacenter: string, ...queryOptions })
export type ReplicationStatusRequest = ReturnType<typeof ReplicationStatusRequest.of>
/** Response with the replication status of each data type. */
export const ReplicationStatusReply = struct('ReplicationStatusReply', { Types: map(ReplicatedTypeStatus) })
export type ReplicationStatusReply = ReturnType<typeof ReplicationStatusReply.of>
