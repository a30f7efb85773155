/**
 * Federation states: which mesh gateways each datacenter has.
 *
 * Source: docs/protocol/federation.md §5.
 */
import { bool, list, map, pointer, string, struct, time, uint, wireOmitEmpty, wireOnly } from '../schema.ts'
import { CheckServiceNode } from './catalog.ts'
import { queryMeta, queryOptions, raftIndex } from './common.ts'

/** A server that speaks for its datacenter; `ID` is its node's. */
export const SpeakingServer = struct('SpeakingServer', { ID: string, Name: string, Address: string })
export type SpeakingServer = ReturnType<typeof SpeakingServer.of>

/** The mesh gateways and services of one datacenter, as the primary passes them on to all others. */
export const FederationState = struct('FederationState', {
  Datacenter: string,
  MeshGateways: list(CheckServiceNode),
  UpdatedAt: time,
  PrimaryModifyIndex: uint,
  /** The servers that report it, by which two datacenters of one name are told apart. Hanse's own. */
  Servers: wireOnly(wireOmitEmpty(list(SpeakingServer))),
  /** The services that are called in its mesh, for which every other datacenter has virtual addresses of its own. Hanse's own. */
  Services: wireOnly(wireOmitEmpty(list(string))),
  ...raftIndex,
})
export type FederationState = ReturnType<typeof FederationState.of>

/** The IDs that policies and roles have here → those of their copies in a primary. Without what has the same ID there. */
export const KeptCopies = struct('KeptCopies', { Policies: map(string), Roles: map(string) })
export type KeptCopies = ReturnType<typeof KeptCopies.of>

/**
 * Which primary a secondary copies. A datacenter that is set up anew has the old name, and another cluster ID or at least other
 * data: then nothing more is copied until somebody decides.
 */
export const FollowedPrimary = struct('FollowedPrimary', {
  Datacenter: string,
  /** The ID in the mesh's trust domain, made once in the life of a primary; empty while none has been copied yet. */
  ClusterID: string,
  /** The cluster ID that the primary has now, where it is another one, or the same with other data; else empty. */
  Offered: string,
  OfferedAt: time,
  /**
   * Where the data of either are, and began (IndexedCARoots): settings can give a cluster that begins anew the ID of the old one.
   * DataOrigin is empty while the primary has never said it. Hanse's own.
   */
  DataSet: wireOnly(wireOmitEmpty(string)),
  DataOrigin: wireOnly(wireOmitEmpty(string)),
  OfferedDataOrigin: wireOnly(wireOmitEmpty(string)),
  /** Whether the writer empties this record once the datacenter is the primary; earlier releases left it. Hanse's own. */
  EndIsNoted: wireOnly(wireOmitEmpty(bool)),
  /**
   * What the offered primary has got from here, or the followed one while none is offered; null where that is not known. Hanse's own.
   */
  Copies: wireOnly(pointer(KeptCopies)),
  ...raftIndex,
})
export type FollowedPrimary = ReturnType<typeof FollowedPrimary.of>

/**
 * The server that copies the primary into this datacenter writes this record before it asks for anything. Who copied before finds it
 * changed, and writes nothing more. Hanse's own.
 */
export const CopyingTerm = struct('CopyingTerm', { Number: uint, ...raftIndex })
export type CopyingTerm = ReturnType<typeof CopyingTerm.of>

/** Decides that a secondary copies a primary that was set up anew, which `ClusterID` names. */
export const FollowPrimaryRequest = struct('FollowPrimaryRequest', {
  Datacenter: string,
  ClusterID: string,
  /** Whether the primary first gets what this datacenter has made by itself. */
  Keep: bool,
  Token: string,
  /** The token that the primary is asked with, where it does not know `Token`. */
  PrimaryToken: wireOmitEmpty(string),
})
export type FollowPrimaryRequest = ReturnType<typeof FollowPrimaryRequest.of>

/** The body of that request over HTTP, whose parameters name the cluster: secrets are in no URL. */
export const FollowPrimaryBody = struct('FollowPrimaryBody', { PrimaryToken: string })

/** What a mesh gateway has passed on to one datacenter since its start. */
const Passed = struct('Passed', { Connections: uint, BytesSent: uint, BytesReceived: uint })
/** A mesh gateway tells what it passes on, by datacenter. `Address` is its "host:port" in its own datacenter. */
export const GatewayTrafficRequest = struct('GatewayTrafficRequest', {
  Datacenter: string,
  Service: string,
  Address: string,
  Passed: map(Passed),
  Token: string,
})
export type GatewayTrafficRequest = ReturnType<typeof GatewayTrafficRequest.of>

/** Writes or deletes a federation state; `Op` is "upsert" or "delete". */
export const FederationStateRequest = struct('FederationStateRequest', {
  Datacenter: string,
  Op: string,
  State: pointer(FederationState),
  Token: string,
})
export type FederationStateRequest = ReturnType<typeof FederationStateRequest.of>

/** Asks a datacenter for what it knows of the gateways of `TargetDatacenter`. */
export const FederationStateQuery = struct('FederationStateQuery', {
  Datacenter: string,
  TargetDatacenter: string,
  ...queryOptions,
})
export type FederationStateQuery = ReturnType<typeof FederationStateQuery.of>

/** Answers FederationStateQuery; the state is null when there is none. */
export const FederationStateResponse = struct('FederationStateResponse', {
  State: pointer(FederationState),
  ...queryMeta,
})
export type FederationStateResponse = ReturnType<typeof FederationStateResponse.of>
/** Answers with the states of all datacenters. */
export const IndexedFederationStates = struct('IndexedFederationStates', {
  States: list(FederationState),
  ...queryMeta,
})
export type IndexedFederationStates = ReturnType<typeof IndexedFederationStates.of>
/** Answers with the mesh gateways of all datacenters, by the datacenter's name. */
export const DatacenterIndexedCheckServiceNodes = struct('DatacenterIndexedCheckServiceNodes', {
  DatacenterNodes: map(list(CheckServiceNode)),
  ...queryMeta,
})
export type DatacenterIndexedCheckServiceNodes = ReturnType<typeof DatacenterIndexedCheckServiceNodes.of>
