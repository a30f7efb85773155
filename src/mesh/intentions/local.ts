/**
 * Merges a datacenter's local intentions with the federation's. The local entry decides who may call, and the
 * federation's denies and JWT requirements hold. A stored overlay, which nothing writes any more, also keeps the federation's
 * allows for the callers that it omits or names less exactly.
 *
 * The result is an ordinary entry, so sidecars, `intention check` and revocation need no special case.
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase, intentionWildcardRank, matchingIntentionPatterns, ObjectIdentityMemo } from '#base'
import { encode, type JwtRequirement, ServiceIntentions, SourceIntention } from '#codec'
import { intentionPrecedence } from '../entries/intentions.ts'
import { bindingIntentions } from './forfeited.ts'
import {
  ALLOW_EVERY_REQUEST,
  bothJwtRequirements,
  canDeny,
  DENY_EVERY_REQUEST,
  impliesJwt,
  restrictedPermissions,
} from './requirements.ts'
import { entryOfPeer, intentionSourcesOf } from './sources.ts'

type SourceIndex = ReadonlyMap<string, SourceIntention>

const keyOf = (name: string, datacenter: string): string => `${datacenter} ${foldCase(name)}`
const permissionsOf = ({ Permissions }: SourceIntention) => (Permissions ?? []).filter((each) => each !== null)
const indexOf = (sources: readonly SourceIntention[]): SourceIndex =>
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
const LIMITS = { overlayBytes: 64 * 1024, datacenters: 32, comparisons: 1_000_000 } as const

/** Returns why a local entry is too large to merge, if it is. */
export function findLocalIntentionsSizeProblem(entry: ServiceIntentions, isOverlay: boolean, isStored = false) {
  const { datacenters } = LIMITS
  // The server adds fields to each source after it has checked an entry.
  const entryBytes = LIMITS.overlayBytes * (isStored ? 2 : 1)
  if (isOverlay && encode(ServiceIntentions, entry).length > entryBytes)
    return `the entry is larger than ${entryBytes} bytes`
  if (new Set(entry.Sources?.flatMap((each) => each?.Datacenter || [])).size > datacenters)
    return `the sources name more than ${datacenters} datacenters`
  return undefined
}

/** Whether an intention can deny a request, so that a wider allow must not take its place. */
export const restrictsCaller = (source: SourceIntention, jwt: JwtRequirement | null): boolean =>
  source.Action === 'deny' || jwt !== null || permissionsOf(source).some(canDeny)

/** Returns the sources that match a class of callers, which no narrower name or datacenter matches. The first decides. */
const matches = (sources: SourceIndex, name: string, datacenter: string): readonly SourceIntention[] =>
  matchingIntentionPatterns(name).flatMap((each) =>
    (datacenter === '' ? [''] : [datacenter, '']).flatMap((where) => sources.get(keyOf(each, where)) ?? []),
  )

/** One of the federation's intentions that match a class of callers. */
interface FederatedMatch {
  readonly source: SourceIntention
  readonly entry: ServiceIntentions
  /** Whether the entry has the local entry's destination, and not a wider one. */
  readonly isSame: boolean
}

/** What both sides say about a class of callers. */
interface Callers {
  readonly own: SourceIntention | undefined
  /** By precedence. */
  readonly federated: readonly FederatedMatch[]
  /** The federation's source for the same destination, even if it is a forfeited deny, which binds nobody. */
  readonly stored: SourceIntention | undefined
  /** Whether a wider source of the result matches, so that no wider destination can decide. */
  readonly isCaptured: boolean
  /** The result's requirement. */
  readonly JWT: JwtRequirement | null
}

/** An undefined source leaves the callers to wider intentions. `boundBy` keeps the local one from its full effect. */
interface Decision {
  readonly source: SourceIntention | undefined
  readonly boundBy?: FederatedMatch | undefined
}

