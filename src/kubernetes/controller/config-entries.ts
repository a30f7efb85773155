/**
 * Syncs custom resources to config entries in the primary datacenter: writes the entry when the custom resource
 * changes, corrects drift, and deletes the entry when the custom resource is deleted.
 *
 * An entry created by another datacenter or tool is never overwritten; the custom resource's status then names the
 * entry's owner. The annotation `consul.hashicorp.com/migrate-entry: "true"` adopts such an entry.
 */
import { type Clock, HanseError, type Logger, messageOf } from '#base'
import { type HttpClient, listOf, segment } from '#client'
import { any, configEntryToJson as bodyOf, bool, type ConfigEntry, configEntryName as nameOf } from '#codec'
import { entryFromValue, entryHash, normalizeEntry } from '#mesh'
import type { KubeApi, KubeObject } from '../api/kube-api.ts'
import { kubeTime } from '../api/resources.ts'
import {
  type Condition,
  type CustomObject,
  type CustomResourceKind,
  DATACENTER_META,
  entryNameOf,
  entryOf,
  GROUP,
  KUBERNETES_SOURCE,
  SOURCE_META,
} from '../definitions/custom-resources.ts'
import type { RepeatFilter } from './repeat-filter.ts'

export const FINALIZER = `finalizers.${GROUP}`
const MIGRATE_ANNOTATION = `${GROUP}/migrate-entry`

export interface ConfigEntriesDependencies {
  readonly api: KubeApi
  /** Client of a local server, with a token that can write config entries in the primary. */
  readonly client: HttpClient
  readonly clock: Clock
  readonly log: Logger
  /** Suppresses repeated messages about objects of this kind. */
  readonly repeatFilter: RepeatFilter
}

/** The local datacenter, and the primary that stores the config entries. */
export interface EntryDatacenters {
  readonly datacenter: string
  readonly primaryDatacenter: string
}

/** Reasons for `Synced=False`, named as in Consul's controller. */
type Reason = 'ConsulAgentError' | 'ExternallyManagedConfigError' | 'InvalidSpecError' | 'DuplicateError'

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
 * @throws the first transient error (no server, no primary), which is also written to the object's status
 */
export async function reconcileConfigEntries(
  kind: CustomResourceKind,
  objects: readonly CustomObject[],
  place: EntryDatacenters,
  dependencies: ConfigEntriesDependencies,
): Promise<void> {
  if (objects.length === 0) return
  const held = await readStoredEntries(kind, place, dependencies.client)
  const owners = new Map<string, CustomObject>()
  const failures: unknown[] = []
  for (const object of [...objects].sort(byAge)) {
    try {
      await reconcileEntry(kind, object, { place, dependencies, held, owners })
    } catch (error) {
      failures.push(error)
    }
  }
  if (failures.length > 0) throw failures[0]
}

interface ReconcileContext {
  readonly place: EntryDatacenters
  readonly dependencies: ConfigEntriesDependencies
  readonly held: ReadonlyMap<string, ConfigEntry> | HanseError
  readonly owners: Map<string, CustomObject>
}

/** Returns the stored config entries of a kind by name, or the error that prevented reading them. */
export async function readStoredEntries(
  { entryKind }: Pick<CustomResourceKind, 'entryKind'>,
  { primaryDatacenter }: EntryDatacenters,
  client: HttpClient,
): Promise<ReconcileContext['held']> {
  try {
    const question = { path: `/v1/config/${entryKind}`, kind: listOf(any) }
    const found = await client.get(question, { query: { dc: primaryDatacenter } })
    const entries = found.map((entry) => normalizeEntry(entryFromValue(entry)))
    return new Map(entries.map((entry) => [nameOf(entry), entry]))
  } catch (error) {
    if (error instanceof HanseError) return error
    throw error
  }
}

async function reconcileEntry(kind: CustomResourceKind, object: CustomObject, round: ReconcileContext): Promise<void> {
  const { place, dependencies, held, owners } = round
  try {
    const name = entryNameOf(kind, object)
    const owner = owners.get(name)
    // A custom resource that was synced once still owns its config entry, even if a later Hanse version rejects the
    // resource's spec. Deleting the resource must then still delete the entry.
    const hasEntry = object.metadata.finalizers?.includes(FINALIZER) === true
    if (isDeleted(object)) {
      if (!hasEntry) return
      if (held instanceof HanseError) throw held
      const there = held.get(name)
      if (owner === undefined && there !== undefined && isManagedByThisCluster(there, place))
        await removeEntry(there, place, dependencies.client)
      return await removeFinalizer(kind, object, dependencies)
    }
    if (hasEntry && owner === undefined) owners.set(name, object)
    const entry = entryFor(kind, object, place)
    if (held instanceof HanseError) throw held
    const there = held.get(name)
    if (owner !== undefined) {
      const { namespace = '', name } = owner.metadata
      throw new NotSyncedError(
        'DuplicateError',
        `the older ${kind.kind} "${namespace}/${name}" defines the same config entry`,
      )
    }
    owners.set(name, object)
    await addFinalizer(kind, object, dependencies.api)
    if (there === undefined || entryHash(there) !== entryHash(entry)) {
      if (there !== undefined) assertOwned(there, object, place)
      await writeEntry(entry, there, place, dependencies.client)
    }
    await updateStatus(kind, object, synced(dependencies.clock), dependencies)
  } catch (error) {
    await updateStatus(kind, object, notSynced(error, dependencies.clock), dependencies)
    // Errors that need user action are not retried until the object changes.
    if (!(error instanceof NotSyncedError)) throw error
  }
}

