/**
 * Custom resources as config entries of the primary datacenter: written when an object changes, put right when somebody has
 * changed the entry, taken out when the object is deleted.
 *
 * An entry that another datacenter or another tool made is never overwritten: the object's status names who has it. The
 * annotation `consul.hashicorp.com/migrate-entry: "true"` hands such an entry over.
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
  KUBERNETES,
  SOURCE_META,
} from '../definitions/custom-resources.ts'
import type { RepeatFilter } from './repeat-filter.ts'

export const FINALIZER = `finalizers.${GROUP}`
const MIGRATE = `${GROUP}/migrate-entry`

export interface ConfigEntriesDependencies {
  readonly api: KubeApi
  /** The client of a server here, with a token that may write entries in the primary. */
  readonly client: HttpClient
  readonly clock: Clock
  readonly log: Logger
  /** Holds back repeated messages about objects of this kind. */
  readonly repeatFilter: RepeatFilter
}

/** The datacenter whose objects are written, and the one that has the entries. */
export interface EntryDatacenters {
  readonly datacenter: string
  readonly primaryDatacenter: string
}

/** Why an object is not in the primary, in the words of Consul's own controller. */
type Reason = 'ConsulAgentError' | 'ExternallyManagedConfigError' | 'InvalidSpecError' | 'DuplicateError'

class NotSynced extends Error {
  readonly reason: Reason

  constructor(reason: Reason, message: string) {
    super(message)
    this.reason = reason
  }
}

/**
 * Makes the entries of one kind what its objects say, and the objects' status what is true.
 *
 * @param objects - all of the kind, in all namespaces
 * @throws what keeps an object from being written that may go by itself (no server, no primary); its status says it as well
 */
export async function keepEntries(
  kind: CustomResourceKind,
  objects: readonly CustomObject[],
  place: EntryDatacenters,
  dependencies: ConfigEntriesDependencies,
): Promise<void> {
  if (objects.length === 0) return
  const held = await heldEntries(kind, place, dependencies.client)
  const owners = new Map<string, CustomObject>()
  const failures: unknown[] = []
  for (const object of [...objects].sort(byAge)) {
    try {
      await keepEntry(kind, object, { place, dependencies, held, owners })
    } catch (error) {
      failures.push(error)
    }
  }
  if (failures.length > 0) throw failures[0]
}

interface Round {
  readonly place: EntryDatacenters
  readonly dependencies: ConfigEntriesDependencies
  readonly held: ReadonlyMap<string, ConfigEntry> | HanseError
  readonly owners: Map<string, CustomObject>
}

