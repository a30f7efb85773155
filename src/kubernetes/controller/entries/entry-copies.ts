/**
 * Shares one config entry between clusters that have the same custom resource. No I/O.
 *
 * One cluster owns the entry. The others list themselves in its Meta, and one of them inherits the entry when the owner's
 * resource is deleted. Each step is a check-and-set write of the entry, so it works with any primary, and only a cluster
 * that may write the entry can take part. The list confers no permission: that comes from the federation's members.
 * Clusters are named as in entry-owners.ts.
 */

import { isDeepStrictEqual } from 'node:util'
import type { ConfigEntry } from '#codec'
import {
  COPIES_META_KEY,
  copiesOf,
  EXTERNAL_SOURCE_KUBERNETES,
  EXTERNAL_SOURCE_META_KEY,
  entryHash,
  findMissingGrant,
  INHERITED_META_KEY,
  onlyRestrictionsOf,
  rankOf,
  remainsOfSilentCluster,
  SOURCE_DATACENTER_META_KEY,
  SOURCE_RESOURCE_META_KEY,
} from '#mesh'
import { datacenterOfOwner, isVacantOwner, ownerNameOf, vacantOwnerIn } from '../../definitions/entry-owners.ts'
import type { FederationMembersReply } from '../federation/trust-api.ts'

const BOOKKEEPING = [COPIES_META_KEY, INHERITED_META_KEY, SOURCE_DATACENTER_META_KEY, SOURCE_RESOURCE_META_KEY]

/** The local datacenter, and the primary that stores the config entries. */
export interface LocalAndPrimaryDatacenters {
  readonly datacenter: string
  readonly primaryDatacenter: string
  /** The cluster's name, if its servers are external. */
  readonly cluster?: string
}

type Cluster = Omit<LocalAndPrimaryDatacenters, 'primaryDatacenter'>

/** The federation, as one cluster sees it. */
export interface FederationView extends LocalAndPrimaryDatacenters {
  /** Empty if the primary keeps no list of members. */
  readonly members: FederationMembersReply['Members']
  /** False without ACLs, when an invited datacenter needs no grant. */
  readonly needsGrants: boolean
  /** The other clusters of this datacenter whose lease is known to have expired. */
  readonly expired?: readonly string[]
}

/** Returns the cluster whose custom resource an entry comes from; undefined if it does not come from Kubernetes. */
export const ownerOfEntry = ({ Meta }: ConfigEntry, { datacenter }: Cluster): string | undefined =>
  Meta?.[EXTERNAL_SOURCE_META_KEY] === EXTERNAL_SOURCE_KUBERNETES
    ? (Meta[SOURCE_DATACENTER_META_KEY] ?? datacenter)
    : undefined

/** Whether an entry was created from a custom resource in this cluster. */
export const isManagedByThisCluster = (entry: ConfigEntry, place: Cluster): boolean =>
  ownerOfEntry(entry, place) === ownerNameOf(place)

/** Whether a cluster owns an entry, or is listed in it. */
export const hasPartIn = (entry: ConfigEntry, place: Cluster): boolean =>
  isManagedByThisCluster(entry, place) || copiesOf(entry).includes(ownerNameOf(place))

/** Sets Meta keys of an entry. An empty value removes its key. */
function withMeta(entry: ConfigEntry, changes: Readonly<Record<string, string | undefined>>): ConfigEntry {
  const Meta = { ...entry.Meta }
  for (const [key, value] of Object.entries(changes)) {
    if (value) Meta[key] = value
    else delete Meta[key]
  }
  return { ...entry, Meta }
}

const withCopies = (entry: ConfigEntry, copies: readonly string[]): ConfigEntry =>
  withMeta(entry, { [COPIES_META_KEY]: [...new Set(copies)].sort().join() })

