/**
 * Downgrades intentions with namespace wildcards for Consul and earlier Hanse versions, which would take `prod_*` for
 * the name of a service, and so would ignore a deny.
 *
 * The result never allows a call that the original intentions deny. An allow with a namespace wildcard is omitted. Any
 * other such intention becomes a deny in which `*` replaces the namespace wildcard.
 */
import { foldCase, isNamespaceWildcard } from '#base'

/** The source and destination of an intention. */
export interface IntentionEnds {
  readonly source: string
  readonly destination: string
}

export interface NamespaceAccessors<T> {
  /** Returns an intention's source and destination, or undefined if its source is in a peered cluster. */
  endsOf(item: T): IntentionEnds | undefined
  /** Whether the intention allows every call: it is no deny, and has neither L7 permissions nor a JWT requirement. */
  allowsAll(item: T): boolean
  /** Returns a deny for these ends, in all datacenters, to replace the intention. */
  denied(item: T, ends: IntentionEnds): T
}

const widened = (name: string): string => (isNamespaceWildcard(name) ? '*' : name)
const keyOf = ({ source, destination }: IntentionEnds): string =>
  JSON.stringify([foldCase(source), foldCase(destination)])

/**
 * Replaces each intention that has a namespace wildcard in place, and omits the intentions that could override the
 * replacement although the original outranked them.
 *
 * @returns undefined if no intention has a namespace wildcard
 */
export function downgradeNamespaceIntentions<T>(
  items: readonly (T | null)[] | null,
  { endsOf, allowsAll, denied }: NamespaceAccessors<T>,
): readonly T[] | undefined {
  const all = (items ?? []).flatMap((item) => (item === null ? [] : { item, ends: endsOf(item) }))
  const hasWildcard = (ends: IntentionEnds) => isNamespaceWildcard(ends.source) || isNamespaceWildcard(ends.destination)
  if (!all.some(({ ends }) => ends && hasWildcard(ends))) return undefined
  const denials = new Map<string, { readonly item: T; readonly ends: IntentionEnds }>()
  let deniesEverything = false
  for (const { item, ends } of all) {
    if (!ends || !hasWildcard(ends) || allowsAll(item)) continue
    const wider = { source: widened(ends.source), destination: widened(ends.destination) }
    if (!denials.has(keyOf(wider))) denials.set(keyOf(wider), { item, ends: wider })
    // A namespace as the destination outranks every intention for the destination `*`, whatever its source.
    deniesEverything ||= wider.source === '*' && isNamespaceWildcard(ends.destination)
  }
  const replacements = new Map([...denials.values()].map(({ item, ends }) => [item, denied(item, ends)]))
  return all.flatMap(({ item, ends }) => {
    if (!ends) return [item]
    if (hasWildcard(ends)) return replacements.has(item) ? [replacements.get(item) as T] : []
    return denials.has(keyOf(ends)) || (deniesEverything && ends.destination === '*') ? [] : [item]
  })
}
