/**
 * What operators ask and set about the servers of a datacenter: who they are, how they are, what is done about dead ones.
 * The names are those of Consul, whose servers keep their data by Raft.
 *
 * Source: the public reference of /v1/operator; test/vectors/cli.txt (`operator raft`, `operator autopilot`).
 */
import { formatDuration, type Nanoseconds, parseNanoseconds } from '#base'
import { goJsonError } from '../go-json.ts'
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
  withJson,
} from '../schema.ts'
import { durationNs, queryOptions, raftIndex } from './common.ts'

/** Nanoseconds; "10s" in JSON. */
const durationText: Kind<Nanoseconds> = withJson(durationNs, {
  toJson: formatDuration,
  fromJson: (json) => {
    if (json === null || json === '') return 0
    if (typeof json === 'number' && Number.isSafeInteger(json)) return json
    const ns = typeof json === 'string' ? parseNanoseconds(json) : undefined
    if (ns !== undefined) return ns
    throw goJsonError('JSON_DECODE', { problem: `time: invalid duration ${JSON.stringify(json)}` })
  },
})

/** What autopilot does about servers that die. */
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

/** Changes the settings of autopilot; with `CAS` only if they have not changed since `ModifyIndex`. */
export const AutopilotSetConfigRequest = struct('AutopilotSetConfigRequest', {
  Datacenter: string,
  Config: AutopilotConfig,
  CAS: bool,
  Token: string,
})
export type AutopilotSetConfigRequest = ReturnType<typeof AutopilotSetConfigRequest.of>

/**
 * Identifies the data of a datacenter: made once, kept over restarts and changes of engine. Servers with different IDs are of
 * different datacenters, whatever their names. `SinceMs`: when it began, in milliseconds since 1970. Hanse's own.
 */
export const DataSet = struct('DataSet', {
  ID: string,
  SinceMs: uint,
  /** Where the content was restored: the ID of the data set that it began in, or UNKNOWN_ORIGIN. Else empty: it began in this one. */
  Origin: wireOmitEmpty(string),
  ...raftIndex,
})
export type DataSet = ReturnType<typeof DataSet.of>
/** The origin of data of which an earlier release did not say where they began. */
export const UNKNOWN_ORIGIN = 'unknown'

/** What one server says of itself. `LastContact`: how old its data may be, as text. */
export const RaftStats = struct('RaftStats', { LastContact: string, LastTerm: uint, LastIndex: uint })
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
/** Answers with the servers of the datacenter. */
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

/** Asks the leader to hand over to the server with this ID, or to any other where it is empty. */
export const LeadershipTransferRequest = struct('LeadershipTransferRequest', {
  Datacenter: string,
  ID: string,
  Token: string,
})
export type LeadershipTransferRequest = ReturnType<typeof LeadershipTransferRequest.of>

/** Tells a server for how long it must not become the leader. */
export const StandDownRequest = struct('StandDownRequest', { Datacenter: string, HoldOffMs: uint, Token: string })
export type StandDownRequest = ReturnType<typeof StandDownRequest.of>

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
/** Answers how healthy the servers are, and how many of them may fail before the datacenter does. */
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
/** Answers with the state of all servers, by their IDs. */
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

/** One type that a secondary copies, as the server that copies it sees it; times in milliseconds since 1970, 0: never. */
const ReplicatedTypeStatus = struct('ReplicatedTypeStatus', {
  Running: bool,
  Index: uint,
  LastSuccessWallMs: uint,
  LastErrorWallMs: uint,
  LastError: string,
  /** Since when every round fails. */
  FailingSinceWallMs: uint,
  /** Records that could not be copied, each with the reason. */
  Unreadable: list(string),
})
/** Asks a secondary datacenter how far its replication is. */
export const ReplicationStatusRequest = struct('ReplicationStatusRequest', { Datacenter: string, ...queryOptions })
export type ReplicationStatusRequest = ReturnType<typeof ReplicationStatusRequest.of>
/** Answers with the state of replication for each type of data. */
export const ReplicationStatusReply = struct('ReplicationStatusReply', { Types: map(ReplicatedTypeStatus) })
export type ReplicationStatusReply = ReturnType<typeof ReplicationStatusReply.of>
