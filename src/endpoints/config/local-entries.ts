/**
 * RPC operations for local entries, with which a datacenter governs itself. They are not replicated, so writing them needs
 * neither a grant nor the primary. mesh/local/effective.ts merges them with the federation's.
 */

import { foldCase, HanseError } from '#base'
import {
  bool,
  CONFIG_ENTRY_KINDS,
  type ConfigEntry,
  type ConfigEntryKind,
  configEntryName,
  EffectiveEntry,
  IndexedEffectiveEntries,
  IndexedLocalEntries,
  isConfigEntryKind,
  LocalEntry,
  LocalEntryQuery,
  LocalEntryRequest,
  type LocalEntryStatus,
} from '#codec'
import {
  API_WRITER,
  compileServiceChain,
  contentDigest,
  type EntryLayers,
  enforcedRecord,
  isPerDatacenterKind,
  LOCAL_KINDS,
  listedLayers,
  meshError,
  type ResolvedEntry,
  resolveEntries,
  resolveEntry,
} from '#mesh'
import type { ReadTx, WriteTx } from '#state'
import { ALL_CLUSTERS, requireClusterName } from '../catalog/cluster-records.ts'
import { endpointError } from '../errors.ts'
import { type CallContext, defineReadOperation, defineWriteOperation } from '../operation.ts'
import { filterVisibleItems, type TokenAgnosticPermissions } from '../permissions.ts'
import { firstValidChain, isRoutingKind, sourcesWithLocalEntries } from './chain-fallback.ts'
import { canReadConfigEntry, requireConfigEntryWrite } from './config-entry-acl.ts'
import { effectiveSourceOf, entryLayersOf } from './entry-source.ts'
import { kubernetesPortsIn } from './kubernetes-ports.ts'
import {
  displaceRecords,
  findLimitProblem,
  recordsFor,
  storedRecord,
  upsertRecord,
  validateRemoval,
  withdrawRecord,
} from './local-writes.ts'
import { withoutForbiddenKey } from './private-keys.ts'
import { readUnresolvedHosts } from './resolved-hosts.ts'

function checkKind(Kind: string): void {
  if (Kind !== '' && !isConfigEntryKind(Kind)) throw meshError('ENTRY_KIND', { kind: Kind })
}

const kindsOf = (Kind: string, all: readonly ConfigEntryKind[]) => all.filter((each) => Kind === '' || each === Kind)

function visibleEntries<R extends { readonly Entries: readonly { readonly Entry: ConfigEntry }[] | null }>(
  reply: R,
  permissions: TokenAgnosticPermissions,
) {
  const { items, filtered } = filterVisibleItems(reply.Entries, ({ Entry }) =>
    canReadConfigEntry(Entry.Kind, configEntryName(Entry), permissions),
  )
  const Entries = items?.map((item) => ({ ...item, Entry: withoutForbiddenKey(item.Entry, permissions, undefined) }))
  const hidesKey = Entries?.some(({ Entry }, at) => Entry !== items?.[at]?.Entry) ?? false
  return { reply: { ...reply, Entries: Entries ?? null }, filtered: filtered || hidesKey }
}

/** A change of the federation's entries can make a local chain invalid after it was accepted. */
function problemsOf(tx: ReadTx, layers: EntryLayers, { entry, record, problems }: ResolvedEntry): readonly string[] {
  if (!isRoutingKind(entry.Kind)) return problems
  const source = { ...effectiveSourceOf(tx, layers), kubernetes: kubernetesPortsIn(tx) }
  const request = { service: configEntryName(entry), datacenter: tx.datacenter, trustDomain: '' }
  const sources = [...sourcesWithLocalEntries(layers, source, request.service)]
  if (record === undefined && (sources.length === 1 || entry.Kind === 'service-resolver')) return problems
  try {
    firstValidChain(record ? sources : [source], (each) => compileServiceChain(each, request))
    return problems
  } catch (error) {
    if (!(error instanceof HanseError)) throw error
    const effect = record
      ? "the routing is no longer valid, so proxies use the federation's"
      : "it does not fit this datacenter's own entries, so proxies leave it out"
    return [...problems, `${effect}: ${error.message}`]
  }
}

