/**
 * The union of all config entry kinds, and the RPC bodies that carry them.
 *
 * These RPCs use a custom body: a sequence of msgpack values wrapped in one raw string. The kind precedes the entry, so
 * that the decoder knows which type to create. proxy-defaults is always wrapped in an additional raw string.
 *
 * Source: docs/protocol/rpc.md §4.
 */

import { MsgpackReader } from '../msgpack/msgpack-reader.ts'
import type { MsgpackValue } from '../msgpack/msgpack-value.ts'
import type { MsgpackWriter } from '../msgpack/msgpack-writer.ts'
import type { Kind } from '../schema/kind.ts'
import { bool, encode, list, type Struct, string, struct, wireOmitEmpty } from '../schema/schema.ts'
import { QueryMeta, queryMeta, queryOptions } from './common.ts'
import {
  ApiGateway,
  BoundApiGateway,
  FileSystemCertificate,
  HttpRoute,
  InlineCertificate,
  TcpRoute,
} from './config-entries-api-gateway.ts'
import { nestedMsgpackCodec } from './config-entries-body.ts'
import { MeshConfigEntry, ProxyDefaults, ServiceDefaults } from './config-entries-defaults.ts'
import {
  ExportedServices,
  IngressGateway,
  JwtProvider,
  SamenessGroup,
  TerminatingGateway,
} from './config-entries-gateways.ts'
import { ServiceIntentions } from './config-entries-intentions.ts'
import { ServiceResolver, ServiceRouter, ServiceSplitter } from './config-entries-routing.ts'
import { type DecodeProblems, type LenientReadOptions, newDecodeProblems } from './config-entry-fields.ts'

/** The schema of each kind, in the order in which Consul 1.21 lists its kinds. */
export const CONFIG_ENTRY_SCHEMAS = {
  'service-defaults': ServiceDefaults,
  'proxy-defaults': ProxyDefaults,
  'service-router': ServiceRouter,
  'service-splitter': ServiceSplitter,
  'service-resolver': ServiceResolver,
  'ingress-gateway': IngressGateway,
  'terminating-gateway': TerminatingGateway,
  'service-intentions': ServiceIntentions,
  mesh: MeshConfigEntry,
  'exported-services': ExportedServices,
  'sameness-group': SamenessGroup,
  'api-gateway': ApiGateway,
  'bound-api-gateway': BoundApiGateway,
  'http-route': HttpRoute,
  'tcp-route': TcpRoute,
  'file-system-certificate': FileSystemCertificate,
  'inline-certificate': InlineCertificate,
  'jwt-provider': JwtProvider,
}

/** The values of a config entry's `Kind` field. */
export type ConfigEntryKind = keyof typeof CONFIG_ENTRY_SCHEMAS
/** The entry type for one kind. */
export type ConfigEntryOfKind<K extends ConfigEntryKind> = ReturnType<(typeof CONFIG_ENTRY_SCHEMAS)[K]['of']>
/** A config entry of any kind, discriminated by `Kind`. */
export type ConfigEntry = { readonly [K in ConfigEntryKind]: ConfigEntryOfKind<K> }[ConfigEntryKind]

export const CONFIG_ENTRY_KINDS: readonly ConfigEntryKind[] =
  Object.keys(CONFIG_ENTRY_SCHEMAS).filter(isConfigEntryKind)

/** Whether `kind` is a known config entry kind. */
export function isConfigEntryKind(kind: string): kind is ConfigEntryKind {
  return Object.hasOwn(CONFIG_ENTRY_SCHEMAS, kind)
}

/** Returns the schema of a kind. The cast is safe because callers pass the entry's own kind. */
function structOf(kind: ConfigEntryKind): Struct<ConfigEntry> {
  return CONFIG_ENTRY_SCHEMAS[kind] as Struct<ConfigEntry>
}

/**
 * Returns the name that an entry is stored under. `mesh` has no name field, and the name of `proxy-defaults` is
 * optional.
 */
export function configEntryName(entry: ConfigEntry): string {
  if (entry.Kind === 'proxy-defaults') return entry.Name || 'global'
  return entry.Kind === 'mesh' ? 'mesh' : entry.Name
}

