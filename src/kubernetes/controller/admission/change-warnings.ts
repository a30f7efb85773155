/**
 * The webhook's warnings about what a change of a custom resource does to open connections, to calls that leave the mesh,
 * and to other clusters. No I/O. Any pod can post a review, so a warning quotes only the review's own manifests.
 */
import { foldCase, isWildcardName } from '#base'
import type { ConfigEntry } from '#codec'
import { copiesOf, defaultProtocolOf, findDrainWarnings, findEgressWarnings, LOCAL_KINDS } from '#mesh'
import { SCOPE_ANNOTATION } from '../../definitions/custom-resources.ts'
import { ownerNameOf } from '../../definitions/entry-owners.ts'
import { guardsOf, hasPartIn, missingGrantOf, ownerOfEntry } from '../entries/entry-copies.ts'
import type { LocalPlace } from '../entries/local-stores.ts'
import { type AppliedEntries, type Backend, backendsOf } from './applied-entries.ts'

/** Where a resource is changed. */
export interface ReviewContext extends LocalPlace {
  readonly isSecondary?: boolean
  /** False without ACLs, when an invited datacenter needs no grant. */
  readonly needsGrants?: boolean
  /** Undefined if the servers did not respond or denied the read. The warnings then rest on the manifests alone. */
  readonly applied?: AppliedEntries | undefined
}

/** One entry of a resource. A version is undefined if the resource does not define the entry. */
export interface EntryChange {
  readonly name: string
  readonly before: ConfigEntry | undefined
  readonly after: ConfigEntry | undefined
  readonly isPublished: boolean
  /** Whether the resource starts to offer the entry to the federation. */
  readonly isNew: boolean
  /** Whether the resource asks to replace another cluster's entry. */
  readonly adopts: boolean
}

type Entry = ConfigEntry | undefined

const MAX_NAMED = 3

const subsetsOf = (entry: Entry) => (entry?.Kind === 'service-resolver' ? Object.keys(entry.Subsets ?? {}) : [])

/** Describes the denies and JWT requirements of intentions. */
function restrictionsOf(entry: Entry): readonly string[] {
  if (entry?.Kind !== 'service-intentions') return []
  const denied = (entry.Sources ?? []).filter(
    (each) => each?.Action === 'deny' || each?.Permissions?.some((permission) => permission?.Action === 'deny'),
  )
  return [
    ...denied.map((each) => `the deny for "${each?.Name}"${each?.Peer ? ` of peer "${each.Peer}"` : ''}`),
    ...(entry.JWT?.Providers ?? []).map((each) => `the JWT requirement "${each?.Name}"`),
  ]
}

/** Says whether another cluster or a tool keeps the federation's entry alive without this cluster. */
function otherKeeperOf(federation: Entry, place: LocalPlace): string | undefined {
  if (federation === undefined) return undefined
  const owner = ownerOfEntry(federation, place)
  if (owner === undefined) return 'which was written outside Kubernetes'
  const isShared = [owner, ...copiesOf(federation)].some((each) => each !== ownerNameOf(place))
  return isShared ? 'which another cluster keeps' : undefined
}

/** Returns the warnings for kubectl to print. */
export function findChangeWarnings(change: EntryChange, context: ReviewContext): readonly string[] {
  const { name, before, after } = change
  const known = context.applied?.byName.get(name)
  const { proxyDefaults, datacenters = [] } = context.applied ?? {}
  const kind = (after ?? before)?.Kind
  const isLocal = kind !== undefined && LOCAL_KINDS.includes(kind)
  const federation = known?.federation
  const keeper = otherKeeperOf(federation, context)
  const old = before ?? known?.effective
  const next = after ?? (keeper ? federation : undefined)
  const warnings = known?.isHidden ? [] : findDrainWarnings(old, next, proxyDefaults)
  if (after)
    warnings.push(...(context.applied?.noEffect ?? []), ...findEgressWarnings(after, context.applied?.related ?? []))
  if (isLocal && keeper && !after && !known?.isHidden)
    warnings.push(
      `The federation's ${kind} "${name}", ${keeper}, applies in this cluster once the resource is deleted. To override it, keep a resource here with the content that you want, and annotate it with ${SCOPE_ANNOTATION}: cluster`,
    )
  warnings.push(...findReachWarnings(change, context))
  if (datacenters.length < 2 && !context.isSecondary) return warnings
  if (isLocal) return [...warnings, ...findRolloutWarnings(change, old, federation, context)]
  const losesGuards = !after && federation && !keeper && before && guardsOf(before) !== undefined
  if (!losesGuards) return warnings
  const guards =
    kind === 'service-intentions' ? 'denies, L7 permissions and JWT requirements' : 'required Envoy extensions'
  const where =
    kind === 'service-intentions'
      ? 'from every cluster that has no intentions of its own for the service'
      : 'from every cluster, even from one that has the same resource but no grant'
  return [
    ...warnings,
    `This deletion removes the ${guards} of "${name}" ${where}, so calls there may no longer be checked`,
  ]
}

function listed(names: readonly string[]): string {
  const more = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : ''
  return `${names
    .slice(0, MAX_NAMED)
    .map((name) => `"${name}"`)
    .join(', ')}${more}`
}

/** Whether an entry matters to a cluster that has all of its backends. */
function affectsCalls(entry: ConfigEntry): boolean {
  switch (entry.Kind) {
    case 'service-intentions': {
      const isBroad = isWildcardName(entry.Name) || Boolean(entry.JWT)
      const sources = (entry.Sources ?? []).flatMap((source) => source ?? [])
      return isBroad || sources.some(({ Name, Action }) => Action !== 'allow' || isWildcardName(Name))
    }
    case 'service-resolver':
      return Boolean(entry.Redirect)
    case 'service-router':
    case 'service-splitter':
    case 'jwt-provider':
      return false
    default:
      return true
  }
}

