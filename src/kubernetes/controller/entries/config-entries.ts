/**
 * Syncs custom resources to config entries in the primary datacenter: writes the entry when the custom resource
 * changes, corrects drift, and deletes the entry when the custom resource is deleted.
 *
 * Clusters with identical resources share the entry (entry-copies.ts). Different content, or an entry from another tool,
 * is a conflict that the status reports. The annotation `consul.hashicorp.com/migrate-entry: "true"` adopts such an entry.
 */

import {
  type Clock,
  type Defaults,
  errorMessageOf,
  foldCase,
  HanseError,
  type Logger,
  ObjectIdentityMemo,
  resolveDefaults,
} from '#base'
import { encodePathSegment, type HttpClient, nonNullList } from '#client'
import { any, configEntryToJson as bodyOf, bool, type ConfigEntry, configEntryName as nameOf } from '#codec'
import { copiesOf, decodeEntryValue, normalizeEntry } from '#mesh'
import type { KubeApi, KubeObject } from '../../api/kube-api.ts'
import { formatKubeTimestamp } from '../../api/resources.ts'
import {
  CONSUL_API_GROUP,
  type Condition,
  type CustomResourceKind,
  type CustomResourceObject,
  configEntryNameForResource,
} from '../../definitions/custom-resources.ts'
import { type DesiredConfigEntry, resourceKey } from '../../definitions/desired-entries.ts'
import { datacenterOfOwner, isNamedOwner, isVacantOwner, ownerNameOf } from '../../definitions/entry-owners.ts'
import { FLAT_SERVICE_NAMING, type ServiceNaming } from '../../definitions/naming.ts'
import { readFederationMembers } from '../federation/trust-api.ts'
import type { MessageDeduplicator } from '../repeat-filter.ts'
import {
  type ConfigEntryClaim,
  ConfigEntryOwnership,
  FINALIZER,
  hasFinalizer,
  isMarkedForDeletion,
} from './entry-claims.ts'
import {
  type FederationView,
  hasSameContent,
  isBarred,
  isForfeited,
  isSameEntry,
  type LocalAndPrimaryDatacenters,
  mayPredateTakeover,
  missingGrantOf,
  ownerOfEntry,
  rankOf,
  replacementFor,
  withOwnCopy,
  withoutOwnCopy,
} from './entry-copies.ts'
import {
  deleteLocalIntentions,
  findOverriddenAllow,
  type LocalOutcomes,
  syncLocalIntentions,
} from './local-intentions.ts'
import { writeOrKeepLastGood } from './rejected-edits.ts'
import { reasonToRetainUnqualifiedEntry } from './replaced-entries.ts'

const MIGRATE_ANNOTATION = `${CONSUL_API_GROUP}/migrate-entry`
const MAX_STATUS_NOTES = 5
/**
 * Matches the primary's error when a datacenter that joined by invitation writes a config entry without permission (see
 * `hanse federation grant`).
 */
const GRANT_REFUSAL = /Permission denied.*hanse federation grant/s

export interface ConfigEntriesDependencies {
  readonly api: KubeApi
  /** Client of a local server, with a token that can write config entries in the primary. */
  readonly client: HttpClient
  readonly clock: Clock
  readonly log: Logger
  /** Suppresses repeated messages about objects of this kind. */
  readonly repeatFilter: MessageDeduplicator
}

export type { LocalAndPrimaryDatacenters }

/** The release's settings that affect how entries are written. */
export interface ConfigEntriesOptions extends Pick<FederationView, 'needsGrants'> {
  readonly defaults: Defaults
  readonly isInvited: boolean
  /** Whether entries without a resource stay, because a restored cluster may not have its resources yet. */
  readonly keepsOrphans?: boolean
}

/** Reasons for `Synced=False`. All but the last are named as in Consul's controller. */
type Reason =
  | 'ConsulAgentError'
  | 'ExternallyManagedConfigError'
  | 'InvalidSpecError'
  | 'DuplicateError'
  | 'NotGrantedError'

class NotSyncedError extends Error {
  readonly reason: Reason

  constructor(reason: Reason, message: string) {
    super(message)
    this.reason = reason
  }
}

