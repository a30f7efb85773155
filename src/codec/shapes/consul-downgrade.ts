/**
 * Downgrades config entries and intentions for a Consul version that lacks some of their fields (consul-versions.ts).
 * The result can be decoded by that version, and its intentions allow no call that the original intentions deny.
 *
 * `withFieldDowngrades()` cannot do this while encoding, because newer Consul versions need the full value in the same
 * field. Each function returns its argument if nothing has to change.
 */
import type { ConfigEntry } from './config-entries.ts'
import { type Intention, placeholderSource, ServiceIntentions, SourceIntention } from './config-entries-intentions.ts'
import { findFieldsUnknownTo } from './consul-versions.ts'

const DENY = { Action: 'deny', Permissions: null }

/** Returns the entry that has only this intention. */
export function intentionAsEntry(intention: Intention): ServiceIntentions {
  const { SourceName: Name, SourcePeer: Peer, SourceSamenessGroup: SamenessGroup, Permissions, JWT } = intention
  const Sources = [SourceIntention.of({ Name, Peer, SamenessGroup, Permissions })]
  return ServiceIntentions.of({ Name: intention.DestinationName, Sources, JWT })
}

function downgradeRules<T extends object>(
  version: string,
  rules: readonly (T | null)[] | null,
  asEntry: (rule: T) => ServiceIntentions,
): readonly (T | null)[] | null {
  const left = (rules ?? []).flatMap((rule) => {
    const unknown = rule === null ? [] : findFieldsUnknownTo(version, asEntry(rule))
    if (rule === null || unknown.length === 0) return [rule]
    // Without its peer, a source would apply to the local service of the same name.
    return unknown.every(({ isRestriction }) => isRestriction) ? [{ ...rule, ...DENY }] : []
  })
  return rules?.some((rule, at) => rule !== left[at]) ? left : rules
}

/** Turns each intention with a condition that the version does not know into a deny. */
export const downgradeIntentionsForConsul = (version: string, intentions: readonly (Intention | null)[] | null) =>
  downgradeRules(version, intentions, intentionAsEntry)

/** Returns an entry in the form that is safe for the version. */
export function downgradeEntryForConsul(version: string, entry: ConfigEntry): ConfigEntry {
  if (findFieldsUnknownTo(version, entry).length === 0) return entry
  // Consul cannot skip `Services`, because the keys of that map are maps.
  if (entry.Kind === 'bound-api-gateway') return { ...entry, Services: null }
  if (entry.Kind !== 'service-intentions') return entry
  const left = downgradeRules(version, entry.Sources, (source) => ({ ...entry, Sources: [source] }))
  return { ...entry, Sources: left?.length ? left : [placeholderSource(entry.Name)] }
}