/** Returns the fields of an entry kind, for generating CRD schemas. */
export function configEntryFields(kind: ConfigEntryKind): Readonly<Record<string, Kind<unknown>>> {
  return structOf(kind).fields
}

/** Converts an entry to its API JSON. */
export function configEntryToJson(entry: ConfigEntry): unknown {
  return structOf(entry.Kind).toJson(entry)
}

/** Decodes an entry leniently from JSON and collects decoding errors in `problems`. */
export function configEntryFromJson(
  kind: ConfigEntryKind,
  json: unknown,
): { readonly entry: ConfigEntry; readonly problems: DecodeProblems } {
  const problems = newDecodeProblems()
  const options: LenientReadOptions = { unknownKeys: 'refuse', problems }
  return { entry: structOf(kind).fromJson(json, '', options), problems }
}

const wrappedProxyDefaults = nestedMsgpackCodec(
  'ProxyConfigEntry',
  ProxyDefaults.zero,
  (writer, entry) => ProxyDefaults.write(writer, entry),
  (reader, depth) => ProxyDefaults.read(reader, depth),
)

function writeEntry(writer: MsgpackWriter, entry: ConfigEntry): void {
  if (entry.Kind === 'proxy-defaults') wrappedProxyDefaults.write(writer, entry)
  else structOf(entry.Kind).write(writer, entry)
}

function readEntry(kind: ConfigEntryKind, reader: MsgpackReader, depth: number): ConfigEntry {
  return kind === 'proxy-defaults' ? wrappedProxyDefaults.read(reader, depth) : structOf(kind).read(reader, depth)
}

/**
 * Encodes one entry for storage or hashing. Not every entry encodes its kind, so the kind must be passed separately
 * when decoding.
 */
export function encodeConfigEntry(entry: ConfigEntry): Buffer {
  return encode(structOf(entry.Kind), entry)
}

/** The inverse of encodeConfigEntry(). */
export function decodeConfigEntry(kind: ConfigEntryKind, encoded: Uint8Array): ConfigEntry {
  return structOf(kind).read(new MsgpackReader(encoded), 0)
}

/** Codec for an entry whose kind precedes it in the stream. Decodes to null for nil or an unknown kind. */
const entryOf = (kind: string): Kind<ConfigEntry | null> => ({
  kindName: 'ConfigEntry',
  zero: () => null,
  isEmpty: (value) => value === null,
  write: (writer, value) => (value === null ? writer.nil() : writeEntry(writer, value)),
  read: (reader, depth) => {
    if (reader.nil()) return null
    if (isConfigEntryKind(kind)) return readEntry(kind, reader, depth)
    reader.skip()
    return null
  },
  toJson: (value) => (value === null ? null : configEntryToJson(value)),
  fromJson: () => null,
})

/** Decodes an entry without its schema, so that an undecodable entry can still be identified. */
function untypedEntry(reader: MsgpackReader): MsgpackValue {
  const Kind = reader.string()
  const entry = (Kind === 'proxy-defaults' ? reader.nestedReader() : reader).value()
  return { ...(isUntypedRecord(entry) ? entry : {}), Kind }
}

function isUntypedRecord(value: MsgpackValue): value is { readonly [key: string]: MsgpackValue } {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array)
}

const requestBody = (kind: string) =>
  struct('ConfigEntryRequest', { Op: string, Datacenter: string, Entry: entryOf(kind), Token: string })

export interface ConfigEntryRequest {
  /** The entry's kind. It is a separate field because `Entry` is null for an unknown kind. */
  readonly Kind: string
  readonly Op: string
  readonly Datacenter: string
  readonly Entry: ConfigEntry | null
  readonly Token: string
}
/** Request for ConfigEntry.Apply and Delete. `Op` is upsert, cas, upsert-with-status, delete or delete-cas. */
export const ConfigEntryRequest: Kind<ConfigEntryRequest> = nestedMsgpackCodec<ConfigEntryRequest>(
  'ConfigEntryRequest',
  () => ({ Kind: '', ...requestBody('').zero() }),
  (writer, { Kind, ...body }) => {
    writer.string(Kind)
    requestBody(Kind).write(writer, body)
  },
  (reader, depth) => {
    const kind = reader.string()
    return { Kind: kind, ...requestBody(kind).read(reader, depth) }
  },
)