/**
 * Reconciles the config entries of one kind with their custom resources, and updates each object's status.
 *
 * @param objects - all objects of the kind, in all namespaces
 * @returns whether an old entry is still waiting to be deleted
 * @throws the first transient error (no server, no primary), which is also written to the object's status
 */
export async function reconcileConfigEntries(
  kind: CustomResourceKind,
  objects: readonly CustomResourceObject[],
  place: LocalAndPrimaryDatacenters,
  dependencies: ConfigEntriesDependencies,
  naming: ServiceNaming = FLAT_SERVICE_NAMING,
  options: ConfigEntriesOptions = { defaults: resolveDefaults(), isInvited: false, needsGrants: true },
): Promise<boolean> {
  const claims = new ConfigEntryOwnership(kind, objects, ownerNameOf(place), naming, options.keepsOrphans)
  const round = await beginRound({ kind, dependencies, claims, options }, place)
  const stored = round.held instanceof HanseError ? [] : [...round.held.values()]
  const isListed = (entry: ConfigEntry) => copiesOf(entry).includes(ownerNameOf(place))
  const abandoned = claims.abandoned(stored.filter((entry) => isManagedByThisCluster(entry, place) || isListed(entry)))
  const failures: unknown[] = []
  let isWaiting = false
  for (const claim of claims.all) {
    try {
      if (await reconcileResource(claim, abandoned.get(claim) ?? [], round)) isWaiting = true
    } catch (error) {
      failures.push(error)
    }
  }
  const leftovers = [
    ...(abandoned.get(undefined) ?? []).filter(isListed),
    ...stored.filter((entry) => isForfeited(entry, round.place) && !isListed(entry) && !claims.ownerOf(nameOf(entry))),
  ]
  for (const entry of leftovers) {
    // No resource is affected, and other entries may still depend on this one, so leave a failure to the next resync.
    await releaseEntry(entry, round).catch((error: unknown) => {
      const facts = { kind: entry.Kind, name: nameOf(entry), reason: errorMessageOf(error) }
      if (dependencies.repeatFilter.isDue(`${facts.name}: ${facts.reason}`))
        dependencies.log.warn('failed to release a config entry', facts)
    })
  }
  if (failures.length > 0) throw failures[0]
  return isWaiting
}

interface ReconcileContext {
  readonly kind: CustomResourceKind
  readonly place: FederationView
  readonly options: ConfigEntriesOptions
  readonly local: LocalOutcomes
  readonly dependencies: ConfigEntriesDependencies
  readonly held: ReadonlyMap<string, ConfigEntry> | HanseError
  readonly claims: ConfigEntryOwnership
  /** Whether a controller has synced the resource at hand to the same entries before. */
  readonly wasSynced?: boolean
}

/** Syncs the local intentions, which must not wait for the primary, and then reads the entries and the members. */
async function beginRound(
  given: Omit<ReconcileContext, 'place' | 'held' | 'local'>,
  datacenters: LocalAndPrimaryDatacenters,
): Promise<ReconcileContext> {
  const { kind, claims, options, dependencies } = given
  const { client } = dependencies
  const place = { ...datacenters, members: [], needsGrants: options.needsGrants }
  const isPrimary = place.datacenter === place.primaryDatacenter
  try {
    const hasLocal = options.isInvited && kind.entryKind === 'service-intentions'
    const local: LocalOutcomes = hasLocal
      ? await syncLocalIntentions(kind, claims, options.defaults.localIntentions, client)
      : new Map()
    if (claims.all.length === 0 && !isPrimary) return { ...given, place, local, held: new Map() }
    const held = await readStoredConfigEntries(kind, place, client)
    if (held instanceof HanseError) return { ...given, place, local, held }
    const isShared = (entry: ConfigEntry) =>
      copiesOf(entry).length > 0 ||
      datacenterOfOwner(ownerOfEntry(entry, place) ?? place.datacenter) !== place.datacenter
    const reply = !isPrimary || [...held.values()].some(isShared) ? await readFederationMembers(client) : undefined
    return { ...given, place: { ...place, members: reply?.Members ?? [] }, local, held }
  } catch (error) {
    if (error instanceof HanseError) return { ...given, place, local: new Map(), held: error }
    throw error
  }
}

