/**
 * Syncs custom resources to config entries in the primary datacenter: writes the entry when the custom resource
 * changes, corrects drift, and deletes the entry when the custom resource is deleted.
 *
 * An entry created by another datacenter or tool is never overwritten; the custom resource's status then names the
 * entry's owner. The annotation `consul.hashicorp.com/migrate-entry: "true"` adopts such an entry.
 */
import { type Clock, errorMessageOf, foldCase, HanseError, type Logger } from '#base'
import { encodePathSegment, type HttpClient, nonNullList } from '#client'
import { any, configEntryToJson as bodyOf, bool, type ConfigEntry, configEntryName as nameOf } from '#codec'
import { decodeEntryValue, entryHash, normalizeEntry } from '#mesh'
import type { KubeApi, KubeObject } from '../../api/kube-api.ts'
import { formatKubeTimestamp } from '../../api/resources.ts'
import {
  CONSUL_API_GROUP,
  type Condition,
  type CustomResourceKind,
  type CustomResourceObject,
  configEntryNameForResource,
  EXTERNAL_SOURCE_KUBERNETES,
  EXTERNAL_SOURCE_META_KEY,
  SOURCE_DATACENTER_META_KEY,
} from '../../definitions/custom-resources.ts'
import { type DesiredConfigEntry, resourceKey } from '../../definitions/desired-entries.ts'
import { FLAT_SERVICE_NAMING, type ServiceNaming } from '../../definitions/naming.ts'
import type { MessageDeduplicator } from '../repeat-filter.ts'
import {
  type ConfigEntryClaim,
  ConfigEntryOwnership,
  FINALIZER,
  hasFinalizer,
  isMarkedForDeletion,
} from './entry-claims.ts'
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

/** The local datacenter, and the primary that stores the config entries. */
export interface LocalAndPrimaryDatacenters {
  readonly datacenter: string
  readonly primaryDatacenter: string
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
): Promise<boolean> {
  if (objects.length === 0) return false
  const held = await readStoredConfigEntries(kind, place, dependencies.client)
  const claims = new ConfigEntryOwnership(kind, objects, place.datacenter, naming)
  const stored = held instanceof HanseError ? [] : [...held.values()]
  const abandoned = claims.abandoned(stored.filter((entry) => isManagedByThisCluster(entry, place)))
  const round = { kind, place, dependencies, held, claims }
  const failures: unknown[] = []
  let isWaiting = false
  for (const claim of claims.all) {
    try {
      if (await reconcileResource(claim, abandoned.get(claim) ?? [], round)) isWaiting = true
    } catch (error) {
      failures.push(error)
    }
  }
  if (failures.length > 0) throw failures[0]
  return isWaiting
}

interface ReconcileContext {
  readonly kind: CustomResourceKind
  readonly place: LocalAndPrimaryDatacenters
  readonly dependencies: ConfigEntriesDependencies
  readonly held: ReadonlyMap<string, ConfigEntry> | HanseError
  readonly claims: ConfigEntryOwnership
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
  const { kind, place, dependencies, held } = round
  const { object, rejection } = claim
  try {
    if (isMarkedForDeletion(object)) {
      if (!hasFinalizer(object)) return false
      if (held instanceof HanseError) throw held
      for (const entry of abandoned) await deleteConfigEntry(entry, place, dependencies.client)
      await removeFinalizer(kind, object, dependencies)
      return false
    }
    // A rejected resource keeps the entries that it wrote earlier, because traffic may depend on them.
    if (rejection !== undefined) throw new NotSyncedError('InvalidSpecError', rejection)
    if (held instanceof HanseError) throw held
    await writeEntries(claim, held, round)
    // Delete the old entries only after their replacements have been stored.
    const kept: string[] = []
    for (const entry of abandoned) kept.push(...(await removeReplacedEntry(entry, claim, round)))
    await updateStatus(kind, object, synced([...claim.warnings, ...kept], dependencies.clock), dependencies)
    return kept.length > 0
  } catch (thrown) {
    // Do not retry a write that the primary denied. If permission is granted later, the periodic resync writes the
    // entry.
    const isDenied = thrown instanceof HanseError && GRANT_REFUSAL.test(thrown.message)
    const error = isDenied ? new NotSyncedError('NotGrantedError', thrown.message) : thrown
    await updateStatus(kind, object, notSynced(error, dependencies.clock), dependencies)
    // Errors that need user action are not retried until the object changes.
    if (!(error instanceof NotSyncedError)) throw error
    return false
  }
}