function decideAsOverlay({ own, federated: [other], stored, isCaptured, JWT }: Callers): Decision {
  if (own === undefined) return { source: stored }
  if (other === undefined) return { source: own }
  const isSameEffect =
    own.Action === other.source.Action && isDeepStrictEqual(own.Permissions, other.source.Permissions)
  if (other.isSame && breadth(other.source) < breadth(own))
    return { source: other.source, boundBy: isSameEffect ? undefined : other }
  if (own.Action === 'deny' || (other.source.Action === 'allow' && other.entry.JWT === null)) return { source: own }
  if (other.isSame) return { source: other.source, boundBy: isSameEffect ? undefined : other }
  if (!isCaptured) return { source: undefined, boundBy: other }
  return { source: isDeepStrictEqual(other.entry.JWT, JWT) ? other.source : DENY, boundBy: other }
}

function decide({ own, federated: [other, wider], stored, isCaptured, JWT }: Callers, combine: Combine): Decision {
  if (own === undefined) {
    const isRestricted = stored && restrictsCaller(stored, other?.isSame ? other.entry.JWT : null)
    return { source: isRestricted ? (stored.Action === 'deny' ? stored : DENY) : undefined }
  }
  if (own.Action === 'deny' || other === undefined) return { source: own }
  if (other.source.Action === 'deny' || !impliesJwt(JWT, other.entry.JWT)) {
    if (other.isSame) return { source: other.source.Action === 'deny' ? other.source : DENY, boundBy: other }
    // The wider entry has its own JWT requirement, and audit mode may suspend its deny. It must not replace a restriction.
    const isWiderEnough = own.Action === 'allow' && JWT === null
    return { source: isWiderEnough && !isCaptured ? undefined : DENY, boundBy: other }
  }
  if (other.source.Action === 'allow') return { source: own }
  const { source, isNarrowed } = combine(own, other.source, wider?.source.Action === 'deny')
  return { source, boundBy: isNarrowed ? other : undefined }
}

/** @param isException - whether the federation's permissions are exceptions to a wider deny, which holds for the other requests */
type Combine = (
  own: SourceIntention,
  other: SourceIntention,
  isException: boolean,
) => { readonly source: SourceIntention; readonly isNarrowed: boolean }

/** Returns a function that combines L7 permissions within the budget of one merge. Beyond that, it denies the caller. */
function permissionCombiner(): Combine {
  let budget: number = LIMITS.comparisons
  const combine: Combine = (own, other, isException) => {
    const [ours, theirs] = [permissionsOf(own), permissionsOf(other)]
    const binding = isException ? [...theirs, DENY_EVERY_REQUEST] : theirs
    if (isDeepStrictEqual(ours, theirs) || !binding.some(canDeny)) return { source: own, isNarrowed: false }
    budget -= (ours.length + binding.length) ** 2
    if (budget < 0) return { source: DENY, isNarrowed: true }
    const { permissions, isNarrowed } = restrictedPermissions(ours.length > 0 ? ours : [ALLOW_EVERY_REQUEST], binding)
    return { source: { ...own, Action: '', Permissions: permissions }, isNarrowed }
  }
  const results = new ObjectIdentityMemo<ReturnType<Combine>>()
  return (own, other, isException) =>
    results.get(isException ? [own, other, DENY] : [own, other], () => combine(own, other, isException))
}

const MAX_PROBLEMS = 5

function describeBinding(caller: string, { source, entry }: FederatedMatch): string {
  const intention = `the federation's intention from "${source.Name}" to "${entry.Name}"`
  if (source.Action === 'deny') return `"${caller}" stays denied by ${intention}`
  if (source.Action !== 'allow') return `"${caller}" stays subject to the L7 permissions of ${intention}`
  return `"${caller}" stays ${entry.JWT ? 'subject to the JWT requirement of' : 'allowed by'} ${intention}`
}

/**
 * Returns the entry that a datacenter enforces for the destination of a local entry, and where the federation's
 * intentions keep the local entry from taking effect.
 *
 * @param federated - the federation's entries for `matchingIntentionPatterns(local.Name)`, in that order
 */
