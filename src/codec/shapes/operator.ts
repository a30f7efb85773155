/**
 * RPC schemas for keyring operations, user events and snapshots.
 */
import { bool, bytes, int, jsonOmitEmpty, list, map, string, struct, uint } from '../schema/schema.ts'
import { queryMeta, queryOptions } from './common.ts'

/**
 * Lists or changes gossip keys. `Operation` is list, install, use or remove. A `Forwarded` request is not forwarded to
 * other datacenters.
 */
export const KeyringRequest = struct('KeyringRequest', {
  Operation: string,
  Key: string,
  Datacenter: string,
  Forwarded: bool,
  RelayFactor: uint,
  LocalOnly: bool,
  ...queryOptions,
})
export type KeyringRequest = ReturnType<typeof KeyringRequest.of>

/** One gossip pool's result for a keyring operation. */
export const KeyringResponse = struct('KeyringResponse', {
  WAN: bool,
  Datacenter: string,
  Segment: string,
  Partition: jsonOmitEmpty(string),
  Messages: jsonOmitEmpty(map(string)),
  Keys: map(int),
  PrimaryKeys: map(int),
  NumNodes: int,
  Error: jsonOmitEmpty(string),
})
export type KeyringResponse = ReturnType<typeof KeyringResponse.of>
/** Response to a keyring operation, with one result per gossip pool. */
export const KeyringResponses = struct('KeyringResponses', { Responses: list(KeyringResponse), ...queryMeta })
export type KeyringResponses = ReturnType<typeof KeyringResponses.of>

/** Fires a user event in another datacenter. */
export const EventFireRequest = struct('EventFireRequest', {
  Datacenter: string,
  Name: string,
  Payload: bytes,
  ...queryOptions,
})
export type EventFireRequest = ReturnType<typeof EventFireRequest.of>

/** Header of a snapshot stream, selecting save or restore. `Op` is a SNAPSHOT_OP value. */
export const SnapshotRequest = struct('SnapshotRequest', {
  AllowStale: bool,
  Datacenter: string,
  Op: int,
  Token: string,
})
export type SnapshotRequest = ReturnType<typeof SnapshotRequest.of>

export const SNAPSHOT_OP = { save: 0, restore: 1 } as const

/** Header of a saved snapshot, or the response to a restore. `Error` is empty on success. */
export const SnapshotResponse = struct('SnapshotResponse', { Error: string, ...queryMeta })
export type SnapshotResponse = ReturnType<typeof SnapshotResponse.of>
