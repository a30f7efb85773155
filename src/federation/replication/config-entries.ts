/**
 * Config entry replication: entries are written only in the primary and replicated by every secondary.
 *
 * Entries are matched by kind and name. An entry's ModifyIndex in the primary shows whether the entry may have changed
 * since the last round, and the entry's hash shows whether it really has. A hash of 0 means unknown and forces a write.
 * `exported-services` entries are local to their datacenter and are not replicated.
 *
 * Source: docs/protocol/rpc.md §11.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase, intentionWildcardRank } from '#base'
import { type ConfigEntry, configEntryName } from '#codec'
import { isPerDatacenterKind } from '#mesh'
import type { State } from '#state'
import { applyReplicaChanges, toReplicaChanges } from './replicated-writes.ts'
import { type ReplicationDiff, type ReplicationSpec, readStringField } from './replication.ts'

/**
 * Number of config entries per transaction. A transaction may write only a limited number of store keys, and each entry
 * needs several.
 */
export const CONFIG_ENTRIES_PER_COMMIT = 24
/** Maximum number of intention entries in one atomic change. */
const MAX_ATOMIC_INTENTIONS = 512

const isReplicated = ({ Kind }: ConfigEntry): boolean => !isPerDatacenterKind(Kind)

/** Returns a config entry's key, "kind/name"; empty if the entry lacks a kind or a name. */
function keyOf(entry: unknown): string {
  const kind = readStringField(entry, 'Kind')
  const name = kind === 'mesh' ? kind : foldCase(readStringField(entry, 'Name'))
  return kind === '' || name === '' ? '' : `${kind}/${name}`
}

/**
 * Whether a replica matches the primary's config entry. Hashes are numbers or, above 2^53, bigints. Equal hashes are
 * not enough: a replica written by an earlier Hanse version may lack fields that the version did not support.
 */
function isSame(ours: ConfigEntry, theirs: ConfigEntry): boolean {
  const contentOf = (entry: ConfigEntry) => ({ ...entry, Hash: 0, CreateIndex: 0, ModifyIndex: 0 })
  const isSameHash = BigInt(ours.Hash) !== 0n && BigInt(ours.Hash) === BigInt(theirs.Hash)
  return isSameHash && isDeepStrictEqual(contentOf(ours), contentOf(theirs))
}

/**
 * Diffs config entries by kind, name and hash, and returns the deletions and upserts.
 *
 * @param lastIndex - the primary's index at the last round; entries that are not newer are assumed unchanged
 */
export function diffConfigEntries(
  local: readonly ConfigEntry[],
  remote: readonly ConfigEntry[],
  lastIndex: number,
): ReplicationDiff<ConfigEntry> {
  const theirs = new Set(remote.map(keyOf))
  const ours = new Map(local.map((entry) => [keyOf(entry), entry]))
  return {
    deletions: local.filter((entry) => isReplicated(entry) && !theirs.has(keyOf(entry))),
    upserts: remote.filter((entry) => {
      if (!isReplicated(entry)) return false
      const own = ours.get(keyOf(entry))
      return own === undefined || (entry.ModifyIndex > lastIndex && !isSame(own, entry))
    }),
  }
}

/**
 * Defines how config entries are listed, diffed and written during replication. `list` calls the primary's
 * ConfigEntry.ListAll for all supported kinds.
 */
export function configEntryReplicationSpec(
  state: State,
  list: ReplicationSpec<ConfigEntry>['list'],
): ReplicationSpec<ConfigEntry> {
  return {
    name: 'config-entries',
    list,
    local: () => state.read((tx) => tx.federationEntries.all()).value,
    keyOf,
    compare: diffConfigEntries,
    apply: async ({ deletions, upserts }, round) => {
      const removed = (entries: readonly ConfigEntry[]) =>
        toReplicaChanges(entries, (tx, entry) => tx.deleteConfigEntry(entry.Kind, configEntryName(entry)))
      const put = (entries: readonly ConfigEntry[]) =>
        toReplicaChanges(entries, (tx, entry) => tx.putConfigEntry({ ...entry, CreateIndex: 0, ModifyIndex: 0 }))
      const [coming, going] = [byIntention(upserts), byIntention(deletions)]
      // Commit intentions atomically: a deny intention may have moved from one config entry to another, and must never
      // be absent from both entries.
      const intentions = [...put(coming.intentions.sort(wildcardLast)), ...removed(going.intentions)]
      const all = [...put(coming.others), ...intentions, ...removed(going.others)]
      if (all.length <= CONFIG_ENTRIES_PER_COMMIT)
        return applyReplicaChanges(state, all, CONFIG_ENTRIES_PER_COMMIT, round)
      await applyReplicaChanges(state, put(coming.others), CONFIG_ENTRIES_PER_COMMIT, round)
      await applyReplicaChanges(state, intentions, MAX_ATOMIC_INTENTIONS, round)
      await applyReplicaChanges(state, removed(going.others), CONFIG_ENTRIES_PER_COMMIT, round)
    },
  }
}

function byIntention(entries: readonly ConfigEntry[]): { intentions: ConfigEntry[]; others: ConfigEntry[] } {
  const isIntention = ({ Kind }: ConfigEntry) => Kind === 'service-intentions'
  return { intentions: entries.filter(isIntention), others: entries.filter((entry) => !isIntention(entry)) }
}

/**
 * Sorts `service-intentions` entries by destination: exact service names, then namespace wildcards, then `*`. If the
 * intentions do not fit in one transaction, a wildcard entry is then written only after the entries that override it.
 */
function wildcardLast(one: ConfigEntry, other: ConfigEntry): number {
  return intentionWildcardRank(configEntryName(one)) - intentionWildcardRank(configEntryName(other))
}