export function mergeLocalIntentions(
  local: ServiceIntentions,
  federated: readonly (ServiceIntentions | undefined)[],
  isOverlay: boolean,
): { readonly entry: ServiceIntentions; readonly problems: readonly string[] } {
  const shared = federated.map((entry) => entry && bindingIntentions(entry))
  const [same] = shared
  if (same && same === federated[0] && isDeepStrictEqual([same.Sources, same.JWT], [local.Sources, local.JWT]))
    return { entry: same, problems: [] }
  const required = same?.JWT ?? null
  // If no token can meet both requirements, the local one is kept, and decide() denies the callers of the other.
  const JWT = isOverlay ? (required ?? local.JWT) : (bothJwtRequirements(local.JWT, required) ?? local.JWT)
  const problems = new Set<string>()
  if (!isDeepStrictEqual(JWT, local.JWT)) problems.add(`the JWT requirement of the federation's entry applies`)
  const [ours, theirs] = [indexOf(intentionSourcesOf(local)), shared.map((entry) => indexOf(intentionSourcesOf(entry)))]
  const stored = indexOf(intentionSourcesOf(federated[0]))
  const result = new Map<string, SourceIntention>()
  const combine = permissionCombiner()

  const all = [stored, ...theirs, ours].flatMap((each) => [...each.values()])
  const names = [...new Map(all.map(({ Name }) => [foldCase(Name), Name])).values()]
  const datacenters = new Set(['', ...all.map(({ Datacenter }) => Datacenter)])
  for (const Name of names.sort((a, b) => intentionWildcardRank(b) - intentionWildcardRank(a))) {
    for (const Datacenter of datacenters) {
      const [key, [wider], [own]] = [
        keyOf(Name, Datacenter),
        matches(result, Name, Datacenter),
        matches(ours, Name, Datacenter),
      ]
      const callers = {
        own,
        federated: shared.flatMap((entry, level) =>
          matches(theirs[level] ?? new Map(), Name, Datacenter).flatMap((each) =>
            entry ? { source: each, entry, isSame: level === 0 } : [],
          ),
        ),
        stored: matches(stored, Name, Datacenter)[0],
        isCaptured: wider !== undefined,
        JWT,
      }
      const { source, boundBy } = isOverlay ? decideAsOverlay(callers) : decide(callers, combine)
      if (boundBy && problems.size < MAX_PROBLEMS) problems.add(describeBinding(Name, boundBy))
      if (source === undefined) continue
      if (isOverlay && own === undefined && source.Action !== 'deny' && problems.size < MAX_PROBLEMS)
        problems.add(`"${source.Name}" stays allowed by the federation's entry: omitting it does not deny it`)
      const { Action, Permissions } = source
      if (key === keyOf(source.Name, source.Datacenter) && [ours.get(key), theirs[0]?.get(key)].includes(source)) {
        result.set(key, source)
      } else if (wider?.Action !== Action || !isDeepStrictEqual(wider.Permissions, Permissions)) {
        const Precedence = intentionPrecedence(Name, local.Name)
        result.set(key, SourceIntention.of({ Name, Datacenter, Action, Permissions, Precedence, Type: 'consul' }))
      }
    }
  }
  const named = [local, ...(same ? [same] : [])].flatMap((entry) =>
    intentionSourcesOf(entry).flatMap(({ Peer }) => Peer || []),
  )
  // A datacenter names its own peers, so a deny of everyone binds them too, unless the federation has made an exception.
  const closed = shared.flatMap((entry, level) => {
    const everyone = theirs[level]?.get(keyOf('*', ''))
    return entry && everyone?.Action === 'deny' ? { ...entry, Sources: [everyone] } : []
  })
  const peers = [...new Set(named)].flatMap((Peer) => {
    const merged = mergeLocalIntentions(
      entryOfPeer(local, Peer),
      [...shared.map((each) => each && entryOfPeer(each, Peer)), ...closed],
      isOverlay,
    )
    for (const problem of merged.problems)
      if (problems.size < MAX_PROBLEMS && !problems.has(problem)) problems.add(`peer "${Peer}": ${problem}`)
    return intentionSourcesOf(merged.entry).map((each) => ({ ...each, Peer }))
  })
  const Sources = [...result.values(), ...peers].sort((a, b) => breadth(a) - breadth(b))
  return { entry: { ...((isOverlay && same) || local), JWT, Sources }, problems: [...problems] }
}
