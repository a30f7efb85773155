/**
 * Finds the callers for which two versions of a destination's intentions decide differently.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase, intentionPatternCovers, joinPeerSource, matchingIntentionPatterns, splitPeerSource } from '#base'
import type { ServiceIntentions } from '#codec'
import { ALLOW_EVERY_REQUEST, allowsNoMore, impliesJwt } from './requirements.ts'
import { entryOfPeer, intentionSourcesOf } from './sources.ts'

/** The entries for `matchingIntentionPatterns()` of a destination, in that order. */
export type MatchingIntentionEntries = readonly (ServiceIntentions | undefined)[]

/** A source name, which may be a wildcard, that the versions treat differently. */
export interface CallerDifference {
  readonly name: string
  /** Whether the first version may allow a request that the second denies. */
  readonly isMoreOpen: boolean
}

const keyOf = (name: string, datacenter: string): string => `${datacenter} ${foldCase(name)}`

/** Returns a function that decides a class of callers: "allow", "deny", or the conditions of its requests. */
function deciderOf(entries: MatchingIntentionEntries, defaultAllow: boolean) {
  const indexed = entries.map((entry) => ({
    JWT: entry?.JWT ?? null,
    sources: new Map(intentionSourcesOf(entry).map((each) => [keyOf(each.Name, each.Datacenter), each])),
  }))
  return (name: string, datacenter: string) => {
    const keys = matchingIntentionPatterns(name).flatMap((each) => [keyOf(each, datacenter), keyOf(each, '')])
    for (const { JWT, sources } of indexed) {
      const [source] = keys.flatMap((key) => sources.get(key) ?? [])
      if (source?.Action === 'deny' || (source?.Action === 'allow' && JWT === null)) return source.Action
      if (source) return { JWT, Permissions: source.Permissions }
    }
    return defaultAllow ? 'allow' : 'deny'
  }
}

type Decision = ReturnType<ReturnType<typeof deciderOf>>

/** Whether the first decision may allow a request that the second denies. */
function mayAllowMore(one: Decision, other: Decision, defaultAllow: boolean): boolean {
  if (one === 'deny' || other === 'allow' || isDeepStrictEqual(one, other)) return false
  if (typeof one === 'string' || typeof other === 'string') return true
  const [first = [], second = []] = [one, other].map(({ JWT, Permissions }) => [
    // The entry's JWT requirement binds its permissions, but not the requests that the default policy allows.
    ...(Permissions?.length ? Permissions : [ALLOW_EVERY_REQUEST]).flatMap((each) =>
      each ? { ...each, JWT: each.JWT ?? JWT } : [],
    ),
    ...(defaultAllow ? [ALLOW_EVERY_REQUEST] : []),
  ])
  return !impliesJwt(one.JWT, other.JWT) || !allowsNoMore(first, second)
}

/**
 * Compares the decisions for every source that either version names. In doubt, different conditions are more open.
 *
 * @param within - if set, only these callers are compared, and those that their wildcards cover
 * @param datacenter - if not empty, only the callers in this datacenter are compared
 */
export function findCallerDifferences(
  first: MatchingIntentionEntries,
  second: MatchingIntentionEntries,
  defaultAllow: boolean,
  within?: readonly string[],
  datacenter = '',
): readonly CallerDifference[] {
  const peers = [...first, ...second].flatMap((entry) => intentionSourcesOf(entry).map(({ Peer }) => Peer))
  return [...new Set(['', ...peers])].sort().flatMap((peer) => {
    const ofPeer = (entries: MatchingIntentionEntries) => entries.map((each) => each && entryOfPeer(each, peer))
    const names = within?.map(splitPeerSource).flatMap((each) => (each.peer === peer ? each.name : []))
    return differencesInMesh(ofPeer(first), ofPeer(second), defaultAllow && peer === '', names, datacenter).map(
      (each) => ({ ...each, name: joinPeerSource(peer, each.name) }),
    )
  })
}

function differencesInMesh(
  first: MatchingIntentionEntries,
  second: MatchingIntentionEntries,
  defaultAllow: boolean,
  within: readonly string[] | undefined,
  datacenter: string,
): readonly CallerDifference[] {
  const [decideFirst, decideSecond] = [deciderOf(first, defaultAllow), deciderOf(second, defaultAllow)]
  const sources = [...first, ...second].flatMap(intentionSourcesOf)
  const datacenters = datacenter
    ? [foldCase(datacenter)]
    : [...new Set(['', ...sources.map(({ Datacenter }) => Datacenter)])]
  const named = sources.map(({ Name }) => Name)
  const names = within
    ? [...within, ...named.filter((name) => within.some((each) => intentionPatternCovers(each, name)))]
    : named
  return [...new Set(names.map(foldCase))].sort().flatMap((name) => {
    const differing = datacenters
      .map((each) => [decideFirst(name, each), decideSecond(name, each)] as const)
      .filter(([one, other]) => mayAllowMore(one, other, defaultAllow) || mayAllowMore(other, one, defaultAllow))
    const isMoreOpen = differing.some(([one, other]) => mayAllowMore(one, other, defaultAllow))
    return differing.length === 0 ? [] : { name, isMoreOpen }
  })
}
