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
  EXTENSIONS_FIELD_SINCE,
  findFieldsUnknownTo,
  type IndexedGenericConfigEntries,
  isConfigEntryKind,
} from '#codec'
import { endpointError } from '../errors.ts'
import type { RpcReader } from '../operation.ts'
import { findInvalidExtensions, withExplicitRequired, withoutInvalidExtensions } from './consul-extensions.ts'
import { withReplicatedDefaultsSkipped } from './unchanged-defaults.ts'

/** The oldest Consul version that can federate with Hanse. */
const OLDEST_SERVER_VERSION = '1.10.0'
/** The first version that lists all kinds. */
const ALL_KINDS_SINCE = CONSUL_ENTRY_HISTORY['file-system-certificate'].since

type Downgrade<R> = (version: string, reply: R) => R

const adapterFor = <R>(downgrade: Downgrade<R>, version: string) =>
  compareVersions(version, CONSUL_VERSION) < 0 ? (reply: R) => downgrade(version, reply) : undefined

/**
 * Passes only the replies that are right for every version from `oldest` on. A guess would either drop a restriction or
 * deny permitted calls. After an error, the caller keeps its data and retries.
 */
function adapterForUnknown<R>(downgrade: Downgrade<R>, oldest: string, caller: string) {
  return (reply: R) => {
    if (isDeepStrictEqual(downgrade(oldest, reply), reply)) return reply
    throw endpointError('CALLER_VERSION_UNKNOWN', { caller })
  }
}

/** Returns an operation's `adaptReply`, which applies `downgrade` if the caller is an older Consul. */
export function forOlderConsul<R>(downgrade: Downgrade<R>) {
  return ({ ports: { consulMembers }, datacenter, isClientAgent, remote }: RpcReader) => {
    if (consulMembers === undefined) return undefined
    const version = consulMembers.versionOf(datacenter, remote)
    if (version !== undefined) return adapterFor(downgrade, version)
    // Gossip never identifies a server that has no certificate and calls through NAT.
    if (datacenter === undefined && !isClientAgent) return undefined
    return adapterForUnknown(downgrade, OLDEST_SERVER_VERSION, datacenter ?? remote)
  }
}

function replicaOf(version: string, entry: ConfigEntry): ConfigEntry {
  if (findFieldsUnknownTo(version, entry).length === 0) return entry
  // The hash 0 makes a secondary write the entry again after its upgrade, this time with all fields.
  return { ...downgradeEntryForConsul(version, entry), Hash: 0 }
}

/**
 * Makes a secondary compare an entry in every round if its replica depends on the version. The secondary skips entries
 * whose index has not risen, and upgrading its last server, or Hanse, raises no index.
 */
function withForcedComparison(entry: ConfigEntry): ConfigEntry {
  const newer =
    entry.Kind === 'service-intentions'
      ? findFieldsUnknownTo(OLDEST_SERVER_VERSION, entry)
      : findInvalidExtensions(EXTENSIONS_FIELD_SINCE, entry)
  return newer.length > 0 ? { ...entry, ModifyIndex: Number.MAX_SAFE_INTEGER } : entry
}

const replicasOf: Downgrade<IndexedGenericConfigEntries> = (version, reply) => ({
  ...reply,
  Entries: withoutInvalidExtensions(
    version,
    reply.Entries.map((entry) => replicaOf(version, entry)),
  ),
})

/** The `adaptReply` of `ConfigEntry.ListAll`. It also records the caller's replication round. */
export function forReplicatingServer(
  { ports: { consulMembers }, datacenter, remote, state, clock }: RpcReader,
  args: ConfigEntryListAllRequest,
) {
  // Only Hanse sets this field.
  if (args.NamespaceWildcards || consulMembers === undefined) return undefined
  const callers = datacenter === undefined ? consulMembers.datacentersAt(remote) : [datacenter]
  // A failed round must not be blamed on a datacenter that may not have made the call.
  if (callers.length === 1 || args.MinQueryIndex > 0) {
    for (const caller of callers) consulMembers.recordRound(caller, args.MinQueryIndex)
  }
  // The listed kinds reveal an older version even if gossip does not know the caller yet, or is out of date.
  const listed = (args.Kinds ?? [])
    .filter(isConfigEntryKind)
    .map((kind) => CONSUL_ENTRY_HISTORY[kind].since)
    .reduce((one, other) => (compareVersions(one, other) < 0 ? other : one), OLDEST_SERVER_VERSION)
  const gossiped = callers[0] === undefined ? undefined : consulMembers.versionOf(callers[0], remote)
  const lacksKinds = (version?: string) => version !== undefined && compareVersions(version, ALL_KINDS_SINCE) < 0
  const version = lacksKinds(listed) && !lacksKinds(gossiped) ? listed : gossiped
  const adapt =
    version === undefined
      ? adapterForUnknown(replicasOf, listed, datacenter ?? remote)
      : adapterFor(replicasOf, version)
  return (reply: IndexedGenericConfigEntries) => {
    const entries = state.read((tx) => withReplicatedDefaultsSkipped(tx, reply.Entries, clock.wallMs())).value
    const forced = { ...reply, Entries: entries.map(withForcedComparison) }
    const adapted = adapt?.(forced) ?? forced
    return { ...adapted, Entries: adapted.Entries.map(withExplicitRequired) }
  }
}