/** @throws NotSyncedError */
function entryFor(kind: CustomResourceKind, object: CustomObject, { datacenter }: EntryDatacenters): ConfigEntry {
  const { name } = object.metadata
  try {
    if (kind.onlyName !== undefined && name !== kind.onlyName) {
      throw new NotSyncedError('InvalidSpecError', `metadata.name: must be "${kind.onlyName}"`)
    }
    return entryOf(kind, object, datacenter)
  } catch (error) {
    if (error instanceof NotSyncedError) throw error
    throw new NotSyncedError('InvalidSpecError', messageOf(error))
  }
}

function assertOwned(there: ConfigEntry, { metadata }: CustomObject, place: EntryDatacenters): void {
  if (isManagedByThisCluster(there, place) || metadata.annotations?.[MIGRATE_ANNOTATION] === 'true') return
  const datacenter = there.Meta?.[DATACENTER_META]
  const message =
    there.Meta?.[SOURCE_META] === KUBERNETES_SOURCE && datacenter !== undefined
      ? `config entry managed in different datacenter: "${datacenter}"`
      : `config entry already exists in Consul and is not managed by Kubernetes; annotate with ${MIGRATE_ANNOTATION}: "true" to take it over`
  throw new NotSyncedError('ExternallyManagedConfigError', message)
}

/** Whether an entry was created from a custom resource in this cluster. */
export const isManagedByThisCluster = ({ Meta }: ConfigEntry, { datacenter }: EntryDatacenters): boolean =>
  Meta?.[SOURCE_META] === KUBERNETES_SOURCE && (Meta[DATACENTER_META] ?? datacenter) === datacenter

/** Writes a config entry with check-and-set against the stored entry's ModifyIndex. */
export async function writeEntry(
  entry: ConfigEntry,
  there: ConfigEntry | undefined,
  { primaryDatacenter }: EntryDatacenters,
  client: HttpClient,
): Promise<void> {
  // Use check-and-set, because another client may be writing the entry concurrently.
  const query = { dc: primaryDatacenter, cas: there?.ModifyIndex ?? 0 }
  const written = await client.send('PUT', { path: '/v1/config', kind: bool }, { query, body: bodyOf(entry) })
  if (!written) throw new Error('the config entry was modified concurrently')
}

export async function removeEntry(
  entry: ConfigEntry,
  { primaryDatacenter }: EntryDatacenters,
  client: HttpClient,
): Promise<void> {
  // Use check-and-set, so that the entry is not deleted if it has changed since its owner was checked.
  const question = { path: `/v1/config/${entry.Kind}/${segment(nameOf(entry))}`, kind: bool }
  const deleted = await client.send('DELETE', question, { query: { dc: primaryDatacenter, cas: entry.ModifyIndex } })
  if (!deleted) throw new Error('the config entry was modified concurrently')
}

/** Adds the finalizer, so that Kubernetes does not remove the custom resource before its config entry is deleted. */
async function addFinalizer(kind: CustomResourceKind, { metadata }: CustomObject, api: KubeApi): Promise<void> {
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

const synced = (clock: Clock): NewCondition => ({
  status: 'True',
  reason: '',
  message: '',
  now: kubeTime(clock.wallMs()),
})
const notSynced = (error: unknown, clock: Clock): NewCondition => ({
  status: 'False',
  reason: error instanceof NotSyncedError ? error.reason : 'ConsulAgentError',
  message: messageOf(error),
  now: kubeTime(clock.wallMs()),
})

async function updateStatus(
  kind: CustomResourceKind,
  { metadata, status }: CustomObject,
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
  await api.apply<CustomObject>(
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

const isDeleted = ({ metadata }: KubeObject): boolean => metadata.deletionTimestamp !== undefined

/**
 * Sorts custom resources oldest first, with those being deleted last. The first resource with a given name owns the
 * config entry; later resources are reported as duplicates.
 */
function byAge(a: CustomObject, b: CustomObject): number {
  if (isDeleted(a) !== isDeleted(b)) return isDeleted(a) ? 1 : -1
  return (a.metadata.creationTimestamp ?? '') < (b.metadata.creationTimestamp ?? '') ? -1 : 1
}