/** Returns the stored config entries of a kind by case-folded name, or the error that prevented reading them. */
export async function readStoredConfigEntries(
  { entryKind }: Pick<CustomResourceKind, 'entryKind'>,
  { primaryDatacenter }: LocalAndPrimaryDatacenters,
  client: HttpClient,
): Promise<ReconcileContext['held']> {
  try {
    const question = { path: `/v1/config/${entryKind}`, kind: nonNullList(any) }
    const found = await client.get(question, { query: { dc: primaryDatacenter } })
    const entries = found.map((entry) => normalizeEntry(decodeEntryValue(entry)))
    return new Map(entries.map((entry) => [foldCase(nameOf(entry)), entry]))
  } catch (error) {
    if (error instanceof HanseError) return error
    throw error
  }
}

/**
 * Syncs one custom resource to its config entries.
 * @param abandoned - stored entries that this resource wrote earlier but that no resource defines any longer
 * @returns whether an abandoned entry is still waiting to be deleted
 */
async function reconcileResource(
  claim: ConfigEntryClaim,
  abandoned: readonly ConfigEntry[],
  round: ReconcileContext,
): Promise<boolean> {
  const { kind, dependencies, held, claims } = round
  const { object, rejection } = claim
  try {
    if (isMarkedForDeletion(object)) {
      if (!hasFinalizer(object)) return false
      if (held instanceof HanseError) throw held
      for (const entry of abandoned) await releaseEntry(entry, round)
      await removeFinalizer(kind, object, dependencies)
      return false
    }
    // A rejected resource keeps the entries that it wrote earlier, because traffic may depend on them.
    if (rejection !== undefined) throw new NotSyncedError('InvalidSpecError', rejection)
    if (held instanceof HanseError) {
      const isLocal = claim.entries.some(
        ({ name }) => claims.ownerOf(name) === claim && round.local.get(name) === 'stored',
      )
      throw isLocal
        ? new Error(`${held.message}; this version already applies to the pods of "${round.place.datacenter}"`)
        : held
    }
    const wasSynced = Boolean(object.status?.lastSyncedTime) && abandoned.length === 0
    const notes = await writeEntries(claim, held, { ...round, wasSynced })
    // Delete the old entries only after their replacements have been stored.
    const kept: string[] = []
    for (const entry of abandoned) kept.push(...(await removeReplacedEntry(entry, claim, round)))
    await updateStatus(kind, object, synced([...notes, ...claim.warnings, ...kept], dependencies.clock), dependencies)
    return kept.length > 0
  } catch (thrown) {
    const error = classified(thrown)
    await updateStatus(kind, object, notSynced(error, dependencies.clock), dependencies)
    // Errors that need user action are not retried until the object changes.
    if (!(error instanceof NotSyncedError)) throw error
    return false
  }
}

/** A write that the primary denied is not retried. If permission is granted later, the periodic resync writes the entry. */
const classified = (error: unknown): unknown =>
  error instanceof HanseError && GRANT_REFUSAL.test(error.message)
    ? new NotSyncedError('NotGrantedError', error.message)
    : error

/**
 * Writes a custom resource's config entries. If one write fails, the remaining entries are still written.
 * @returns notes for the status
 */
async function writeEntries(
  claim: ConfigEntryClaim,
  held: ReadonlyMap<string, ConfigEntry>,
  round: ReconcileContext,
): Promise<ReadonlySet<string>> {
  const { kind, dependencies, claims } = round
  const notes = new Set<string>()
  const { object, entries } = claim
  if (entries.some(({ name }) => claims.ownerOf(name) === claim)) await addFinalizer(kind, object, dependencies.api)
  const write = async ({ name, entry, isAlias }: DesiredConfigEntry) => {
    const owner = claims.ownerOf(name)
    if (entry === undefined || owner === undefined) return
    if (owner !== claim) {
      if (isAlias && entries.length > 1) return
      const message = `the older ${kind.kind} "${resourceKey(owner)}" defines the same config entry`
      throw new NotSyncedError('DuplicateError', message)
    }
    const note = await syncEntry(entry, held, object, round)
    if (note !== undefined) notes.add(note)
  }
  const failures: unknown[] = []
  for (const desired of entries) await write(desired).catch((error: unknown) => failures.push(error))
  // Throw a transient error if there is one, because the caller retries only transient errors.
  if (failures.length > 0) throw failures.find((error) => !(error instanceof NotSyncedError)) ?? failures[0]
  return notes
}

