/**
 * Downgrades intentions with namespace wildcards for Consul and earlier Hanse versions. Those versions read `prod_*` as
 * a literal service name, so they would not enforce a deny intention for the namespace.
 *
 * The result never allows a call that the original intentions deny. An intention with a namespace wildcard is omitted
 * if it allows calls unconditionally. In all other cases it becomes a deny intention, with `*` in place of the
 * namespace wildcard.
 */
import { foldCase, isNamespaceWildcard } from '#base'

/** The source and destination of an intention. */
export interface IntentionServicePair {
  readonly source: string
  readonly destination: string
  /** The source's cluster peer. The intentions of different peers never override each other. */
  readonly peer?: string
}

export interface NamespaceDowngradeAccessors<T> {
  endsOf(item: T): IntentionServicePair
  /**
   * Whether the intention allows every call: its action is allow, and it has neither L7 permissions nor a JWT
   * requirement.
   */
  allowsAll(item: T): boolean
  /**
   * Returns the replacement for an intention: a deny intention with the given source and destination that applies in
   * all datacenters.
   */
  denied(item: T, ends: IntentionServicePair): T
}

const widened = (name: string): string => (isNamespaceWildcard(name) ? '*' : name)
const keyOf = ({ source, destination, peer }: IntentionServicePair): string =>
  JSON.stringify([peer, foldCase(source), foldCase(destination)])

/**
 * Removes namespace wildcards from a list of intentions, preserving the order. An intention with such a wildcard is
 * omitted or replaced by a deny intention for `*`. The replacement has a lower precedence than the original, so any
 * intention that could now override it is omitted too.
 *
 * @returns undefined if no intention has a namespace wildcard
 */
export function downgradeNamespaceIntentions<T>(
  items: readonly (T | null)[] | null,
  { endsOf, allowsAll, denied }: NamespaceDowngradeAccessors<T>,
): readonly T[] | undefined {
  const all = (items ?? []).flatMap((item) => (item === null ? [] : { item, ends: endsOf(item) }))
  const hasWildcard = (ends: IntentionServicePair) =>
    isNamespaceWildcard(ends.source) || isNamespaceWildcard(ends.destination)
  if (!all.some(({ ends }) => hasWildcard(ends))) return undefined
  const denials = new Map<string, { readonly item: T; readonly ends: IntentionServicePair }>()
  const deniesEverything = new Set<string | undefined>()
  for (const { item, ends } of all) {
    if (!hasWildcard(ends) || allowsAll(item)) continue
    const wider = { ...ends, source: widened(ends.source), destination: widened(ends.destination) }
    if (!denials.has(keyOf(wider))) denials.set(keyOf(wider), { item, ends: wider })
    // An intention with a destination such as `prod_*` takes precedence over every intention with the destination `*`.
    // If the `prod_*` intention is downgraded to a deny for all sources, omit the intentions for the destination `*`,
    // which could otherwise override that deny.
    if (wider.source === '*' && isNamespaceWildcard(ends.destination)) deniesEverything.add(ends.peer)
  }
  const replacements = new Map([...denials.values()].map(({ item, ends }) => [item, denied(item, ends)]))
  return all.flatMap(({ item, ends }) => {
    if (hasWildcard(ends)) return replacements.has(item) ? [replacements.get(item) as T] : []
    return denials.has(keyOf(ends)) || (deniesEverything.has(ends.peer) && ends.destination === '*') ? [] : [item]
  })
}
