/**
 * Handles an edit that the servers reject. The stored entry keeps serving, but must not keep admitting a caller that the
 * edit was meant to shut out.
 */
import { foldCase, HanseError, intentionPatternCovers } from '#base'
import type { ConfigEntry, ServiceIntentions, SourceIntention } from '#codec'
import { normalizeEntry } from '#mesh'

const sourcesOf = ({ Sources }: ServiceIntentions) => (Sources ?? []).filter((each) => each !== null)
const isDeny = ({ Action }: SourceIntention): boolean => Action === 'deny'
const keyOf = ({ Name, Datacenter, Peer }: SourceIntention): string =>
  JSON.stringify([foldCase(Name), Datacenter, Peer])

/** Whether some caller matches both sources. */
const overlaps = (a: SourceIntention, b: SourceIntention): boolean =>
  a.Peer === b.Peer &&
  (a.Datacenter === b.Datacenter || a.Datacenter === '' || b.Datacenter === '') &&
  (intentionPatternCovers(a.Name, b.Name) || intentionPatternCovers(b.Name, a.Name))

/** Returns the stored intentions with an edit's denies and without the allows that it drops; undefined if that is no change. */
function narrowed(stored: ServiceIntentions, edited: ServiceIntentions): ConfigEntry | undefined {
  const before = sourcesOf(stored)
  const denied = new Set(before.filter(isDeny).map(keyOf))
  const denies = sourcesOf(edited).filter((each) => isDeny(each) && !denied.has(keyOf(each)))
  const allows = sourcesOf(edited).filter((each) => !isDeny(each))
  const replaced = new Set(denies.map(keyOf))
  const kept = before.filter(
    (each) => isDeny(each) || (!replaced.has(keyOf(each)) && allows.some((other) => overlaps(each, other))),
  )
  if (denies.length === 0 && kept.length === before.length) return undefined
  // An entry needs at least one source.
  const rest =
    kept.length + denies.length > 0 ? kept : before.map((each) => ({ ...each, Action: 'deny', Permissions: null }))
  return normalizeEntry({ ...stored, Meta: edited.Meta, Sources: [...rest, ...denies] })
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
    const isRejected = error instanceof HanseError && error.code === 'API_STATUS' && error.facts['statusCode'] !== 403
    if (stored === undefined || !isRejected) throw error
    const kept = `${error.message}; the last accepted version stays in effect`
    if (!narrows || stored.Kind !== 'service-intentions' || entry.Kind !== stored.Kind) throw new Error(kept)
    const stricter = narrowed(stored, entry)
    const isNarrowed =
      stricter === undefined ||
      (await write(stricter).then(
        () => true,
        () => false,
      ))
    throw new Error(isNarrowed ? `${kept}, except for the sources that this version denies or omits` : kept)
  }
}
