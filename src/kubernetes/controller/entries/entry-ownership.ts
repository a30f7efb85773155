/**
 * Writes or releases one of the federation's entries for a cluster, under the rules of ownership and grants.
 *
 * Clusters with identical resources share the entry (entry-copies.ts). Different content, or an entry from another tool,
 * is a conflict that the status reports. The annotation `consul.hashicorp.com/migrate-entry: "true"` adopts such an entry.
 */
import { errorMessageOf, HanseError } from '#base'
import { clientError, type HttpClient } from '#client'
import type { ConfigEntry } from '#codec'
import { copiesOf, isPerDatacenterKind, LOCAL_KINDS, rankOf, replacesForeignEntry } from '#mesh'
import type { CustomResourceObject } from '../../definitions/custom-resources.ts'
import { datacenterOfOwner, isNamedOwner, isVacantOwner, ownerNameOf } from '../../definitions/entry-owners.ts'
import { MIGRATE_ANNOTATION, takesOver } from './entry-claims.ts'
import {
  type FederationView,
  hasSameContent,
  isBarred,
  isManagedByThisCluster,
  isReservedForPrimary,
  isSameEntry,
  isSilent,
  mayPredateTakeover,
  missingGrantOf,
  ownerOfEntry,
  replacementFor,
  withOwnCopy,
  withoutOwnCopy,
} from './entry-copies.ts'
import { deleteConfigEntry, writeConfigEntry } from './federation-entries.ts'
import type { LocalPlace } from './local-stores.ts'
import { NotSyncedError } from './resource-status.ts'

/**
 * Matches the primary's error when a datacenter that joined by invitation writes a config entry without permission (see
 * `hanse federation grant`).
 */
const GRANT_REFUSAL = /Permission denied.*hanse federation grant/s

/** A cluster's access to the primary. */
export interface PrimaryAccess {
  /** Client of a local server, with a token that can write config entries in the primary. */
  readonly client: HttpClient
  readonly place: FederationView
}

/** The resource that an entry comes from. */
interface Source {
  readonly object: CustomResourceObject
  /** Whether a controller has synced the resource to the same entries before. */
  readonly wasSynced: boolean
  /** Called once the primary has a version of the resource, whether or not that took a write. */
  onPublished?(version: ConfigEntry): Promise<void>
}

/** A write that the primary denied is not retried. If permission is granted later, the periodic resync writes the entry. */
export const classified = (error: unknown): unknown =>
  error instanceof HanseError && GRANT_REFUSAL.test(error.message)
    ? new NotSyncedError('NotGrantedError', error.message)
    : error

function conflict(owner: string | undefined, place: LocalPlace, canOverride: boolean): NotSyncedError {
  const scope = datacenterOfOwner(owner ?? '') === place.datacenter ? 'cluster' : 'datacenter'
  const override = canOverride ? `. To enforce this one, annotate it with ${MIGRATE_ANNOTATION}: "true"` : ''
  const message =
    owner !== undefined
      ? `config entry managed in different ${scope}: "${owner}". The resource in "${ownerNameOf(place)}" differs from the one in "${owner}": make them identical, or delete one${override}`
      : `config entry already exists in Consul and is not managed by Kubernetes; annotate with ${MIGRATE_ANNOTATION}: "true" to take it over`
  return new NotSyncedError('ExternallyManagedConfigError', message)
}

/**
 * Whether an entry needs no annotation to be adopted. With flat names, the entries of the cluster that runs the servers
 * look like those of Consul's controller, so a new resource must not change them.
 */
const isAdoptable = (stored: ConfigEntry, desired: ConfigEntry, place: FederationView, wasSynced: boolean): boolean =>
  isVacantOwner(ownerOfEntry(stored, place) ?? '') ||
  (mayPredateTakeover(stored, place) && (wasSynced || hasSameContent(stored, desired)))

/**
 * Writes an entry over the one that the primary has. `findUndoneEdit()` predicts when it does.
 * @returns a note for the status
 */
