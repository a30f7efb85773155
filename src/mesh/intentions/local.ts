/**
 * Merges a datacenter's local intentions into the federation's. Both follow the usual precedence, except that a local
 * intention never admits a call that the federation's intentions deny or restrict.
 *
 * The result is an ordinary entry, so sidecars, `intention check` and revocation need no special case.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase, intentionWildcardRank, matchingIntentionPatterns } from '#base'
import { encode, ServiceIntentions, SourceIntention } from '#codec'
import { intentionPrecedence } from '../entries/intentions.ts'
import { bindingIntentions } from './forfeited.ts'

const keyOf = (name: string, datacenter: string): string => `${datacenter} ${foldCase(name)}`
const sourcesOf = (entry: ServiceIntentions | undefined) => (entry?.Sources ?? []).filter((each) => each !== null)
const indexOf = (sources: readonly SourceIntention[]) =>
  new Map(
    // An old entry may list one source twice, in different case. The stricter one comes last, and wins.
    sources
      .filter(({ Peer }) => Peer === '')
      .sort((a, b) => strictness(a) - strictness(b))
      .map((each) => [keyOf(each.Name, each.Datacenter), each]),
  )
const strictness = ({ Action }: SourceIntention): number => (Action === 'deny' ? 2 : Number(Action !== 'allow'))
const breadth = ({ Name, Datacenter }: SourceIntention): number => 2 * intentionWildcardRank(Name) + Number(!Datacenter)
const DENY = SourceIntention.of({ Action: 'deny' })

/** The cost of merging an entry grows with its sources times its datacenters. */
const LIMITS = { entryBytes: 64 * 1024, datacenters: 32 } as const

/** Returns why a local entry is too large to merge, if it is. */
export function findLocalIntentionsSizeProblem(entry: ServiceIntentions, isStored = false): string | undefined {
  const { datacenters } = LIMITS
  // The server adds fields to each source after it has checked an entry.
  const entryBytes = LIMITS.entryBytes * (isStored ? 2 : 1)
  if (encode(ServiceIntentions, entry).length > entryBytes) return `the entry is larger than ${entryBytes} bytes`
  if (new Set(entry.Sources?.flatMap((each) => each?.Datacenter || [])).size > datacenters)
    return `the sources name more than ${datacenters} datacenters`
  return undefined
}

/** Returns the source that decides for a class of callers: those that no narrower name or datacenter matches. */
function winner(sources: ReadonlyMap<string, SourceIntention>, name: string, datacenter: string) {
  return matchingIntentionPatterns(name)
    .map((each) => sources.get(keyOf(each, datacenter)) ?? sources.get(keyOf(each, '')))
    .find((each) => each !== undefined)
}

/**
 * Returns the entry that a datacenter enforces for the destination of a local entry.
 * @param federated - the federation's entries for `matchingIntentionPatterns(local.Name)`, in that order
 */
export function mergeLocalIntentions(
  local: ServiceIntentions,
  federated: readonly (ServiceIntentions | undefined)[],
): ServiceIntentions {
  const shared = federated.map((entry) => entry && bindingIntentions(entry))
  const [same] = shared
  if (same && same === federated[0] && isDeepStrictEqual([same.Sources, same.JWT], [local.Sources, local.JWT]))
    return same
  const JWT = same?.JWT ?? local.JWT
  const [ours, theirs] = [indexOf(sourcesOf(local)), shared.map((entry) => indexOf(sourcesOf(entry)))]
  // A forfeited deny yields only for the callers that the local entry decides.
  const stored = indexOf(sourcesOf(federated[0]))
  const result = new Map<string, SourceIntention>()

  const decide = (name: string, datacenter: string): SourceIntention | undefined => {
    const own = winner(ours, name, datacenter)
    const winners = theirs.map((each) => winner(each, name, datacenter))
    const level = winners.findIndex((each) => each !== undefined)
    const other = winners[level]
    if (own === undefined) return winner(stored, name, datacenter)
    if (other === undefined) return own
    if (level === 0 && breadth(other) < breadth(own)) return other
    if (own.Action === 'deny') return own
    const jwt = shared[level]?.JWT ?? null
    if (other.Action === 'allow' && jwt === null) return own
    if (level === 0) return other
    // Leave the caller to the entry with the wider destination, unless a wider source here would capture the caller.
    if (winner(result, name, datacenter) === undefined) return undefined
    return isDeepStrictEqual(jwt, JWT) ? other : DENY
  }

  const all = [stored, ...theirs, ours].flatMap((each) => [...each.values()])
  const names = [...new Map(all.map(({ Name }) => [foldCase(Name), Name])).values()]
  const datacenters = new Set(['', ...all.map(({ Datacenter }) => Datacenter)])
  for (const Name of names.sort((a, b) => intentionWildcardRank(b) - intentionWildcardRank(a))) {
    for (const Datacenter of datacenters) {
      const decided = decide(Name, Datacenter)
      if (decided === undefined) continue
      const [key, wider] = [keyOf(Name, Datacenter), winner(result, Name, Datacenter)]
      const { Action, Permissions } = decided
      if (key === keyOf(decided.Name, decided.Datacenter) && [ours.get(key), theirs[0]?.get(key)].includes(decided)) {
        result.set(key, decided)
      } else if (wider?.Action !== Action || wider.Permissions !== Permissions) {
        const Precedence = intentionPrecedence(Name, local.Name)
        result.set(key, SourceIntention.of({ Name, Datacenter, Action, Permissions, Precedence, Type: 'consul' }))
      }
    }
  }
  const peers = sourcesOf(same).filter(({ Peer }) => Peer !== '')
  return { ...(same ?? local), JWT, Sources: [...result.values(), ...peers].sort((a, b) => breadth(a) - breadth(b)) }
}