function statusOf(tx: ReadTx, layers: EntryLayers, record: LocalEntry): LocalEntryStatus {
  const { Entry, Cluster, IsPublished, TakesOver, ModifyIndex } = record
  const IsWithdrawn = record.WithdrawnMs !== 0
  const resolved = resolveEntry(layers, Entry.Kind, configEntryName(Entry))
  const enforced = resolved?.record ?? record
  const IsHidden = !IsWithdrawn && contentDigest(enforced.Entry) !== contentDigest(Entry)
  const isApplied = resolved && !IsWithdrawn && !IsHidden
  const Problems = isApplied ? problemsOf(tx, layers, resolved) : []
  const Warnings = isApplied ? readUnresolvedHosts(tx, resolved.entry) : []
  const EnforcedCluster = enforced.Cluster
  const written = { Entry, Cluster, IsPublished, TakesOver, EarlierVersions: record.EarlierVersions ?? [] }
  return { ...written, IsWithdrawn, EnforcedCluster, IsHidden, Problems, Warnings, ModifyIndex }
}

/** Lists the local entries of one writer or of `ALL_CLUSTERS`, without overlays. */
export const listLocalEntries = defineReadOperation({
  name: 'Hanse.LocalEntryList',
  args: LocalEntryQuery,
  reply: IndexedLocalEntries,
  scope: 'datacenter',
  check: ({ Kind }) => checkKind(Kind),
  query(tx, { Kind, Name, Cluster }) {
    const layers = listedLayers(entryLayersOf(tx))
    const Entries = kindsOf(Kind, LOCAL_KINDS)
      .flatMap((kind) => (Name === '' ? tx.localEntries.ofKind(kind) : tx.localEntries.get(kind, Name)))
      .filter((each) => !each.IsOverlay && (Cluster === ALL_CLUSTERS || each.Cluster === Cluster))
      .map((each) => statusOf(tx, layers, each))
    return IndexedLocalEntries.of({ Entries })
  },
  filter: visibleEntries,
})

/** Lists the entries that this datacenter applies, each with its origin. */
export const listEffectiveEntries = defineReadOperation({
  name: 'Hanse.EffectiveEntryList',
  args: LocalEntryQuery,
  reply: IndexedEffectiveEntries,
  scope: 'datacenter',
  check: ({ Kind }) => checkKind(Kind),
  query(tx, { Kind, Name }) {
    const layers = listedLayers(entryLayersOf(tx))
    const all = kindsOf(Kind, CONFIG_ENTRY_KINDS).flatMap((kind) =>
      Name === '' ? resolveEntries(layers, kind) : (resolveEntry(layers, kind, Name) ?? []),
    )
    const Entries = all.map((resolved) => {
      const { entry, record } = resolved
      const replica: ConfigEntry | undefined = layers.replicas.get(entry.Kind, configEntryName(entry))
      const isApi = record?.Cluster === API_WRITER
      return EffectiveEntry.of({
        Entry: entry,
        Origin: record === undefined ? 'federation' : isApi ? 'api' : 'resource',
        Cluster: isApi ? '' : (record?.Cluster ?? ''),
        IsOverlay: record?.IsOverlay ?? false,
        Digest: contentDigest(entry),
        FederationDigest: replica ? contentDigest(replica) : '',
        Problems: [...problemsOf(tx, layers, resolved), ...readUnresolvedHosts(tx, entry)],
      })
    })
    return IndexedEffectiveEntries.of({ Entries })
  },
  filter: visibleEntries,
})

const invalidLocalEntry = (problem: string) => endpointError('LOCAL_ENTRY_INVALID', { problem })

/** Returns the other clusters' records of an entry, each with how long its controller has been silent. */
function rivalsOf({ ports }: CallContext, tx: ReadTx, { Entry, Cluster }: LocalEntry) {
  const tracker = ports.controllers?.()
  return recordsFor(tx, Entry).flatMap((record) => {
    if (record.Cluster === Cluster || record.Cluster === API_WRITER || record.WithdrawnMs !== 0) return []
    const lease = tx.controllerLeases.get(record.Cluster)
    return lease && tracker ? { record, status: tracker.statusOf(lease) } : []
  })
}