/** Syncs one entry to the primary, and combines the result with that of the local intentions. @returns a note for the status */
async function syncEntry(
  entry: ConfigEntry,
  held: ReadonlyMap<string, ConfigEntry>,
  object: CustomResourceObject,
  round: ReconcileContext,
): Promise<string | undefined> {
  const there = held.get(foldCase(nameOf(entry)))
  const local = round.local.get(nameOf(entry))
  try {
    const note = await syncToPrimary(entry, there, object, round)
    if (typeof local === 'object' && 'enforcedFrom' in local) throw conflict(local.enforcedFrom, round.place, false)
    // The primary has the current version, which an outdated local one must not widen.
    if (typeof local === 'object') await deleteLocalIntentions(nameOf(entry), round.dependencies.client)
    return note
  } catch (thrown) {
    const error = classified(thrown)
    if (local === undefined || !(error instanceof NotSyncedError)) throw error
    if (local !== 'stored') throw 'error' in local ? local.error : conflict(local.enforcedFrom, round.place, false)
    const scope = `applies only to calls into the pods of "${round.place.datacenter}", and the primary's denies take precedence`
    if (there !== undefined) throw new NotSyncedError(error.reason, `${error.message}; this version ${scope}`)
    const note = `without \`hanse federation grant\`, this resource ${scope}`
    const overridden = findOverriddenAllow(entry, held, round.place.datacenter)
    if (overridden === undefined) return note
    throw new NotSyncedError(error.reason, `${note}: ${overridden}. Apply the resource in the primary's cluster too`)
  }
}

/**
 * Whether an entry needs no annotation to be adopted. With flat names, the entries of the cluster that runs the servers
 * look like those of Consul's controller, so a new resource must not change them.
 */
const isAdoptable = (stored: ConfigEntry, desired: ConfigEntry, { place, wasSynced }: ReconcileContext): boolean =>
  isVacantOwner(ownerOfEntry(stored, place) ?? '') ||
  (mayPredateTakeover(stored, place) && (wasSynced || hasSameContent(stored, desired)))

async function syncToPrimary(
  entry: ConfigEntry,
  there: ConfigEntry | undefined,
  object: CustomResourceObject,
  round: ReconcileContext,
): Promise<string | undefined> {
  const { place, options, dependencies } = round
  const write = (next: ConfigEntry) => writeConfigEntry(next, there, place, dependencies.client)
  const missingGrant = missingGrantOf(place.datacenter, entry, place)
  const owner = there && ownerOfEntry(there, place)
  const adopts = object.metadata.annotations?.[MIGRATE_ANNOTATION] === 'true'
  const self = ownerNameOf(place)
  const isListed = there !== undefined && copiesOf(there).includes(self)
  const alsoListed: string[] = []
  if (there !== undefined && owner !== self && !(missingGrant === undefined && isAdoptable(there, entry, round))) {
    if (hasSameContent(there, entry)) {
      if (missingGrant !== undefined) return `identical to the resource in "${owner}", which manages the config entry`
      if (!isListed) await write(withOwnCopy(there, place))
      return undefined
    }
    // Without a higher rank, a listed cluster does not adopt: it would undo every edit that has not reached it yet.
    const outranks = rankOf(self, place) > rankOf(owner ?? '', place)
    const mayReplace = outranks
      ? adopts || isListed || (owner !== undefined && options.defaults.localIntentions && isBarred(owner, there, place))
      : adopts && !isListed
    if (!mayReplace)
      throw conflict(owner, place, outranks || (!isListed && place.datacenter === place.primaryDatacenter))
    // Listing the previous owner keeps it from adopting the entry back. Consul's controller would never leave the list.
    const isContested = owner && ((adopts && isListed) || [owner, self].some(isNamedOwner))
    if (isContested && !mayPredateTakeover(there, place)) alsoListed.push(owner)
  }
  const next = there === undefined ? entry : replacementFor(there, entry, place, alsoListed)
  if (there !== undefined && isSameEntry(there, next)) return undefined
  if (missingGrant !== undefined) throw new NotSyncedError('NotGrantedError', `Permission denied: ${missingGrant}`)
  await writeOrKeepLastGood(next, there, options.defaults.narrowsOnRejectedEdit && (owner === self || isListed), write)
  return undefined
}

