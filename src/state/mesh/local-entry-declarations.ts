/**
 * Declares the tables of local entries. They are separate from the config entries, so that replication never touches them.
 *
 * The intentions of defaults 0.3 and 0.4 have a table of their own, which those releases enforce. They ignore the other
 * one, so a rollback returns to the federation's entries.
 */
import { foldCase } from '#base'
import { configEntryName, LocalEntry, ServiceIntentions } from '#codec'
import { clusterRecordKey, joinKeyParts, joinKeyPartsUnchecked } from '../keys.ts'
import { indexAcrossClusters, type TableDeclaration } from '../table.ts'

/** Identifies the records that the writers of a datacenter have for one entry. */
export const localEntryId = (kind: string, name: string): string => joinKeyPartsUnchecked(kind, foldCase(name))

/** The tombstone slot of the federation's entry, so that reading both gives a query no further reason for a higher index. */
export const localEntrySlot = (id: string): string => `config-entries/${id}`

export const localEntryKey = (kind: string, name: string, cluster: string): string =>
  joinKeyParts('local-entries', kind, foldCase(name), ...(cluster === '' ? [] : [cluster]))

export const localEntriesTable: TableDeclaration<LocalEntry> = {
  name: 'local-entries',
  schema: LocalEntry,
  matchesKey: ({ Entry, Cluster }, key) => localEntryKey(Entry.Kind, configEntryName(Entry), Cluster) === key,
  indexes: {
    entry: { of: ({ Entry }) => [localEntryId(Entry.Kind, configEntryName(Entry))], slot: localEntrySlot },
    kind: { of: ({ Entry }) => [Entry.Kind] },
  },
}

/** The records have the schema of a config entry, so their cluster is in their Meta. */
const CLUSTER_KEY = 'hanse/cluster'

/** Returns the cluster that stored an entry. */
export const clusterOfLocalIntentions = ({ Meta }: ServiceIntentions): string => Meta?.[CLUSTER_KEY] ?? ''

/** Returns an entry as a cluster stores it. */
export function localIntentionsInCluster(entry: ServiceIntentions, cluster: string): ServiceIntentions {
  if (clusterOfLocalIntentions(entry) === cluster) return entry
  const { [CLUSTER_KEY]: _, ...Meta } = entry.Meta ?? {}
  return { ...entry, Meta: cluster === '' ? Meta : { ...Meta, [CLUSTER_KEY]: cluster } }
}

export const localIntentionsKey = (name: string, cluster: string): string =>
  clusterRecordKey('local-intentions', foldCase(name), cluster)

export const localIntentionsTable: TableDeclaration<ServiceIntentions> = {
  name: 'local-intentions',
  schema: ServiceIntentions,
  matchesKey: (entry, key) => localIntentionsKey(entry.Name, clusterOfLocalIntentions(entry)) === key,
  indexes: { name: indexAcrossClusters('local-intentions', ({ Name }) => foldCase(Name)) },
}