/** Whether writing one entry over the other would change nothing. */
export const isSameEntry = (a: ConfigEntry, b: ConfigEntry): boolean =>
  isDeepStrictEqual({ ...a.Meta }, { ...b.Meta }) && entryHash({ ...a, Meta: null }) === entryHash({ ...b, Meta: null })

/** Whether two entries differ at most in the clusters and resources that they come from. */
export function hasSameContent(a: ConfigEntry, b: ConfigEntry): boolean {
  const none = Object.fromEntries(BOOKKEEPING.map((key) => [key, '']))
  return isSameEntry(withMeta(a, none), withMeta(b, none))
}

/** Whether an entry is a JWT provider, and the datacenter a secondary. No grant or way of joining lets it publish one. */
export const isReservedForPrimary = (datacenter: string, { Kind }: ConfigEntry, view: FederationView): boolean =>
  Kind === 'jwt-provider' && datacenter !== view.primaryDatacenter

/** Returns the grant that a datacenter lacks to write an entry, as a sentence. */
export function missingGrantOf(datacenter: string, entry: ConfigEntry, view: FederationView): string | undefined {
  const member = view.members.find((each) => each.Datacenter === datacenter && each.Status === 'active')
  const isLimited = view.needsGrants && datacenter !== view.primaryDatacenter && member?.JoinedBy === 'invitation'
  return isLimited ? findMissingGrant(datacenter, member.ConfigWritePrefixes, entry) : undefined
}

/** Whether a cluster's datacenter is known to have left the federation, or to lack the permission for an entry. */
export function isBarred(owner: string, entry: ConfigEntry, view: FederationView): boolean {
  const datacenter = datacenterOfOwner(owner)
  if (isReservedForPrimary(datacenter, entry, view)) return true
  return hasLeft(datacenter, view.members) || missingGrantOf(datacenter, entry, view) !== undefined
}

function hasLeft(datacenter: string, members: FederationView['members']): boolean {
  const records = members.filter((each) => each.Datacenter === datacenter)
  return records.length > 0 && records.every(({ Status }) => Status !== 'active')
}

/** Whether an entry comes from a resource that no other cluster can have: it names only this one, and ones that are gone. */
export function isLeftBehind(entry: ConfigEntry, place: Cluster, members: FederationView['members']): boolean {
  const owner = ownerOfEntry(entry, place)
  const isGone = (each: string) => isVacantOwner(each) || hasLeft(datacenterOfOwner(each), members)
  return owner !== undefined && [owner, ...copiesOf(entry)].every((each) => each === ownerNameOf(place) || isGone(each))
}

/** Whether a cluster shares this one's servers, and its lease has expired. It blocks no edit, and keeps no allow alive. */
export const isSilent = (owner: string | undefined, { expired }: FederationView): boolean =>
  owner !== undefined && expired?.includes(owner) === true

/** Returns the denies or required extensions of an entry that a cluster may still rely on; undefined if it has none. */
export const guardsOf = (entry: ConfigEntry): ConfigEntry | undefined =>
  entry.Kind === 'service-intentions' ? onlyRestrictionsOf(entry) : remainsOfSilentCluster(entry)

/** Returns another cluster's entry with this cluster listed in it. */
export const withOwnCopy = (stored: ConfigEntry, view: FederationView): ConfigEntry =>
  withCopies(stored, [...copiesOf(stored), ownerNameOf(view)])

/** Whether Consul's controller may have written an entry from this named cluster. It recorded only the datacenter. */
export function mayPredateTakeover(stored: ConfigEntry, view: FederationView): boolean {
  if (!view.cluster || ownerOfEntry(stored, view) !== view.datacenter) return false
  const hasHanseOwner = stored.Meta?.[SOURCE_RESOURCE_META_KEY] ?? stored.Meta?.[INHERITED_META_KEY]
  return !hasHanseOwner && !copiesOf(stored).some((each) => datacenterOfOwner(each) === view.datacenter)
}