/** Writes a custom resource's config entries. If one write fails, the remaining entries are still written. */
async function writeEntries(
  claim: ConfigEntryClaim,
  held: ReadonlyMap<string, ConfigEntry>,
  round: ReconcileContext,
): Promise<void> {
  const { kind, place, dependencies, claims } = round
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
    const there = held.get(foldCase(name))
    if (there !== undefined && entryHash(there) === entryHash(entry)) return
    if (there !== undefined) assertOwned(there, object, place)
    await writeConfigEntry(entry, there, place, dependencies.client)
  }
  const failures: unknown[] = []
  for (const desired of entries) await write(desired).catch((error: unknown) => failures.push(error))
  // Throw a transient error if there is one, because the caller retries only transient errors.
  if (failures.length > 0) throw failures.find((error) => !(error instanceof NotSyncedError)) ?? failures[0]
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
  { kind, place, dependencies: { client } }: ReconcileContext,
): Promise<readonly string[]> {
  const name = nameOf(entry)
  const kept = (reason: string) => [`the old config entry "${name}" is not deleted yet: ${reason}`]
  try {
    const isFlatName = foldCase(name) === foldCase(configEntryNameForResource(kind, object)) && name !== '*'
    const replacements = entries.map((each) => each.name)
    const use = isFlatName ? await reasonToRetainUnqualifiedEntry(name, replacements, client) : undefined
    if (use !== undefined) return kept(use)
    await deleteConfigEntry(entry, place, client)
    return []
  } catch (error) {
    if (!(error instanceof HanseError)) throw error
    return kept(errorMessageOf(error))
  }
}

function assertOwned(there: ConfigEntry, { metadata }: CustomResourceObject, place: LocalAndPrimaryDatacenters): void {
  if (isManagedByThisCluster(there, place) || metadata.annotations?.[MIGRATE_ANNOTATION] === 'true') return
  const datacenter = there.Meta?.[SOURCE_DATACENTER_META_KEY]
  const message =
    there.Meta?.[EXTERNAL_SOURCE_META_KEY] === EXTERNAL_SOURCE_KUBERNETES && datacenter !== undefined
      ? `config entry managed in different datacenter: "${datacenter}"`
      : `config entry already exists in Consul and is not managed by Kubernetes; annotate with ${MIGRATE_ANNOTATION}: "true" to take it over`
  throw new NotSyncedError('ExternallyManagedConfigError', message)
}

/** Whether an entry was created from a custom resource in this cluster. */
export const isManagedByThisCluster = ({ Meta }: ConfigEntry, { datacenter }: LocalAndPrimaryDatacenters): boolean =>
  Meta?.[EXTERNAL_SOURCE_META_KEY] === EXTERNAL_SOURCE_KUBERNETES &&
  (Meta[SOURCE_DATACENTER_META_KEY] ?? datacenter) === datacenter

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

async function updateStatus(
  kind: CustomResourceKind,
  { metadata, status }: CustomResourceObject,
  { now, ...condition }: NewCondition,
  { api, log, repeatFilter }: ConfigEntriesDependencies,
): Promise<void> {
  const { name, namespace } = metadata
  const before = status?.conditions?.find(({ type }) => type === 'Synced')
  const isSame =
    before?.status === condition.status &&
    before.reason === condition.reason &&
    (before.message === condition.message || !repeatFilter.isDue(`${namespace}/${name}: ${condition.message}`))
  if (isSame) return
  const lastTransitionTime = before?.status === condition.status ? before.lastTransitionTime : now
  const lastSyncedTime = condition.status === 'True' ? now : status?.lastSyncedTime
  if (condition.status === 'False')
    log.warn('failed to sync a custom resource', { kind: kind.kind, name, reason: condition.message })
  await api.apply<CustomResourceObject>(
    kind,
    {
      metadata: { name, ...(namespace === undefined ? {} : { namespace }) },
      status: {
        conditions: [{ type: 'Synced', ...condition, lastTransitionTime }],
        ...(lastSyncedTime === undefined ? {} : { lastSyncedTime }),
      },
    },
    'status',
  )
}
