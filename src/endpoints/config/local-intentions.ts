/**
 * RPC operations for stored overlays: the local intentions of a controller of 0.6.0 that has no local entries.
 */
import {
  bool,
  ClusterRecordsRequest,
  IndexedLocalIntentions,
  LocalEntry,
  LocalIntentionsRequest,
  type ServiceIntentions,
} from '#codec'
import { resolveEntries } from '#mesh'
import { ALL_CLUSTERS, requireClusterName } from '../catalog/cluster-records.ts'
import { endpointError } from '../errors.ts'
import { defineReadOperation, defineWriteOperation } from '../operation.ts'
import { filterVisibleItems } from '../permissions.ts'
import { requireConfigEntryWrite } from './config-entry-acl.ts'
import { entryLayersOf } from './entry-source.ts'
import { findLimitProblem, upsertRecord } from './local-writes.ts'

const intentionsOf = ({ Entry, CreateIndex, ModifyIndex }: LocalEntry): readonly ServiceIntentions[] =>
  Entry.Kind === 'service-intentions' ? [{ ...Entry, CreateIndex, ModifyIndex }] : []

/** Lists a cluster's overlays or, for `ALL_CLUSTERS`, the local intentions that are enforced, as they were written. */
export const listLocalIntentions = defineReadOperation({
  name: 'Hanse.LocalIntentionsList',
  args: ClusterRecordsRequest,
  reply: IndexedLocalIntentions,
  scope: 'datacenter',
  authorize: (_, permissions) => permissions.need(permissions.allows.meshRead(), 'mesh:read'),
  query(tx, { Cluster }) {
    const records =
      Cluster === ALL_CLUSTERS
        ? resolveEntries(entryLayersOf(tx), 'service-intentions').flatMap(({ record }) => record ?? [])
        : tx.localEntries.ofKind('service-intentions').filter((each) => each.IsOverlay && each.Cluster === Cluster)
    return IndexedLocalIntentions.of({ Entries: records.flatMap(intentionsOf) })
  },
  filter(reply, { allows }) {
    const { items, filtered } = filterVisibleItems(reply.Entries, ({ Name }) => allows.intentionRead(Name))
    return { reply: { ...reply, Entries: items }, filtered }
  },
})

/** Writes or deletes the overlay of one destination. @returns true */
export const applyLocalIntentions = defineWriteOperation({
  name: 'Hanse.LocalIntentionsApply',
  args: LocalIntentionsRequest,
  reply: bool,
  scope: 'datacenter',
  authorize({ Entry }, permissions) {
    permissions.need(permissions.allows.meshWrite(), 'mesh:write')
    requireConfigEntryWrite(Entry, permissions)
  },
  async run({ state, metrics }, { Op, Entry, Cluster }) {
    requireClusterName(Cluster)
    if (Op !== 'upsert' && Op !== 'delete') throw invalid(`the operation "${Op}" is unknown`)
    if (Entry.Name === '') throw invalid('the destination has no name')
    const record = LocalEntry.of({ Entry, Cluster, IsOverlay: true })
    await state.write((tx) => {
      if (Op === 'delete') return void tx.deleteLocalEntry(record)
      const problem = findLimitProblem(tx, record)
      if (problem !== undefined) {
        metrics.count('hanse.catalog.limit_reached', 1, { limit: 'local_intentions' })
        throw invalid(problem)
      }
      upsertRecord(tx, record)
    })
    return true
  },
})

const invalid = (problem: string) =>
  endpointError('INVALID_REQUEST', { text: `Cannot write local intentions: ${problem}` })
