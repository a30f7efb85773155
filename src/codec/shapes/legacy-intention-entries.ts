/**
 * The config entries that a secondary replicates if it does not support namespace wildcards in intentions.
 *
 * A source with a namespace wildcard is downgraded when its entry is encoded. A destination cannot be downgraded that
 * way, because its denies must move to another entry: the one for the destination `*`.
 */
import { isNamespaceWildcard } from '#base'
import { downgradeNamespaceIntentions } from '../schema/namespace-downgrade.ts'
import type { ConfigEntry } from './config-entries.ts'
import { allowsEveryCall, ServiceIntentions, SourceIntention } from './config-entries-intentions.ts'

const isGeneral = (entry: ConfigEntry): entry is ServiceIntentions =>
  entry.Kind === 'service-intentions' && (entry.Name === '*' || isNamespaceWildcard(entry.Name))

/** Replaces the service-intentions entries of namespaces with denies in the entry for `*`. */
export function entriesWithoutNamespaceDestinations(entries: readonly ConfigEntry[]): readonly ConfigEntry[] {
  const general = entries.filter(isGeneral)
  const own = general.find(({ Name }) => Name === '*')
  const merged = general.some((entry) => entry !== own) ? mergedEntry(general, own) : own
  // A secondary compares only the entries that are newer than its last round. This entry also changes when the entry of
  // a namespace is deleted, which leaves no index behind, so the secondary must compare it in every round.
  const always = merged ? [{ ...merged, ModifyIndex: Number.MAX_SAFE_INTEGER }] : []
  return [...entries.filter((entry) => !isGeneral(entry)), ...always]
}

function mergedEntry(
  general: readonly ServiceIntentions[],
  own: ServiceIntentions | undefined,
): ServiceIntentions | undefined {
  const items = general.flatMap((entry) => (entry.Sources ?? []).flatMap((source) => (source ? { entry, source } : [])))
  const left = downgradeNamespaceIntentions(items, {
    endsOf: ({ entry, source }) => (source.Peer === '' ? { source: source.Name, destination: entry.Name } : undefined),
    allowsAll: ({ entry, source }) => allowsEveryCall(source, entry.JWT),
    denied: ({ entry }, { source: Name }) => ({
      entry: { ...entry, Name: '*' },
      source: SourceIntention.of({ Name, Action: 'deny', Type: 'consul', Precedence: Name === '*' ? 5 : 6 }),
    }),
  })
  const Sources = (left ?? items)
    .flatMap(({ entry, source }) => (entry.Name === '*' ? source : []))
    .sort((one, other) => other.Precedence - one.Precedence)
  // The hash 0 means unknown, and makes the secondary write the entry.
  return Sources.length === 0 ? undefined : { ...(own ?? ServiceIntentions.of({ Name: '*' })), Sources, Hash: 0 }
}
