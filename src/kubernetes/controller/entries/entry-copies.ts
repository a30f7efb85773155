/**
 * Shares one config entry between clusters that have the same custom resource. No I/O.
 *
 * One cluster owns the entry. The others list themselves in its Meta, and one of them inherits the entry when the owner's
 * resource is deleted. Each step is a check-and-set write of the entry, so it works with any primary, and only a cluster
 * that may write the entry can take part. The list confers no permission: that comes from the federation's members.
 */
import { isDeepStrictEqual } from 'node:util'
import type { ConfigEntry } from '#codec'
import { entryHash, findMissingGrant } from '#mesh'
import {
  EXTERNAL_SOURCE_KUBERNETES,
  EXTERNAL_SOURCE_META_KEY,
  SOURCE_DATACENTER_META_KEY,
} from '../../definitions/custom-resources.ts'
import { SOURCE_RESOURCE_META_KEY } from '../../definitions/desired-entries.ts'
import type { FederationMembersReply } from '../federation/trust-api.ts'
import { onlyRestrictionsOf } from './rejected-edits.ts'

/** Meta key that lists the datacenters, other than the owner, whose clusters have a resource for the entry. */
const COPIES_META_KEY = 'hanse/copies'
/** Meta key with the previous owner, until the new owner changes the entry's content. */
const INHERITED_META_KEY = 'hanse/inherited-from'
const BOOKKEEPING = [COPIES_META_KEY, INHERITED_META_KEY, SOURCE_DATACENTER_META_KEY, SOURCE_RESOURCE_META_KEY]

/** The local datacenter, and the primary that stores the config entries. */
export interface LocalAndPrimaryDatacenters {
  readonly datacenter: string
  readonly primaryDatacenter: string
}

/** The federation, as one cluster sees it. */
export interface FederationView extends LocalAndPrimaryDatacenters {
  /** Empty if the primary keeps no list of members. */
  readonly members: FederationMembersReply['Members']
  /** False without ACLs, when an invited datacenter needs no grant. */
  readonly needsGrants: boolean
}

/** Returns the datacenter whose custom resource an entry comes from; undefined if it does not come from Kubernetes. */
export const ownerOfEntry = ({ Meta }: ConfigEntry, { datacenter }: LocalAndPrimaryDatacenters): string | undefined =>
  Meta?.[EXTERNAL_SOURCE_META_KEY] === EXTERNAL_SOURCE_KUBERNETES
    ? (Meta[SOURCE_DATACENTER_META_KEY] ?? datacenter)
    : undefined

/** Returns the datacenters that have listed themselves in an entry. */
export const copiesOf = ({ Meta }: ConfigEntry): readonly string[] => Meta?.[COPIES_META_KEY]?.split(',') ?? []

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

/** Returns the grant that a datacenter lacks to write an entry, as a sentence. */
export function missingGrantOf(datacenter: string, entry: ConfigEntry, view: FederationView): string | undefined {
  const member = view.members.find((each) => each.Datacenter === datacenter && each.Status === 'active')
  const isLimited = view.needsGrants && datacenter !== view.primaryDatacenter && member?.JoinedBy === 'invitation'
  return isLimited ? findMissingGrant(datacenter, member.ConfigWritePrefixes, entry) : undefined
}

/** Whether a datacenter is known to have left the federation, or to lack the grant for an entry. */
export function isBarred(datacenter: string, entry: ConfigEntry, view: FederationView): boolean {
  const records = view.members.filter((each) => each.Datacenter === datacenter)
  const hasLeft = records.length > 0 && records.every(({ Status }) => Status !== 'active')
  return hasLeft || missingGrantOf(datacenter, entry, view) !== undefined
}

/** Returns another cluster's entry with this cluster listed in it. */
export const withOwnCopy = (stored: ConfigEntry, { datacenter }: FederationView): ConfigEntry =>
  withCopies(stored, [...copiesOf(stored), datacenter])

/**
 * Returns the entry that this cluster writes over a stored one. An edit takes the primary off the list, so that a listed
 * primary whose resource differs is known to have been edited itself.
 *
 * @param alsoListed - further datacenters to list
 */
export function replacementFor(
  stored: ConfigEntry,
  desired: ConfigEntry,
  view: FederationView,
  alsoListed: readonly string[],
): ConfigEntry {
  const isEdit = !hasSameContent(stored, desired)
  const copies = [...copiesOf(stored), ...alsoListed].filter(
    (each) => each !== view.datacenter && !(isEdit && each === view.primaryDatacenter),
  )
  return withMeta(withCopies(desired, copies), {
    [INHERITED_META_KEY]: isEdit ? '' : stored.Meta?.[INHERITED_META_KEY],
  })
}

/** Returns the entry that remains when this cluster has no resource for it; undefined if no other copy sustains it. */
export function withoutOwnCopy(stored: ConfigEntry, view: FederationView): ConfigEntry | undefined {
  const { datacenter, primaryDatacenter, members } = view
  const owner = ownerOfEntry(stored, view)
  const others = copiesOf(stored).filter((each) => each !== datacenter)
  // Only the primary ends another cluster's ownership, because only its list of members is certain to be current.
  const isVacant = owner === datacenter || (owner && datacenter === primaryDatacenter && isBarred(owner, stored, view))
  if (!isVacant) return withCopies(stored, others)
  const isKnown = (name: string) => members.length === 0 || members.some(({ Datacenter }) => Datacenter === name)
  const [heir, ...rest] = others
    .filter((each) => isKnown(each) && !isBarred(each, stored, view))
    .sort((a, b) => Number(b === primaryDatacenter) - Number(a === primaryDatacenter))
  if (heir === undefined) {
    // Nobody has deleted the resource of a forfeited entry, so revoking a grant must not lift its denies.
    const isDeleted = owner === datacenter || copiesOf(stored).includes(datacenter)
    return isDeleted ? undefined : onlyRestrictionsOf(withMeta(stored, { [INHERITED_META_KEY]: '' }))
  }
  return withMeta(withCopies(stored, rest), { [SOURCE_DATACENTER_META_KEY]: heir, [INHERITED_META_KEY]: owner })
}

/** Whether the primary must release an entry, because the cluster that inherited it may no longer write it. */
export function isForfeited(stored: ConfigEntry, view: FederationView): boolean {
  const owner = ownerOfEntry(stored, view)
  const isInherited = owner !== undefined && stored.Meta?.[INHERITED_META_KEY] !== undefined
  return isInherited && view.datacenter === view.primaryDatacenter && isBarred(owner, stored, view)
}
