/**
 * Schemas of KV store entries, requests and responses.
 */
import { bytes, clampedInt, jsonOmitEmpty, list, string, struct, uint64 } from '../schema/schema.ts'
import { queryMeta, queryOptions, raftIndex } from './common.ts'

/** A KV entry. `Session` is set while a session holds its lock. */
export const DirEntry = struct('DirEntry', {
  LockIndex: clampedInt,
  Key: string,
  Flags: uint64,
  Value: bytes,
  Session: jsonOmitEmpty(string),
  ...raftIndex,
})
export type DirEntry = ReturnType<typeof DirEntry.of>

/** Changes the KV store; `Op` is set, delete, delete-tree, delete-cas, cas, lock or unlock. */
export const KVSRequest = struct('KVSRequest', { Datacenter: string, Op: string, DirEnt: DirEntry, Token: string })
export type KVSRequest = ReturnType<typeof KVSRequest.of>

/** Queries one key, or all keys with this prefix. */
export const KeyRequest = struct('KeyRequest', { Datacenter: string, Key: string, ...queryOptions })
export type KeyRequest = ReturnType<typeof KeyRequest.of>

/** Lists the keys under a prefix, up to the next separator. `Seperator` is misspelled on the wire. */
export const KeyListRequest = struct('KeyListRequest', {
  Datacenter: string,
  Prefix: string,
  Seperator: string,
  ...queryOptions,
})
export type KeyListRequest = ReturnType<typeof KeyListRequest.of>

/** Response with keys and their values. */
export const IndexedDirEntries = struct('IndexedDirEntries', { Entries: list(DirEntry), ...queryMeta })
export type IndexedDirEntries = ReturnType<typeof IndexedDirEntries.of>
/** Response with keys only. */
export const IndexedKeyList = struct('IndexedKeyList', { Keys: list(string), ...queryMeta })
export type IndexedKeyList = ReturnType<typeof IndexedKeyList.of>
