/**
 * Handles an edit that the servers reject. The stored entry keeps serving, but must not keep admitting a caller that the
 * edit was meant to shut out.
 */
import { errorMessageOf, intentionPatternCovers } from '#base'
import { clientError } from '#client'
import type { ConfigEntry, ServiceIntentions, SourceIntention } from '#codec'
import { asDeny, FORFEITED_DENY_DESCRIPTION, intentionCallerKey, intentionSourcesOf, normalizeEntry } from '#mesh'

const isDeny = ({ Action }: SourceIntention): boolean => Action === 'deny'

/** Whether some caller matches both sources. */
const overlaps = (a: SourceIntention, b: SourceIntention): boolean =>
  a.Peer === b.Peer &&
  (a.Datacenter === b.Datacenter || a.Datacenter === '' || b.Datacenter === '') &&
  (intentionPatternCovers(a.Name, b.Name) || intentionPatternCovers(b.Name, a.Name))

/** Whether every caller that matches `b` also matches `a`. */
const covers = (a: SourceIntention, b: SourceIntention): boolean =>
  a.Peer === b.Peer && (a.Datacenter === '' || a.Datacenter === b.Datacenter) && intentionPatternCovers(a.Name, b.Name)

/** Withdraws a source's access. A restricted source becomes a deny, because a wildcard could otherwise admit it fully. */
const withdrawn = (source: SourceIntention, { JWT }: ServiceIntentions): readonly SourceIntention[] =>
  source.Action === 'allow' && JWT === null ? [] : [asDeny(source)]

/** Returns intentions that keep a forfeited entry's restrictions and allow nothing; undefined if it has none. */
export function onlyRestrictionsOf(entry: ConfigEntry): ConfigEntry | undefined {
  if (entry.Kind !== 'service-intentions') return undefined
  const Sources = intentionSourcesOf(entry)
    .flatMap((each) => withdrawn(each, entry))
    .map((each) => ({ ...each, Description: FORFEITED_DENY_DESCRIPTION }))
  return Sources.length > 0 ? { ...entry, Sources } : undefined
}

/** Returns the stored intentions with an edit's denies and without the allows that it drops; undefined if that is no change. */
function narrowed(stored: ServiceIntentions, edited: ServiceIntentions): ConfigEntry | undefined {
  const before = intentionSourcesOf(stored)
  const denied = new Set(before.filter(isDeny).map(intentionCallerKey))
  const denies = intentionSourcesOf(edited).filter((each) => isDeny(each) && !denied.has(intentionCallerKey(each)))
  const allows = intentionSourcesOf(edited).filter((each) => !isDeny(each))
  const restrictions = intentionSourcesOf(edited).filter(isDeny)
  // A deny outranks a wider allow.
  const isKept = (source: SourceIntention) =>
    allows.some(
      (allow) => covers(allow, source) && !restrictions.some((deny) => covers(deny, source) && covers(allow, deny)),
    )
  const dropped = new Set(before.filter((each) => !isDeny(each) && !isKept(each)))
  if (denies.length === 0 && dropped.size === 0) return undefined
  // A caller that the edit names keeps what a dropped wildcard gave it, unless that could outrank a restriction.
  const named = allows.flatMap((source) => {
    const old = before.find((each) => covers(each, source))
    if (old === undefined || !dropped.has(old)) return []
    const isContested = before.some(
      (each) => each.Action !== 'allow' && overlaps(each, source) && !covers(each, source),
    )
    return isContested ? [] : { ...old, Name: source.Name, Datacenter: source.Datacenter }
  })
  const all = [...before.flatMap((each) => (dropped.has(each) ? withdrawn(each, stored) : each)), ...named, ...denies]
  // An entry needs at least one source.
  const Sources =
    all.length > 0 ? [...new Map(all.map((each) => [intentionCallerKey(each), each])).values()] : before.map(asDeny)
  return normalizeEntry({ ...stored, Meta: edited.Meta, Sources })
}

/**
 * Writes an entry over the stored one.
 *
 * @param narrows - whether to apply the restrictions of intentions that are rejected
 * @throws the error of `write`, which then also says what remains in effect
 */
export async function writeOrKeepLastGood(
  entry: ConfigEntry,
  stored: ConfigEntry | undefined,
  narrows: boolean,
  write: (entry: ConfigEntry) => Promise<unknown>,
): Promise<void> {
  try {
    await write(entry)
  } catch (error) {
    const isRejected = clientError.is(error, 'API_STATUS') && error.facts['statusCode'] !== 403
    if (stored === undefined || !isRejected) throw error
    const kept = `${errorMessageOf(error)}; the last accepted version stays in effect`
    if (!narrows || stored.Kind !== 'service-intentions' || entry.Kind !== stored.Kind)
      throw new Error(kept, { cause: error })
    const stricter = narrowed(stored, entry)
    const succeeds = (version: ConfigEntry) =>
      write(version).then(
        () => true,
        () => false,
      )
    // A rejection has the same status code as a transient failure, so confirm it before shutting callers out.
    if (stricter !== undefined && (await succeeds(entry))) return
    const isNarrowed = stricter === undefined || (await succeeds(stricter))
    throw new Error(isNarrowed ? `${kept}, except for the sources that this version denies or omits` : kept, {
      cause: error,
    })
  }
}