/** Gives up this cluster's part in an entry, and deletes the entry if that was its last copy. */
async function releaseEntry(entry: ConfigEntry, { place, dependencies: { client } }: ReconcileContext): Promise<void> {
  // A cluster that has lost its grant cannot take itself off the list, and does not inherit either.
  // Nor can it delete the denies that remain of an entry that it had inherited.
  const isRemnant = entry.Kind === 'service-intentions' && entry.Sources?.every((each) => each?.Action === 'deny')
  if ((isRemnant || !isManagedByThisCluster(entry, place)) && isBarred(place.datacenter, entry, place)) return
  const rest = withoutOwnCopy(entry, place)
  await (rest === undefined ? deleteConfigEntry(entry, place, client) : writeConfigEntry(rest, entry, place, client))
}

/**
 * Deletes a custom resource's old config entry after the entry's name has changed. The servers reject the deletion
 * while other entries depend on the entry, so retrying eventually deletes all old entries in dependency order.
 *
 * @returns why the entry is kept for now; empty if it is deleted
 */
async function removeReplacedEntry(
  entry: ConfigEntry,
  { object, entries }: ConfigEntryClaim,
  round: ReconcileContext,
): Promise<readonly string[]> {
  const { kind, dependencies } = round
  const name = nameOf(entry)
  const kept = (reason: string) => [`the old config entry "${name}" is not deleted yet: ${reason}`]
  try {
    const isFlatName = foldCase(name) === foldCase(configEntryNameForResource(kind, object)) && name !== '*'
    const replacements = entries.map((each) => each.name)
    const use = isFlatName ? await reasonToRetainUnqualifiedEntry(name, replacements, dependencies.client) : undefined
    if (use !== undefined) return kept(use)
    await releaseEntry(entry, round)
    return []
  } catch (error) {
    if (!(error instanceof HanseError)) throw error
    return kept(errorMessageOf(error))
  }
}

function conflict(owner: string | undefined, place: LocalAndPrimaryDatacenters, canOverride: boolean): NotSyncedError {
  const scope = datacenterOfOwner(owner ?? '') === place.datacenter ? 'cluster' : 'datacenter'
  const override = canOverride ? `. To enforce this one, annotate it with ${MIGRATE_ANNOTATION}: "true"` : ''
  const message =
    owner !== undefined
      ? `config entry managed in different ${scope}: "${owner}". The resource in "${ownerNameOf(place)}" differs from the one in "${owner}": make them identical, or delete one${override}`
      : `config entry already exists in Consul and is not managed by Kubernetes; annotate with ${MIGRATE_ANNOTATION}: "true" to take it over`
  return new NotSyncedError('ExternallyManagedConfigError', message)
}

/** Whether an entry was created from a custom resource in this cluster. */
export const isManagedByThisCluster = (entry: ConfigEntry, place: LocalAndPrimaryDatacenters): boolean =>
  ownerOfEntry(entry, place) === ownerNameOf(place)

/** Writes a config entry with check-and-set against the stored entry's ModifyIndex. */
export async function writeConfigEntry(
  entry: ConfigEntry,
  there: ConfigEntry | undefined,
  { primaryDatacenter }: LocalAndPrimaryDatacenters,
  client: HttpClient,
): Promise<void> {
  // Use check-and-set, because another client may be writing the entry concurrently.
  const query = { dc: primaryDatacenter, cas: there?.ModifyIndex ?? 0 }
  const written = await client.send('PUT', { path: '/v1/config', kind: bool }, { query, body: bodyOf(entry) })
  if (!written) throw new Error('the config entry was modified concurrently')
}

