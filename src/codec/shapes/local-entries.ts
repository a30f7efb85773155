/**
 * Schemas of local entries: config entries that apply only in the datacenter that stores them.
 */
import { type Kind, throwJsonTypeError } from '../schema/kind.ts'
import {
  bool,
  bytes,
  clampedInt,
  int,
  jsonOmitEmpty,
  list,
  pointer,
  string,
  struct,
  wireOmitEmpty,
} from '../schema/schema.ts'
import { queryMeta, queryOptions } from './common.ts'
import {
  type ConfigEntry,
  configEntryFromJson,
  configEntryToJson,
  decodeConfigEntry,
  encodeConfigEntry,
  isConfigEntryKind,
} from './config-entries.ts'
import { ServiceDefaults } from './config-entries-defaults.ts'

const EntryWithKind = struct('ConfigEntryWithKind', { Kind: string, Encoded: bytes })

/** A config entry of any kind, as a field of a struct. */
export const anyConfigEntry: Kind<ConfigEntry> = {
  kindName: 'ConfigEntry',
  zero: ServiceDefaults.zero,
  isEmpty: () => false,
  write: (writer, entry) => EntryWithKind.write(writer, { Kind: entry.Kind, Encoded: encodeConfigEntry(entry) }),
  read(reader, depth) {
    const { Kind, Encoded } = EntryWithKind.read(reader, depth)
    if (!isConfigEntryKind(Kind) || Encoded === null) throw new TypeError(`unknown kind "${Kind}"`)
    return decodeConfigEntry(Kind, Encoded)
  },
  toJson: configEntryToJson,
  fromJson(json, path) {
    const kind = String(Object(json).Kind)
    return isConfigEntryKind(kind)
      ? configEntryFromJson(kind, json).entry
      : throwJsonTypeError('ConfigEntry', json, path)
  },
}

const writtenFields = {
  Entry: anyConfigEntry,
  /** The Kubernetes cluster that has a resource for the entry, or `API_WRITER`. */
  Cluster: string,
  /** Whether the cluster also writes the entry to the primary. */
  IsPublished: bool,
  /** Whether the entry outranks those of the datacenter's other clusters. */
  TakesOver: bool,
}

/** One writer's version of a config entry. */
export const LocalEntry = struct('LocalEntry', {
  ...writtenFields,
  /** When the resource was deleted, in Unix time; else 0. The record stays until its publication is withdrawn too. */
  WithdrawnMs: int,
  /** Set for a stored overlay, which keeps the federation's allows for the callers that it omits. */
  IsOverlay: bool,
  /** Digests of the writer's earlier versions, which the federation's entry may still have. */
  EarlierVersions: list(string),
  CreateIndex: clampedInt,
  ModifyIndex: clampedInt,
})
export type LocalEntry = ReturnType<typeof LocalEntry.of>

/** Changes a local entry; `Op` is "upsert", "withdraw" or "delete". */
export const LocalEntryRequest = struct('LocalEntryRequest', {
  Datacenter: string,
  Op: string,
  ...writtenFields,
  /** Check-and-set: `Index` must be the `ModifyIndex` of the local entry that is in effect, or 0 without one. */
  CAS: bool,
  Index: clampedInt,
  Token: string,
})
export type LocalEntryRequest = ReturnType<typeof LocalEntryRequest.of>

/** Selects entries. An empty `Kind` or `Name` selects all. */
export const LocalEntryQuery = struct('LocalEntryQuery', {
  Datacenter: string,
  Kind: string,
  Name: string,
  /** Only for local entries: their cluster, or `*`. */
  Cluster: string,
  ...queryOptions,
})

