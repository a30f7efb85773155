/**
 * Finds the intentions with a namespace wildcard in a write, for the checks in caller-datacenters.ts.
 */
import { foldCase, isNamespaceWildcard } from '#base'
import type { ConfigEntry, Intention } from '#codec'

/** The source and destination of an intention that has a namespace wildcard. */
type WildcardPair = Pick<Intention, 'SourceName' | 'DestinationName'>

/** Returns the intentions of a write that have a namespace wildcard. */
function wildcardPairs(about: ConfigEntry | Intention | undefined): readonly WildcardPair[] {
  if (about === undefined) return []
  const pairs = !('Kind' in about)
    ? [about]
    : about.Kind === 'service-intentions'
      ? (about.Sources ?? []).flatMap((each) => (each ? { SourceName: each.Name, DestinationName: about.Name } : []))
      : []
  return pairs.filter(({ SourceName, DestinationName }) => [SourceName, DestinationName].some(isNamespaceWildcard))
}

/** Describes an intention with a namespace wildcard that `now` adds to `before`; undefined if there is none. */
export function addedNamespaceWildcard(now: ConfigEntry | Intention, before?: ConfigEntry): string | undefined {
  const known = new Set(wildcardPairs(before).map(({ SourceName }) => foldCase(SourceName)))
  const added = wildcardPairs(now).find(({ SourceName }) => !known.has(foldCase(SourceName)))
  return added && `from "${added.SourceName}" to "${added.DestinationName}"`
}
