/**
 * Merges the service-intentions entries of two services whose names become equal after a migration. Pure.
 *
 * A source service is allowed only if both entries allowed it. If one entry does not mention a source, the decision
 * would fall to wildcard-destination intentions or the default policy, which are unknown here. For such a source, an
 * allow in the other entry is dropped, and L7 permissions in the other entry are replaced by a deny.
 */
import { foldCase } from '#base'
import { downgradeDatacenterSources, type ServiceIntentions, type SourceIntention } from '#codec'

const ANY = '*'

const sourcesOf = ({ Sources }: ServiceIntentions): readonly SourceIntention[] =>
  downgradeDatacenterSources(Sources) ?? (Sources ?? []).filter((source) => source !== null)
const nameOf = ({ Peer, Name }: SourceIntention): string => JSON.stringify([Peer, foldCase(Name)])
const textOf = (value: unknown): string => JSON.stringify(value ?? null)
const isDeny = ({ Action }: SourceIntention): boolean => Action === 'deny'

/** Returns the intentions of `entry`, restricted to what `other` also allows. Idempotent. */
export function intersectIntentions(entry: ServiceIntentions, other: ServiceIntentions): ServiceIntentions {
  const both = [sourcesOf(entry), sourcesOf(other)]
  const named = new Map<string, SourceIntention>()
  for (const source of both.flat()) if (!named.has(nameOf(source))) named.set(nameOf(source), source)
  const decided = [...named.values()].map((source) => ({ source, left: strictest(source, both) }))
  const isClosed = (peer: string) => decided.some(({ left }) => left && isWildcard(left, peer) && isDeny(left))
  const Sources = decided.flatMap(({ source, left }) => left ?? (isClosed(source.Peer) ? denied(source) : []))
  if (entry.JWT === null || other.JWT === null) return { ...entry, Sources, JWT: entry.JWT ?? other.JWT }
  return { ...entry, Sources: textOf(entry.JWT) === textOf(other.JWT) ? Sources : Sources.map(denied) }
}

/**
 * Returns the stricter of the two entries' intentions for a source. Returns undefined if one entry allows the source
 * and the other does not mention it.
 */
function strictest(
  source: SourceIntention,
  both: readonly (readonly SourceIntention[])[],
): SourceIntention | undefined {
  const matching = both.map((sources) => {
    const own = sources.filter((each) => nameOf(each) === nameOf(source))
    return own.length > 0 ? own : sources.filter((each) => isWildcard(each, source.Peer))
  })
  if (matching.flat().some(isDeny)) return denied(source)
  const isDecided = matching.every(({ length }) => length > 0)
  const [one, ...more] = matching.flat().flatMap(({ Permissions }) => (Permissions?.length ? [Permissions] : []))
  if (one === undefined) return isDecided ? source : undefined
  const areSame = more.every((permissions) => textOf(permissions) === textOf(one))
  return isDecided && areSame ? { ...source, Action: '', Permissions: one } : denied(source)
}

const isWildcard = ({ Name, Peer }: SourceIntention, peer: string): boolean => Name === ANY && Peer === peer
const denied = (source: SourceIntention): SourceIntention => ({ ...source, Action: 'deny', Permissions: null })