export async function deleteConfigEntry(
  entry: ConfigEntry,
  { primaryDatacenter }: LocalAndPrimaryDatacenters,
  client: HttpClient,
): Promise<void> {
  // Use check-and-set, so that the entry is not deleted if it has changed since its owner was checked.
  const question = { path: `/v1/config/${entry.Kind}/${encodePathSegment(nameOf(entry))}`, kind: bool }
  const deleted = await client.send('DELETE', question, { query: { dc: primaryDatacenter, cas: entry.ModifyIndex } })
  if (!deleted) throw new Error('the config entry was modified concurrently')
}

/** Adds the finalizer, so that Kubernetes does not remove the custom resource before its config entry is deleted. */
async function addFinalizer(kind: CustomResourceKind, { metadata }: CustomResourceObject, api: KubeApi): Promise<void> {
  const { finalizers = [], resourceVersion } = metadata
  if (finalizers.includes(FINALIZER)) return
  await api.merge(kind, metadata, { metadata: { finalizers: [...finalizers, FINALIZER], resourceVersion } })
}

async function removeFinalizer(
  kind: CustomResourceKind,
  { metadata }: KubeObject,
  { api }: ConfigEntriesDependencies,
): Promise<void> {
  const { finalizers = [], resourceVersion } = metadata
  if (!finalizers.includes(FINALIZER)) return
  const others = finalizers.filter((finalizer) => finalizer !== FINALIZER)
  await api.merge(kind, metadata, { metadata: { finalizers: others, resourceVersion } })
}

type NewCondition = Pick<Condition, 'status' | 'reason' | 'message'> & { readonly now: string }

const synced = (notes: readonly string[], clock: Clock): NewCondition => ({
  status: 'True',
  reason: '',
  message: notes.slice(0, MAX_STATUS_NOTES).join('; '),
  now: formatKubeTimestamp(clock.wallMs()),
})
const notSynced = (error: unknown, clock: Clock): NewCondition => ({
  status: 'False',
  reason: error instanceof NotSyncedError ? error.reason : 'ConsulAgentError',
  message: errorMessageOf(error),
  now: formatKubeTimestamp(clock.wallMs()),
})

/** The kinds whose CRD lacks `observedGeneration`, because it is Consul's or that of an earlier release. */
const kindsWithoutGeneration = new ObjectIdentityMemo<Set<CustomResourceKind>>()

async function updateStatus(
  kind: CustomResourceKind,
  { metadata, status }: CustomResourceObject,
  { now, ...condition }: NewCondition,
  { api, log, repeatFilter }: ConfigEntriesDependencies,
): Promise<void> {
  const { name, namespace } = metadata
  const before = status?.conditions?.find(({ type }) => type === 'Synced')
  const withoutField = kindsWithoutGeneration.get([api], () => new Set())
  const observedGeneration = withoutField.has(kind) ? undefined : metadata.generation
  const isSame =
    before?.status === condition.status &&
    (observedGeneration === undefined || before.observedGeneration === observedGeneration) &&
    before.reason === condition.reason &&
    (before.message === condition.message ||
      // Only server errors are throttled, because their text may differ with each retry.
      (condition.reason === 'ConsulAgentError' && !repeatFilter.isDue(`${namespace}/${name}: ${condition.message}`)))
  if (isSame) return
  const lastTransitionTime = before?.status === condition.status ? before.lastTransitionTime : now
  const lastSyncedTime = condition.status === 'True' ? now : status?.lastSyncedTime
  if (condition.status === 'False')
    log.warn('failed to sync a custom resource', { kind: kind.kind, name, reason: condition.message })
  const apply = (generation: Pick<Condition, 'observedGeneration'>) =>
    api.apply<CustomResourceObject>(
      kind,
      {
        metadata: { name, ...(namespace === undefined ? {} : { namespace }) },
        status: {
          conditions: [{ type: 'Synced', ...condition, lastTransitionTime, ...generation }],
          ...(lastSyncedTime === undefined ? {} : { lastSyncedTime }),
        },
      },
      'status',
    )
  if (observedGeneration === undefined) return void (await apply({}))
  try {
    const applied = await apply({ observedGeneration })
    if (applied.status?.conditions?.[0]?.observedGeneration === undefined) withoutField.add(kind)
  } catch (error) {
    if (!errorMessageOf(error).includes('observedGeneration')) throw error
    withoutField.add(kind)
    await apply({})
  }
}
