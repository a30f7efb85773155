/**
 * RPC schemas for keyring operations, user events and snapshots.
 */
import {
  bool,
  bytes,
  int,
  jsonOmitEmpty,
  list,
  map,
  pointer,
  string,
  struct,
  uint,
  wireOmitEmpty,
} from '../schema/schema.ts'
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
  /** Set by Hanse's client agents, which need an error's code and HTTP status. */
  DetailedErrors: wireOmitEmpty(bool),
  Op: int,
  Token: string,
})
export type SnapshotRequest = ReturnType<typeof SnapshotRequest.of>

/** Hanse's variants of a restore are operations rather than fields, which other servers would ignore. */
export const SNAPSHOT_OP = { save: 0, restore: 1, rollback: 100, previewRestore: 101, previewRollback: 102 } as const
/** Added to a variant's operation if the operator agrees to lose the peerings of a Consul snapshot. */
export const SNAPSHOT_OP_DROP_PEERINGS = 200
/** Added to a variant's operation to roll back tokens too. */
export const SNAPSHOT_OP_ROLLBACK_TOKENS = 400

/** Hanse extension: the outcome of a restore, or of its dry run. */
export const RestoreReport = struct('RestoreReport', {
  /** "live" if the live trust is kept. Otherwise why the snapshot's replaces it: "unrelated", "newer", "rollback" or "import". */
  Trust: string,
  /** The changes since the snapshot that stay in effect, and the changes of trust that a rollback undoes. */
  Kept: list(string),
  Discarded: list(string),
  /** Why the server could not save the state that it has replaced. */
  SaveError: wireOmitEmpty(jsonOmitEmpty(string)),
  /** Only after a dry run. */
  Changes: list(struct('RestoreChanges', { Table: string, Added: uint, Changed: uint, Removed: uint })),
  /** Only for a Consul snapshot: the number of imported objects by kind, and descriptions of what was skipped. */
  Import: wireOmitEmpty(jsonOmitEmpty(pointer(struct('ImportReport', { Imported: map(uint), Skipped: list(string) })))),
})
export type RestoreReport = ReturnType<typeof RestoreReport.of>

/** Holds a RestoreReport as JSON in base64, because the response to PUT /v1/snapshot has no body. */
export const RESTORE_REPORT_HEADER = 'X-Hanse-Restore'

/** Header of a saved snapshot, or the response to a restore. `Error` is empty on success. */
export const SnapshotResponse = struct('SnapshotResponse', {
  Error: string,
  Report: wireOmitEmpty(pointer(RestoreReport)),
  ...queryMeta,
})
export type SnapshotResponse = ReturnType<typeof SnapshotResponse.of>
