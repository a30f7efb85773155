/**
 * Adapts the RPC responses that carry config entries or intentions to the Consul version of the caller. This covers
 * entries that were stored before an older member joined; consul-writes.ts rejects new ones.
 *
 * Source: docs/protocol/rpc.md §11.
 */

import { isDeepStrictEqual } from 'node:util'
import { CONSUL_VERSION } from '#base'
import {
  CONSUL_ENTRY_HISTORY,
  type ConfigEntry,
  type ConfigEntryListAllRequest,
  compareVersions,
  downgradeEntryForConsul,
  type IndexedGenericConfigEntries,
  isConfigEntryKind,
} from '#codec'
import { endpointError } from '../errors.ts'
import type { RpcReader } from '../operation.ts'

/** The oldest Consul version that can federate with Hanse. */
const OLDEST_SERVER_VERSION = '1.10.0'
/** The first version that lists all kinds. */
const ALL_KINDS_SINCE = CONSUL_ENTRY_HISTORY['file-system-certificate'].since

type Downgrade<R> = (version: string, reply: R) => R

const versionOf = ({ ports, datacenter, remote }: RpcReader) => ports.consulMembers?.versionOf(datacenter, remote)

function adapter<R>(downgrade: Downgrade<R>, { ports, datacenter }: RpcReader, version: string | undefined) {
  if (version !== undefined) {
    return compareVersions(version, CONSUL_VERSION) < 0 ? (reply: R) => downgrade(version, reply) : undefined
  }
  if (datacenter === undefined || ports.consulMembers === undefined) return undefined
  // A guess would either drop a restriction or deny permitted calls. After an error, the caller keeps its data and retries.
  return (reply: R) => {
    if (isDeepStrictEqual(downgrade(OLDEST_SERVER_VERSION, reply), reply)) return reply
    throw endpointError('CALLER_VERSION_UNKNOWN', { datacenter })
  }
}

/** Returns an operation's `adaptReply`, which applies `downgrade` if the caller is an older Consul. */
export const forOlderConsul =
  <R>(downgrade: Downgrade<R>) =>
  (reader: RpcReader) =>
    adapter(downgrade, reader, versionOf(reader))

function replicaOf(version: string, entry: ConfigEntry): ConfigEntry {
  const replica = downgradeEntryForConsul(version, entry)
  // The secondary may hold these intentions without their conditions, and it skips entries whose index has not risen.
  const isForced = replica !== entry && entry.Kind === 'service-intentions'
  return isForced ? { ...replica, ModifyIndex: Number.MAX_SAFE_INTEGER } : replica
}

/** The `adaptReply` of `ConfigEntry.ListAll`. It also records the caller's replication round. */
export function forReplicatingServer(reader: RpcReader, args: ConfigEntryListAllRequest) {
  // Only Hanse sets this field.
  if (args.NamespaceWildcards) return undefined
  if (reader.datacenter !== undefined) reader.ports.consulMembers?.recordRound(reader.datacenter, args.MinQueryIndex)
  // The listed kinds reveal an older version even if gossip does not know the caller yet, or is out of date.
  const versions = (args.Kinds ?? []).filter(isConfigEntryKind).map((kind) => CONSUL_ENTRY_HISTORY[kind].since)
  const listed = [...new Set([OLDEST_SERVER_VERSION, ...versions])].sort(compareVersions).at(-1)
  const gossiped = versionOf(reader)
  const lacksKinds = (version?: string) => version !== undefined && compareVersions(version, ALL_KINDS_SINCE) < 0
  return adapter<IndexedGenericConfigEntries>(
    (version, reply) => ({ ...reply, Entries: reply.Entries.map((entry) => replicaOf(version, entry)) }),
    reader,
    lacksKinds(listed) && !lacksKinds(gossiped) ? listed : gossiped,
  )
}