/** Returns the datacenters that have a service; undefined if that is unknown. */
const hostsOf = ({ locations }: AppliedEntries, service: string) =>
  locations && (locations.get(foldCase(service))?.Datacenters ?? [])

/** Describes the first backend that some of the datacenters may lack. */
function describeGap(backends: readonly Backend[], datacenters: readonly string[], applied: AppliedEntries) {
  for (const { service } of backends) {
    if (applied.redirected?.has(foldCase(service)) || applied.locations?.get(foldCase(service))?.IsExternal) continue
    const hosts = hostsOf(applied, service)
    const lacking = datacenters.filter((each) => !hosts?.includes(each))
    if (lacking.length > 0) return `${listed(lacking)}, where "${service}" ${hosts ? 'is' : 'may be'} missing`
  }
  // Datacenters publish their services, but not their instances.
  const subset = backends.find(({ subset }) => subset !== '')?.subset
  return subset && `${listed(datacenters)}, where the subset "${subset}" needs instances too`
}

/**
 * Warns of the other clusters that a new resource, or a new backend of a published one, will govern. Only a resource that
 * can stop calls there or admit every caller gets the warning, so that it stands out.
 */
function findReachWarnings(change: EntryChange, context: ReviewContext): readonly string[] {
  const { name, before, after, isPublished } = change
  const { applied, datacenter } = context
  const known = applied?.byName.get(name)
  if (!after || !applied || !known) return []
  const siblings = applied.clusters.map((cluster) => ownerNameOf({ datacenter, cluster }))
  const others = siblings.filter((each) => each !== ownerNameOf(context))
  const isFirst = !before && !known.effective
  const shared = `Clusters that share servers share their entries, so the new ${after.Kind} "${name}" also governs the pods of ${listed(others)}, whatever its ${SCOPE_ANNOTATION}`
  return [
    ...(isFirst && others.length > 0 && (!isPublished || affectsCalls(after)) ? [shared] : []),
    ...findFederationWarnings(change, after, applied, context),
  ]
}

function findFederationWarnings(
  { name, before, isPublished, isNew, adopts }: EntryChange,
  after: ConfigEntry,
  applied: AppliedEntries,
  context: ReviewContext,
): readonly string[] {
  const { datacenter, needsGrants = true } = context
  const federation = applied.byName.get(name)?.federation
  const { Primary: primaryDatacenter = '', Members: members = [] } = applied.members ?? {}
  const reachesOthers = isNew ? !federation || adopts : isPublished && federation && hasPartIn(federation, context)
  const view = { datacenter, primaryDatacenter, members, needsGrants }
  if (!reachesOthers || missingGrantOf(datacenter, after, view) !== undefined) return []
  // Calls from a datacenter without the service are routed as if they began in the one that they name.
  const hosts = after.Kind.startsWith('service-') && !isWildcardName(name) ? hostsOf(applied, name) : undefined
  const reached = applied.datacenters.filter((each) => each !== datacenter && (hosts?.includes(each) ?? true))
  if (reached.length === 0) return []
  const earlier = isNew || !before ? [] : backendsOf(before)
  const added = backendsOf(after).filter(
    ({ service, subset }) => !earlier.some((each) => each.service === service && each.subset === subset),
  )
  const where = describeGap(added, reached, applied) ?? (isNew && affectsCalls(after) ? listed(reached) : undefined)
  if (where === undefined) return []
  const remedy = LOCAL_KINDS.includes(after.Kind)
    ? `, unless a resource there overrides it. To keep it in this cluster, annotate it with ${SCOPE_ANNOTATION}: cluster`
    : ': this kind always applies to the whole federation'
  return [`Once it is published, this ${after.Kind} "${name}" also governs the pods of ${where}${remedy}`]
}

/** Warns of the edits of a local entry that other clusters notice. @param old - the entry that applied so far */
function findRolloutWarnings(
  { name, before, after, isPublished }: EntryChange,
  old: Entry,
  federation: Entry,
  context: ReviewContext,
): readonly string[] {
  if (after === undefined || old === undefined) return []
  const warnings: string[] = []
  const protocolOf = (entry: ConfigEntry) =>
    entry.Kind === 'service-defaults'
      ? foldCase(entry.Protocol) || defaultProtocolOf([old, after], context.applied?.proxyDefaults)
      : defaultProtocolOf([], entry)
  const [from, to] = [protocolOf(old), protocolOf(after)]
  // A cluster that follows the federation's entry ends a disagreement.
  if (from !== to && !(federation && protocolOf(federation) === to))
    warnings.push(
      `The protocol must be the same in all clusters: calls between this one and those that still use another can fail until they have ${to} too`,
    )
  const removed = subsetsOf(before).filter((each) => !subsetsOf(after).includes(each))
  if (removed.length > 0)
    warnings.push(
      `Other clusters may still send calls to the removed subset "${removed[0]}" of "${name}" in this one: change their routes first`,
    )
  const existing = restrictionsOf(before)
  const [added] = restrictionsOf(after).filter((each) => !existing.includes(each))
  if (added && before && isPublished && federation && hasPartIn(federation, context))
    warnings.push(`Once this edit is published, ${added} holds in all clusters, whatever their own resources say`)
  return warnings
}
