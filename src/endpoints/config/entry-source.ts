/**
 * Adapts state transactions to `ConfigEntrySource`, through which the mesh logic reads config entries.
 */
import { foldCase, matchingIntentionPatterns, ObjectIdentityMemo } from '#base'
import {
  type ConfigEntry,
  type ConfigEntryKind,
  type ConfigEntryOfKind,
  configEntryName,
  type ServiceIntentions,
} from '#codec'
import { type ConfigEntrySource, mergeLocalIntentions } from '#mesh'
import type { ReadTx } from '#state'
import type { OperationDependencies } from '../operation-dependencies.ts'
import { kubernetesPortsIn } from './kubernetes-ports.ts'

const merges = new ObjectIdentityMemo<ServiceIntentions>()

/**
 * Returns an entry source for reads, which watches each requested entry individually. Its intentions are those that this
 * datacenter enforces: the federation's, merged with the local ones.
 */
export function configEntrySourceForReads(tx: ReadTx): ConfigEntrySource {
  const replicated = replicatedConfigEntrySource(tx)
  const merged = (local: ServiceIntentions): ConfigEntry => {
    const shared = matchingIntentionPatterns(local.Name).map((name) => replicated.get('service-intentions', name))
    return merges.get([local, ...shared.filter((each) => each !== undefined)], () =>
      mergeLocalIntentions(local, shared),
    )
  }
  return {
    ...replicated,
    get(kind, name) {
      const local = kind === 'service-intentions' ? tx.localIntentions.get(name) : undefined
      const entry = local && merged(local)
      return entry && isOfKind(kind, entry) ? entry : replicated.get(kind, name)
    },
    all(kind) {
      const local = kind === 'service-intentions' ? tx.localIntentions.all() : []
      if (local.length === 0) return replicated.all(kind)
      const entries = [...replicated.all('service-intentions'), ...local.map(merged)]
      return [...new Map(entries.map((entry) => [foldCase(configEntryName(entry)), entry]))]
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([, entry]) => entry)
        .filter((entry) => isOfKind(kind, entry))
    },
  }
}

/** Like `configEntrySourceForReads()`, but without this datacenter's local intentions. */
export function replicatedConfigEntrySource(tx: ReadTx): ConfigEntrySource {
  return {
    get: (kind, name) => tx.configEntries.get(kind, name),
    all: (kind) => tx.configEntries.ofKind(kind),
  }
}

/**
 * Returns an entry source for writes. It lists all entries of a kind instead of reading them by name, because each read
 * by name adds a commit precondition. Validation may touch any number of entries, and a transaction can have only a
 * limited number of preconditions. Config entry writes are serialized, so the entries stay valid until the commit.
 */
export function configEntrySourceForWrites(
  tx: ReadTx,
  federation: Pick<OperationDependencies, 'consulMembers'> = {},
): ConfigEntrySource {
  const byKind = new Map<ConfigEntryKind, ReadonlyMap<string, ConfigEntry>>()
  const namesOf = (kind: ConfigEntryKind) => {
    const known = byKind.get(kind)
    if (known) return known
    const entries: readonly ConfigEntry[] = tx.configEntries.ofKind(kind)
    const names = new Map(entries.map((entry): [string, ConfigEntry] => [foldCase(configEntryName(entry)), entry]))
    byKind.set(kind, names)
    return names
  }
  return {
    // Consul knows nothing of ports, and would fail to replicate an entry that relies on their protocols.
    kubernetes: federation.consulMembers?.list().length ? undefined : kubernetesPortsIn(tx),
    get: (kind, name) => {
      const entry = namesOf(kind).get(foldCase(name))
      return entry && isOfKind(kind, entry) ? entry : undefined
    },
    all: (kind) => tx.configEntries.ofKind(kind),
  }
}

function isOfKind<K extends ConfigEntryKind>(kind: K, entry: ConfigEntry): entry is ConfigEntryOfKind<K> & ConfigEntry {
  return entry.Kind === kind
}