/** The entries of a kind by name, or why they cannot be read. */
export async function heldEntries(
  { entryKind }: Pick<CustomResourceKind, 'entryKind'>,
  { primaryDatacenter }: EntryDatacenters,
  client: HttpClient,
): Promise<Round['held']> {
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

async function keepEntry(kind: CustomResourceKind, object: CustomObject, round: Round): Promise<void> {
  const { place, dependencies, held, owners } = round
  try {
    const name = entryNameOf(kind, object)
    const owner = owners.get(name)
    // An object that was written once keeps its entry when a later release rejects its spec, and takes it along when it is deleted.
    const hasEntry = object.metadata.finalizers?.includes(FINALIZER) === true
    if (isDeleted(object)) {
      if (!hasEntry) return
      if (held instanceof HanseError) throw held
      const there = held.get(name)
      if (owner === undefined && there !== undefined && isOurs(there, place))
        await removeEntry(there, place, dependencies.client)
      return await letGo(kind, object, dependencies)
    }
    if (hasEntry && owner === undefined) owners.set(name, object)
    const entry = entryFor(kind, object, place)
    if (held instanceof HanseError) throw held
    const there = held.get(name)
    if (owner !== undefined) {
      const { namespace = '', name } = owner.metadata
      throw new NotSynced('DuplicateError', `${kind.kind} "${namespace}/${name}" is the same config entry and older`)
    }
    owners.set(name, object)
    await holdBack(kind, object, dependencies.api)
    if (there === undefined || entryHash(there) !== entryHash(entry)) {
      if (there !== undefined) refuseForeign(there, object, place)
      await writeEntry(entry, there, place, dependencies.client)
    }
    await tell(kind, object, synced(dependencies.clock), dependencies)
  } catch (error) {
    await tell(kind, object, notSynced(error, dependencies.clock), dependencies)
    // What only a person can put right is not tried again before the object changes.
    if (!(error instanceof NotSynced)) throw error
  }
}

/** @throws NotSynced */
function entryFor(kind: CustomResourceKind, object: CustomObject, { datacenter }: EntryDatacenters): ConfigEntry {
  const { name } = object.metadata
  try {
    if (kind.onlyName !== undefined && name !== kind.onlyName) {
      throw new NotSynced('InvalidSpecError', `metadata.name: must be "${kind.onlyName}"`)
    }
    return entryOf(kind, object, datacenter)
  } catch (error) {
    if (error instanceof NotSynced) throw error
    throw new NotSynced('InvalidSpecError', messageOf(error))
  }
}

function refuseForeign(there: ConfigEntry, { metadata }: CustomObject, place: EntryDatacenters): void {
  if (isOurs(there, place) || metadata.annotations?.[MIGRATE] === 'true') return
  const datacenter = there.Meta?.[DATACENTER_META]
  const message =
    there.Meta?.[SOURCE_META] === KUBERNETES && datacenter !== undefined
      ? `config entry managed in different datacenter: "${datacenter}"`
      : `config entry already exists in Consul and is not managed by Kubernetes; annotate with ${MIGRATE}: "true" to take it over`
  throw new NotSynced('ExternallyManagedConfigError', message)
}

/** Whether an entry was made of an object of this cluster. */
export const isOurs = ({ Meta }: ConfigEntry, { datacenter }: EntryDatacenters): boolean =>
  Meta?.[SOURCE_META] === KUBERNETES && (Meta[DATACENTER_META] ?? datacenter) === datacenter

/** Writes an entry over the version that is there. */
export async function writeEntry(
  entry: ConfigEntry,
  there: ConfigEntry | undefined,
  { primaryDatacenter }: EntryDatacenters,
  client: HttpClient,
): Promise<void> {
  // Only over the version that was compared: somebody else may write the entry at this moment.
  const query = { dc: primaryDatacenter, cas: there?.ModifyIndex ?? 0 }
  const written = await client.send('PUT', { path: '/v1/config', kind: bool }, { query, body: bodyOf(entry) })
  if (!written) throw new Error('the config entry was changed at the same moment')
}

export async function removeEntry(
  entry: ConfigEntry,
  { primaryDatacenter }: EntryDatacenters,
  client: HttpClient,
): Promise<void> {
  // Only the version whose owner was checked.
  const question = { path: `/v1/config/${entry.Kind}/${segment(nameOf(entry))}`, kind: bool }
  const deleted = await client.send('DELETE', question, { query: { dc: primaryDatacenter, cas: entry.ModifyIndex } })
  if (!deleted) throw new Error('the config entry was changed at the same moment')
}

/** Keeps Kubernetes from forgetting the object before its entry is gone. */
async function holdBack(kind: CustomResourceKind, { metadata }: CustomObject, api: KubeApi): Promise<void> {
  const { finalizers = [], resourceVersion } = metadata
  if (finalizers.includes(FINALIZER)) return
  await api.merge(kind, metadata, { metadata: { finalizers: [...finalizers, FINALIZER], resourceVersion } })
}

async function letGo(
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
  reason: error instanceof NotSynced ? error.reason : 'ConsulAgentError',
  message: messageOf(error),
  now: kubeTime(clock.wallMs()),
})

async function tell(
  kind: CustomResourceKind,
  { metadata, status }: CustomObject,
  { now, ...told }: NewCondition,
  { api, log, repeatFilter }: ConfigEntriesDependencies,
): Promise<void> {
  const { name, namespace } = metadata
  const before = status?.conditions?.find(({ type }) => type === 'Synced')
  const isSame =
    before?.status === told.status &&
    before.reason === told.reason &&
    (before.message === told.message || !repeatFilter.isDue(`${namespace}/${name}: ${told.message}`))
  if (isSame) return
  const lastTransitionTime = before?.status === told.status ? before.lastTransitionTime : now
  const lastSyncedTime = told.status === 'True' ? now : status?.lastSyncedTime
  if (told.status === 'False')
    log.warn('a custom resource is not synced', { kind: kind.kind, name, reason: told.message })
  await api.apply<CustomObject>(
    kind,
    {
      metadata: { name, ...(namespace === undefined ? {} : { namespace }) },
      status: {
        conditions: [{ type: 'Synced', ...told, lastTransitionTime }],
        ...(lastSyncedTime === undefined ? {} : { lastSyncedTime }),
      },
    },
    'status',
  )
}

const isDeleted = ({ metadata }: KubeObject): boolean => metadata.deletionTimestamp !== undefined

/** The oldest object of a name has the entry, a later one is told so; those that are deleted give way to all others. */
function byAge(a: CustomObject, b: CustomObject): number {
  if (isDeleted(a) !== isDeleted(b)) return isDeleted(a) ? 1 : -1
  return (a.metadata.creationTimestamp ?? '') < (b.metadata.creationTimestamp ?? '') ? -1 : 1
}
