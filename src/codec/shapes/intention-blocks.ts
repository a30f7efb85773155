/**
 * Schemas of blocks, a Hanse extension: denies that outrank every intention, and that no config entry holds.
 */
import { bool, jsonOmitEmpty, list, string, struct, time } from '../schema/schema.ts'
import { queryMeta, queryOptions, raftIndex } from './common.ts'

/** Denies all calls from a source to a destination. Each may be a wildcard. */
export const IntentionBlock = struct('IntentionBlock', {
  SourceName: string,
  /** Empty matches all datacenters. */
  SourceDatacenter: jsonOmitEmpty(string),
  DestinationName: string,
  /** Whether only the datacenter that stores the block enforces it. */
  Local: bool,
  Description: jsonOmitEmpty(string),
  CreatedAt: jsonOmitEmpty(time),
  /** Whether this datacenter has the block from a primary. Replication deletes no others. */
  Replicated: jsonOmitEmpty(bool),
  ...raftIndex,
})
export type IntentionBlock = ReturnType<typeof IntentionBlock.of>

/** Sets or lifts a block. */
export const IntentionBlockRequest = struct('IntentionBlockRequest', {
  Datacenter: string,
  /** `block` or `unblock`. */
  Op: string,
  Block: IntentionBlock,
  ...queryOptions,
})
export type IntentionBlockRequest = ReturnType<typeof IntentionBlockRequest.of>

/** The result of setting or lifting a block. */
export const IntentionBlockReply = struct('IntentionBlockReply', {
  /** False if the block already existed, or did not exist to be lifted. */
  Changed: bool,
  Warnings: list(string),
})
export type IntentionBlockReply = ReturnType<typeof IntentionBlockReply.of>

/** The blocks of a datacenter. */
export const IndexedIntentionBlocks = struct('IndexedIntentionBlocks', { Blocks: list(IntentionBlock), ...queryMeta })
export type IndexedIntentionBlocks = ReturnType<typeof IndexedIntentionBlocks.of>