export async function publishEntry(
  entry: ConfigEntry,
  there: ConfigEntry | undefined,
  { object, wasSynced, onPublished }: Source,
  { client, place }: PrimaryAccess,
): Promise<string | undefined> {
  if (isReservedForPrimary(place.datacenter, entry, place)) return compareProvider(entry, there, place)
  const write = async (next: ConfigEntry) => {
    await writeConfigEntry(next, there, place, client)
    await onPublished?.(next)
  }
  const owner = there && ownerOfEntry(there, place)
  // A stored replica of another datacenter's entry, which the servers ignore.
  if (isPerDatacenterKind(entry.Kind) && owner && datacenterOfOwner(owner) !== place.datacenter) {
    await write(entry)
    return undefined
  }
  if (there && hasSameContent(there, entry)) await onPublished?.(there)
  const missingGrant = missingGrantOf(place.datacenter, entry, place)
  const adopts = takesOver(object)
  const self = ownerNameOf(place)
  const isListed = there !== undefined && copiesOf(there).includes(self)
  const alsoListed: string[] = []
  if (there && owner !== self && !(missingGrant === undefined && isAdoptable(there, entry, place, wasSynced))) {
    if (hasSameContent(there, entry)) {
      if (missingGrant !== undefined) return `identical to the resource in "${owner}", which manages the config entry`
      if (!isListed) await write(withOwnCopy(there, place))
      return undefined
    }
    const outranks = rankOf(self, place) > rankOf(owner ?? '', place)
    const mayReplace =
      replacesForeignEntry({ outranks, adopts, isListed }) ||
      (outranks && owner !== undefined && isBarred(owner, there, place))
    if (!mayReplace && !isSilent(owner, place))
      throw conflict(owner, place, outranks || (!isListed && place.datacenter === place.primaryDatacenter))
    // Listing the previous owner keeps it from adopting the entry back. Consul's controller would never leave the list.
    const isContested = owner && ((adopts && isListed) || [owner, self].some(isNamedOwner))
    if (isContested && !mayPredateTakeover(there, place)) alsoListed.push(owner)
  }
  const next = there === undefined ? entry : replacementFor(there, entry, place, alsoListed)
  if (there !== undefined && isSameEntry(there, next)) return undefined
  if (missingGrant !== undefined) throw new NotSyncedError('NotGrantedError', `Permission denied: ${missingGrant}`)
  await write(next).catch((error: unknown) => {
    const isRejected = clientError.is(error, 'API_STATUS') && error.facts['statusCode'] !== 403
    // With a local entry, the primary's last accepted version is not what stays in effect here.
    if (there === undefined || !isRejected || LOCAL_KINDS.includes(entry.Kind)) throw error
    throw new Error(`${errorMessageOf(error)}; the last accepted version stays in effect`, { cause: error })
  })
  return undefined
}

/** @returns the note for a secondary's JWTProvider. @throws NotSyncedError unless the federation has the same provider */
function compareProvider(entry: ConfigEntry, there: ConfigEntry | undefined, place: FederationView): string {
  const rule = `only the primary datacenter "${place.primaryDatacenter}" defines JWT providers`
  if (there === undefined)
    throw new NotSyncedError('NotGrantedError', `this resource has no effect: ${rule}, so apply it there`)
  if (isSameEntry({ ...there, Meta: null }, { ...entry, Meta: null })) return `identical to the federation's provider`
  throw new NotSyncedError('OverriddenError', `the federation's different provider applies instead: ${rule}`)
}

/** Gives up this cluster's part in an entry, and deletes the entry if that was its last copy. */
export async function releaseEntry(entry: ConfigEntry, { place, client }: PrimaryAccess): Promise<void> {
  // A cluster that has lost its grant cannot take itself off the list, and does not inherit either.
  // Nor can it delete the denies that remain of an entry that it had inherited.
  const isRemnant = entry.Kind === 'service-intentions' && entry.Sources?.every((each) => each?.Action === 'deny')
  if ((isRemnant || !isManagedByThisCluster(entry, place)) && isBarred(place.datacenter, entry, place)) return
  const rest = withoutOwnCopy(entry, place)
  if (rest === undefined) await deleteConfigEntry(entry, place, client)
  else if (!isSameEntry(rest, entry)) await writeConfigEntry(rest, entry, place, client)
}
