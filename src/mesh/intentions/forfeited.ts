/**
 * The denies that remain of an entry whose cluster has lost its grant. They keep callers out of every cluster that has no
 * intentions of its own. The primary did not choose them, so unlike its own denies they yield to local intentions.
 */
import type { ConfigEntry, ServiceIntentions, SourceIntention } from '#codec'
import type { ConfigEntrySource } from '../entries/entry-source.ts'

/** Each source is marked, not the entry, so that a deny that the primary's operator adds or rewrites holds everywhere. */
export const FORFEITED_DENY_DESCRIPTION = 'Left by a cluster that lost its grant; local intentions take precedence'

const isForfeited = (source: SourceIntention | null): boolean => source?.Description === FORFEITED_DENY_DESCRIPTION

/** Returns the part of a federation's entry that binds local intentions. */
export const bindingIntentions = (entry: ServiceIntentions): ServiceIntentions =>
  entry.Sources?.some(isForfeited) ? { ...entry, Sources: entry.Sources.filter((each) => !isForfeited(each)) } : entry

/** Returns the federation's entries as they bind local intentions. */
export function withoutForfeitedDenies(entries: ConfigEntrySource): ConfigEntrySource {
  const binding = <E extends ConfigEntry | undefined>(entry: E): E =>
    entry?.Kind === 'service-intentions' && entry.Sources?.some(isForfeited)
      ? { ...entry, Sources: bindingIntentions(entry).Sources }
      : entry
  return {
    ...entries,
    get: (kind, name) => binding(entries.get(kind, name)),
    all: (kind) => entries.all(kind).map(binding),
  }
}