export type ConfigEntryResponse = QueryMeta & { readonly Entry: ConfigEntry | null }
/** Response to ConfigEntry.Get: the kind (empty if not found), the entry, and query metadata. */
export const ConfigEntryResponse: Kind<ConfigEntryResponse> = nestedMsgpackCodec<ConfigEntryResponse>(
  'ConfigEntryResponse',
  () => ({ Entry: null, ...QueryMeta.zero() }),
  (writer, { Entry, ...meta }) => {
    writer.string(Entry?.Kind ?? '')
    if (Entry !== null) writeEntry(writer, Entry)
    QueryMeta.write(writer, meta)
  },
  (reader, depth) => {
    const kind = reader.string()
    const Entry = kind === '' ? null : entryOf(kind).read(reader, depth)
    return { Entry, ...QueryMeta.read(reader, depth) }
  },
)

const listBody = (kind: string) =>
  struct('IndexedConfigEntries', { Kind: string, Entries: list(entryOf(kind)), ...queryMeta })

export interface IndexedConfigEntries extends QueryMeta {
  readonly Kind: string
  readonly Entries: readonly ConfigEntry[] | null
}
/** Response to ConfigEntry.List: the entry count, the kind, then the entries. */
export const IndexedConfigEntries: Kind<IndexedConfigEntries> = nestedMsgpackCodec<IndexedConfigEntries>(
  'IndexedConfigEntries',
  () => ({ Kind: '', Entries: null, ...QueryMeta.zero() }),
  (writer, value) => {
    writer.int(value.Entries?.length ?? 0)
    writer.string(value.Kind)
    listBody(value.Kind).write(writer, value)
  },
  (reader, depth) => {
    reader.uint()
    const kind = reader.string()
    const body = listBody(kind).read(reader, depth)
    return { ...body, Entries: body.Entries?.filter((entry) => entry !== null) ?? null }
  },
)

export type IndexedGenericConfigEntries = QueryMeta & { readonly Entries: readonly ConfigEntry[] }
/**
 * Response to ConfigEntry.ListAll: the entry count, then each kind and entry. Decoding drops entries of unknown kinds.
 */
export const IndexedGenericConfigEntries: Kind<IndexedGenericConfigEntries> =
  nestedMsgpackCodec<IndexedGenericConfigEntries>(
    'IndexedGenericConfigEntries',
    () => ({ Entries: [], ...QueryMeta.zero() }),
    (writer, { Entries, ...meta }) => {
      writer.int(Entries.length)
      for (const entry of Entries) {
        writer.string(entry.Kind)
        writeEntry(writer, entry)
      }
      QueryMeta.write(writer, meta)
    },
    (reader, depth) => {
      const entries = reader.items(
        reader.uint(),
        () => entryOf(reader.string()).read(reader, depth),
        () => untypedEntry(reader),
      )
      return { Entries: entries.filter((entry) => entry !== null), ...QueryMeta.read(reader, depth) }
    },
  )

/** Queries one entry by kind and name, or all entries of a kind. */
export const ConfigEntryQuery = struct('ConfigEntryQuery', {
  Kind: string,
  Name: string,
  Datacenter: string,
  ...queryOptions,
})
export type ConfigEntryQuery = ReturnType<typeof ConfigEntryQuery.of>
/** Queries all entries of several kinds. */
export const ConfigEntryListAllRequest = struct('ConfigEntryListAllRequest', {
  Kinds: list(string),
  Datacenter: string,
  /** Whether the client supports namespace wildcards as the destination of intentions. */
  NamespaceWildcards: wireOmitEmpty(bool),
  /** Whether the client supports slow start, and rate limits for each caller or address. */
  TrafficPolicies: wireOmitEmpty(bool),
  ...queryOptions,
})
export type ConfigEntryListAllRequest = ReturnType<typeof ConfigEntryListAllRequest.of>
/** Response to a delete. `Deleted` is false if a check-and-set index did not match. */
export const ConfigEntryDeleteResponse = struct('ConfigEntryDeleteResponse', { Deleted: bool })
export type ConfigEntryDeleteResponse = ReturnType<typeof ConfigEntryDeleteResponse.of>