/** @returns false if a cluster that shares the servers has a copy, and has neither shown up since the deletion nor expired */
function deleteRecord(context: CallContext, tx: WriteTx, key: LocalEntry): boolean {
  const old = storedRecord(tx, key)
  if (old === undefined && key.Cluster === API_WRITER && recordsFor(tx, key.Entry).some((each) => !each.WithdrawnMs))
    throw invalidLocalEntry('it comes from a Kubernetes resource. Delete the resource, or write a local entry over it')
  if (old === undefined) return true
  if (key.Cluster === API_WRITER) validateRemoval(tx, old)
  if (old.WithdrawnMs !== 0) {
    const ageMs = context.wallMs() - old.WithdrawnMs
    const rivals = rivalsOf(context, tx, key)
    const expired = rivals.filter(({ status }) => status.State === 'expired').map(({ record }) => record)
    const isAlive = ({ status }: (typeof rivals)[number]) => status.RenewalAgeMs >= 0 && status.RenewalAgeMs < ageMs
    if (!rivals.every((each) => expired.includes(each.record) || isAlive(each))) return false
    displaceRecords(tx, expired, true)
  }
  tx.deleteLocalEntry(old)
  return true
}

function change(context: CallContext, tx: WriteTx, Op: string, record: LocalEntry): boolean | HanseError {
  if (Op === 'delete') return deleteRecord(context, tx, record)
  const problem = Op === 'upsert' ? findLimitProblem(tx, record) : undefined
  if (problem !== undefined) {
    context.metrics.count('hanse.catalog.limit_reached', 1, { limit: 'local_entries' })
    throw invalidLocalEntry(problem)
  }
  const rivals = record.Cluster === API_WRITER ? [] : rivalsOf(context, tx, record)
  const expired = rivals.filter(({ status }) => status.State === 'expired').map((each) => each.record)
  if (Op === 'withdraw') withdrawRecord(tx, record, context.wallMs())
  const rejection = Op === 'upsert' ? upsertRecord(tx, record) : undefined
  if (rejection === undefined) displaceRecords(tx, expired, Op === 'withdraw')
  return rejection ?? true
}

/**
 * Changes a local entry. A controller first withdraws the entry of a deleted resource, and deletes it once the federation's
 * entry no longer depends on the resource.
 *
 * @returns false if the check-and-set index does not match, or a deletion must be repeated later
 */
export const applyLocalEntry = defineWriteOperation({
  name: 'Hanse.LocalEntryApply',
  args: LocalEntryRequest,
  reply: bool,
  scope: 'datacenter',
  // Only the leader knows which controllers are alive.
  onLeader: true,
  authorize({ Entry }, permissions) {
    permissions.need(permissions.allows.meshWrite(), 'mesh:write')
    requireConfigEntryWrite(Entry, permissions)
  },
  async run(context, { Op, Entry, Cluster, IsPublished, TakesOver, CAS, Index }) {
    const isApi = Cluster === API_WRITER
    if (!isApi) requireClusterName(Cluster)
    if (!['upsert', 'delete', ...(isApi ? [] : ['withdraw'])].includes(Op))
      throw invalidLocalEntry(`the operation "${Op}" is unknown`)
    if (isPerDatacenterKind(Entry.Kind))
      throw invalidLocalEntry(`${Entry.Kind} is always a datacenter's own, so write it without -local`)
    if (!LOCAL_KINDS.includes(Entry.Kind))
      throw invalidLocalEntry(
        `${Entry.Kind} is the same in all datacenters; the local kinds are ${LOCAL_KINDS.join(', ')}`,
      )
    const name = foldCase(configEntryName(Entry))
    if (name === '') throw invalidLocalEntry('it has no name')
    const record = LocalEntry.of({ Entry, Cluster, IsPublished: IsPublished && !isApi, TakesOver })
    const { value } = await context.state.write((tx) => {
      const enforced = CAS
        ? enforcedRecord(recordsFor(tx, Entry), tx.federationEntries.get(Entry.Kind, name))
        : undefined
      const index = enforced?.IsOverlay ? 0 : (enforced?.ModifyIndex ?? 0)
      return (!CAS || index === Index) && change(context, tx, Op, record)
    })
    if (value instanceof HanseError) throw value
    return value
  },
})