/** A local entry as it was written, and how much of it is in effect. */
export const LocalEntryStatus = struct('LocalEntryStatus', {
  ...writtenFields,
  IsWithdrawn: bool,
  /** The writer whose entry the datacenter applies. */
  EnforcedCluster: string,
  /** Whether another writer's different entry applies instead. */
  IsHidden: bool,
  /** The parts of the applied entry that are not in effect, and why. */
  Problems: list(string),
  /** Problems whose cause lies outside the configuration, such as a host name that does not resolve. */
  Warnings: wireOmitEmpty(jsonOmitEmpty(list(string))),
  /** As in `LocalEntry`. Earlier releases leave it null. */
  EarlierVersions: list(string),
  ModifyIndex: clampedInt,
})
export type LocalEntryStatus = ReturnType<typeof LocalEntryStatus.of>

export const IndexedLocalEntries = struct('IndexedLocalEntries', {
  Entries: list(LocalEntryStatus),
  ...queryMeta,
})

/** The entry that a datacenter applies, and where it comes from. */
export const EffectiveEntry = struct('EffectiveEntry', {
  Entry: anyConfigEntry,
  /** "federation", "resource" (a custom resource in this datacenter) or "api" (written with `-local`). */
  Origin: string,
  /** The resource's cluster, if its servers are external. */
  Cluster: string,
  /** Whether the resource is stored as an overlay, which keeps the federation's allows for the callers that it omits. */
  IsOverlay: bool,
  /** Equal for entries with the same content, in every datacenter. */
  Digest: string,
  /** The digest of the federation's entry; empty if it has none. */
  FederationDigest: string,
  /** The parts of the entry that are not in effect, and why. */
  Problems: list(string),
})
export type EffectiveEntry = ReturnType<typeof EffectiveEntry.of>

export const IndexedEffectiveEntries = struct('IndexedEffectiveEntries', {
  Entries: list(EffectiveEntry),
  ...queryMeta,
})

/** A cluster's Kubernetes resource for one of the federation's entries. */
export const EntryResource = struct('EntryResource', {
  /** The cluster: `dc1`, or `dc1/blue` with external servers. */
  Owner: string,
  /** `namespace/name`; empty with flat names. */
  Resource: string,
  /** "present", "silent" (the controller's lease has expired), "withdrawn" (deleted, or of cluster scope) or "unknown". */
  State: string,
  /** The digest of the resource's content; empty if the servers do not store it. */
  Digest: string,
  TakesOver: bool,
})
export type EntryResource = ReturnType<typeof EntryResource.of>

/** Asks for the resources behind an entry. */
export const EntryResourcesRequest = struct('EntryResourcesRequest', {
  Datacenter: string,
  Entry: anyConfigEntry,
  /** Set by the server that asks the other datacenters, which then report only their own clusters. */
  IsRelayed: bool,
  ...queryOptions,
})
export type EntryResourcesRequest = ReturnType<typeof EntryResourcesRequest.of>

export const EntryResourcesReply = struct('EntryResourcesReply', { Resources: list(EntryResource) })

/** Why a controller would undo an edit, and what works instead. */
export const UndoneEdit = struct('UndoneEdit', {
  Reason: string,
  Owner: string,
  /** The `kubectl` command for the resource; empty if the resource is withdrawn. */
  Command: string,
  /** The changes of the resource that equal the edit. */
  Changes: list(string),
  /** The arguments of `hanse intention block` for each caller that the edit shuts out. */
  Blocks: list(string),
  /** False if the resource or its cluster may be gone. */
  IsConfirmed: bool,
})
export type UndoneEdit = ReturnType<typeof UndoneEdit.of>

/** One of the federation's entries with the resources behind it. `Entry` is null if no cluster owns it. */
export const EntryOwnership = struct('EntryOwnership', {
  Entry: pointer(anyConfigEntry),
  PrimaryDatacenter: string,
  Resources: list(EntryResource),
  /** What becomes of an edit that keeps the entry's Meta; null if it lasts. */
  Edit: pointer(UndoneEdit),
  /** Whether commands also refuse an edit because of a resource that may be gone. With Consul's agent, they only warn. */
  RefusesUnchecked: bool,
})
export type EntryOwnership = ReturnType<typeof EntryOwnership.of>