/** Returns an entry that stays without a resource, until any cluster has one for it. */
export const withoutOwner = (stored: ConfigEntry, { datacenter }: FederationView): ConfigEntry =>
  withMeta(stored, { [SOURCE_DATACENTER_META_KEY]: vacantOwnerIn(datacenter), [COPIES_META_KEY]: '' })

/**
 * Returns the entry that this cluster writes over a stored one. An edit takes the clusters of a higher rank off the
 * list, so that a listed one whose resource differs is known to have been edited itself.
 *
 * @param alsoListed - further clusters to list
 */
export function replacementFor(
  stored: ConfigEntry,
  desired: ConfigEntry,
  view: FederationView,
  alsoListed: readonly string[],
): ConfigEntry {
  const isEdit = !hasSameContent(stored, desired)
  const self = ownerNameOf(view)
  const copies = [...copiesOf(stored), ...alsoListed].filter(
    (each) => each !== self && !(isEdit && rankOf(each, view) > rankOf(self, view)),
  )
  return withMeta(withCopies(desired, copies), {
    [INHERITED_META_KEY]: isEdit ? '' : stored.Meta?.[INHERITED_META_KEY],
  })
}

/** Returns the entry that remains when this cluster has no resource for it; undefined if no other copy sustains it. */
export function withoutOwnCopy(stored: ConfigEntry, view: FederationView): ConfigEntry | undefined {
  const { datacenter, primaryDatacenter, members } = view
  const owner = ownerOfEntry(stored, view)
  const self = ownerNameOf(view)
  const others = copiesOf(stored).filter((each) => each !== self)
  // Only the primary ends another cluster's ownership, because only its list of members is certain to be current.
  const isVacant = owner === self || (owner && datacenter === primaryDatacenter && isBarred(owner, stored, view))
  if (!isVacant && !isSilent(owner, view)) return withCopies(stored, others)
  const isKnown = (name: string) => members.length === 0 || members.some(({ Datacenter }) => Datacenter === name)
  const [heir, ...rest] = others
    .filter((each) => isKnown(datacenterOfOwner(each)) && !isBarred(each, stored, view) && !isSilent(each, view))
    .sort((a, b) => rankOf(b, view) - rankOf(a, view))
  const silent = [owner, ...others].find((each) => isSilent(each, view))
  // A silent cluster's pods may still run.
  if (heir === undefined && silent !== undefined)
    return guardsOf(
      withMeta(withCopies(stored, []), { [SOURCE_DATACENTER_META_KEY]: silent, [INHERITED_META_KEY]: self }),
    )
  if (heir === undefined) {
    // Nobody has deleted the resource of a forfeited entry, so revoking a grant must not lift its denies.
    const isDeleted = owner === self || copiesOf(stored).includes(self)
    return isDeleted ? undefined : onlyRestrictionsOf(withMeta(stored, { [INHERITED_META_KEY]: '' }))
  }
  return withMeta(withCopies(stored, rest), { [SOURCE_DATACENTER_META_KEY]: heir, [INHERITED_META_KEY]: owner })
}

/** Like `withoutOwnCopy()`, but an heir can tell that nobody has deleted the resource. */
export function withoutOwnCopyAfterUninstall(stored: ConfigEntry, view: FederationView): ConfigEntry | undefined {
  const rest = withoutOwnCopy(stored, view)
  const isHandedOver = rest && isManagedByThisCluster(stored, view)
  return isHandedOver ? withMeta(rest, { [INHERITED_META_KEY]: vacantOwnerIn(view.datacenter) }) : rest
}

/** Whether the primary must release an entry, because the cluster that inherited it may no longer write it. */
export function isForfeited(stored: ConfigEntry, view: FederationView): boolean {
  const owner = ownerOfEntry(stored, view)
  const isInherited = owner !== undefined && stored.Meta?.[INHERITED_META_KEY] !== undefined
  return isInherited && view.datacenter === view.primaryDatacenter && isBarred(owner, stored, view)
}
