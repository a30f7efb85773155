/**
 * Finds the intentions with a namespace wildcard in a write, for the checks in caller-datacenters.ts.
 */
import { foldCase, isNamespaceWildcard } from '#base'
import type { ConfigEntry, Intention } from '#codec'

/** The source and destination of an intention that has a namespace wildcard. */
type WildcardPair = Pick<Intention, 'SourceName' | 'DestinationName'>

/** Returns the source-destination pairs that use a namespace wildcard, from a config entry or a single intention. */
function wildcardPairs(about: ConfigEntry | Intention | undefined): readonly WildcardPair[] {
  if (about === undefined) return []
  const pairs = !('Kind' in about)
    ? [about]
    : about.Kind === 'service-intentions'
      ? (about.Sources ?? []).flatMap((each) => (each ? { SourceName: each.Name, DestinationName: about.Name } : []))
      : []
  return pairs.filter(({ SourceName, DestinationName }) => [SourceName, DestinationName].some(isNamespaceWildcard))
}

/**
 * Finds the first intention with a namespace wildcard that is in `now` but not in `before`, and describes it for an
 * error message. Returns undefined if there is none.
 */
export function describeAddedNamespaceWildcard(now: ConfigEntry | Intention, before?: ConfigEntry): string | undefined {
  const known = new Set(wildcardPairs(before).map(({ SourceName }) => foldCase(SourceName)))
  const added = wildcardPairs(now).find(({ SourceName }) => !known.has(foldCase(SourceName)))
  return added && `from "${added.SourceName}" to "${added.DestinationName}"`
}
