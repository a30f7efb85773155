/**
 * Downgrades config entries for replication to a secondary datacenter that does not support namespace wildcards in
 * intentions.
 *
 * A source with a namespace wildcard is downgraded when its entry is encoded. A destination cannot be downgraded that
 * way, because its deny intentions must move to a different config entry, the service-intentions entry named `*`.
 */
import { isNamespaceWildcard } from '#base'
import { downgradeNamespaceIntentions } from '../schema/namespace-downgrade.ts'
import type { ConfigEntry } from './config-entries.ts'
import { isUnconditionalAllow, ServiceIntentions, SourceIntention } from './config-entries-intentions.ts'

const isGeneral = (entry: ConfigEntry): entry is ServiceIntentions =>
  entry.Kind === 'service-intentions' && (entry.Name === '*' || isNamespaceWildcard(entry.Name))

/**
 * Removes the service-intentions entries whose destination is a namespace wildcard, such as `prod_*`. Their
 * restrictions become deny intentions in the entry for the destination `*`.
 */
export function downgradeNamespaceDestinations(entries: readonly ConfigEntry[]): readonly ConfigEntry[] {
  const general = entries.filter(isGeneral)
  const own = general.find(({ Name }) => Name === '*')
  const merged = general.some((entry) => entry !== own) ? mergedEntry(general, own) : own
  // Report the highest possible `ModifyIndex`, so that the secondary compares the merged entry in every replication
  // round. A secondary skips entries whose index has not increased, and deleting a namespace's entry changes the merged
  // entry without increasing any entry's index.
  const always = merged ? [{ ...merged, ModifyIndex: Number.MAX_SAFE_INTEGER }] : []
  return [...entries.filter((entry) => !isGeneral(entry)), ...always]
}

function mergedEntry(
  general: readonly ServiceIntentions[],
  own: ServiceIntentions | undefined,
): ServiceIntentions | undefined {
  const items = general.flatMap((entry) => (entry.Sources ?? []).flatMap((source) => (source ? { entry, source } : [])))
  const left = downgradeNamespaceIntentions(items, {
    endsOf: ({ entry, source }) => ({ source: source.Name, destination: entry.Name, peer: source.Peer }),
    allowsAll: ({ entry, source }) => isUnconditionalAllow(source, entry.JWT),
    denied: ({ entry }, { source: Name, peer: Peer = '' }) => ({
      entry: { ...entry, Name: '*' },
      source: SourceIntention.of({ Name, Peer, Action: 'deny', Type: 'consul', Precedence: Name === '*' ? 5 : 6 }),
    }),
  })
  const Sources = (left ?? items)
    .flatMap(({ entry, source }) => (entry.Name === '*' ? source : []))
    .sort((one, other) => other.Precedence - one.Precedence)
  // The hash 0 means unknown, and makes the secondary write the entry.
  return Sources.length === 0 ? undefined : { ...(own ?? ServiceIntentions.of({ Name: '*' })), Sources, Hash: 0 }
}
