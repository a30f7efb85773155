/**
 * The entries that a datacenter applies: a resource governs its own cluster; where a cluster has none, the federation's
 * entry applies; the federation's denies always hold (docs/decisions/0029-shared-resources.md).
 */
import { isDeepStrictEqual } from 'node:util'
import { foldCase, matchingIntentionPatterns, ObjectIdentityMemo } from '#base'
import {
  type ConfigEntry,
  type ConfigEntryKind,
  type ConfigEntryOfKind,
  configEntryName,
  type LocalEntry,
  type ServiceDefaults,
  type ServiceIntentions,
} from '#codec'
import { destinationNamespaceOf } from '../destinations.ts'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { bindingIntentions } from '../intentions/forfeited.ts'
import { mergeLocalIntentions, restrictsCaller } from '../intentions/local.ts'
import { findOverlappingRival, type Guard, withDestinationOf, withoutBypasses, withoutBypassesOf } from './bypasses.ts'
import { contentDigest } from './origin.ts'
import { otherNamesOf, type PodSidecars } from './pod-names.ts'
import { enforcedRecord, LOCAL_KINDS, withPendingPublication } from './records.ts'

/** The federation's entries and the local ones, as one datacenter has them. */
export interface EntryLayers {
  readonly replicas: ConfigEntrySource
  readonly local: {
    get(kind: ConfigEntryKind, name: string): readonly LocalEntry[]
    ofKind(kind: ConfigEntryKind): readonly LocalEntry[]
  }
  /** Whether the primary accepts this datacenter's writes of an entry. */
  mayPublish(entry: ConfigEntry): boolean
  /** Returns the datacenter's pods of a service. */
  podsOf(service: string): readonly PodSidecars[]
}

/** An entry as a datacenter applies it. */
export interface ResolvedEntry {
  readonly entry: ConfigEntry
  /** Undefined if the federation's entry applies. */
  readonly record: LocalEntry | undefined
  /** The parts of the record that are not in effect. */
  readonly problems: readonly string[]
}

type Merged = Omit<ResolvedEntry, 'record'>

const NO_PROBLEMS: readonly string[] = []
const ABSENT = {}
const merges = new ObjectIdentityMemo<ResolvedEntry>()

/** Returns the federation's entry as it binds this datacenter. */
export function bindingEntry<K extends ConfigEntryKind>(layers: EntryLayers, kind: K, name: string) {
  const entry = withPendingPublication(layers.local.get(kind, name), layers.replicas.get(kind, name), layers.mayPublish)
  // The cast is safe: the records of a kind hold entries of that kind.
  return entry as ConfigEntryOfKind<K> | undefined
}

const bindingIntentionsFor = (layers: EntryLayers, service: string) =>
  matchingIntentionPatterns(service).map((name) => bindingEntry(layers, 'service-intentions', name))

const restrictsCallers = (entry: ServiceIntentions | undefined): boolean =>
  entry !== undefined &&
  (bindingIntentions(entry).Sources ?? []).some((each) => each !== null && restrictsCaller(each, entry.JWT))

const BYPASS_FIELDS = ['MutualTLSMode', 'Expose', 'UpstreamConfig', 'EnvoyExtensions', 'Destination'] as const

/**
 * @param guards - the restricted names of the service's pods, unless the service itself is restricted
 * @param rival - another service of the federation, whose restricted destination the entry would capture
 */
function mergeDefaults(
  local: ServiceDefaults,
  federation: ServiceDefaults | undefined,
  isRestricted: boolean,
  guards: readonly Guard[],
  rival: ServiceDefaults | undefined,
): Merged {
  let entry = local
  const problems = new Map<string, string>()
  const limit = (limited: ServiceDefaults, service: string) => {
    const isConfined = destinationNamespaceOf(limited) !== destinationNamespaceOf(entry)
    const changed = BYPASS_FIELDS.filter(
      (field) => !isDeepStrictEqual(limited[field], entry[field]) || (field === 'Destination' && isConfined),
    )
    // A mode that the entry leaves unset is not overridden.
    for (const field of changed.filter((each) => local[each] !== '')) {
      const problem = `${field} could bypass the federation's intentions for ${service}, so it applies only as far as the federation's entry has it`
      problems.set(field, problem)
    }
    if (changed.length > 0) entry = limited
  }
  if (isRestricted) limit(withoutBypasses(local, federation), `"${local.Name}"`)
  for (const guard of guards)
    limit(withoutBypassesOf(guard, entry, federation), `"${guard.name}", which shares pods with "${local.Name}"`)
  if (rival) limit(withDestinationOf(entry, federation), `"${rival.Name}"`)
  return { entry, problems: [...problems.values()] }
}

const lastGuards = new WeakMap<ServiceDefaults, readonly Guard[]>()

/** Returns the restricted names of a service's pods, as the same object while only replicas come and go. */
function readGuards(layers: EntryLayers, local: ServiceDefaults, isRestricted: (service: string) => boolean) {
  const exposed = local.Expose.Paths?.map(({ LocalPathPort }) => LocalPathPort) ?? []
  const guards = otherNamesOf(local.Name, layers.podsOf(local.Name), exposed)
    .filter(({ name }) => isRestricted(name))
    .map((each) => ({ ...each, entry: bindingEntry(layers, local.Kind, each.name) }))
  if (guards.length === 0) return undefined
  if (!isDeepStrictEqual(lastGuards.get(local), guards)) lastGuards.set(local, guards)
  return lastGuards.get(local)
}

/** Reads what a merge depends on. The inputs identify the result. */
function planMerge(
  layers: EntryLayers,
  { Entry: local, IsOverlay }: LocalEntry,
): { readonly inputs: readonly (object | undefined)[]; merge(): Merged } {
  const unchanged = { entry: local, problems: NO_PROBLEMS }
  if (local.Kind === 'service-intentions') {
    const inputs = bindingIntentionsFor(layers, local.Name)
    return { inputs, merge: () => mergeLocalIntentions(local, inputs, IsOverlay) }
  }
  if (local.Kind === 'service-resolver') {
    // Callers in other datacenters may ask this one's gateways for the federation's subsets.
    const federation = bindingEntry(layers, local.Kind, local.Name)
    const merge = () => ({ ...unchanged, entry: { ...local, Subsets: { ...federation?.Subsets, ...local.Subsets } } })
    return { inputs: [federation], merge: () => (federation?.Subsets ? merge() : unchanged) }
  }
  if (local.Kind !== 'service-defaults') return { inputs: [], merge: () => unchanged }
  const federation = bindingEntry(layers, local.Kind, local.Name)
  const isRestricted = (service: string) => bindingIntentionsFor(layers, service).some(restrictsCallers)
  const isRival = (other: ServiceDefaults) => foldCase(other.Name) !== foldCase(local.Name) && isRestricted(other.Name)
  const staysInScope = ['', destinationNamespaceOf(local)].includes(destinationNamespaceOf(federation))
  const hasOwnDestination =
    local.Destination && !(staysInScope && isDeepStrictEqual(local.Destination, federation?.Destination))
  const rival = hasOwnDestination ? findOverlappingRival(local, layers.replicas.all(local.Kind), isRival) : undefined
  const exceeds = exceedsFederation(local, federation)
  const restricted = exceeds && isRestricted(local.Name)
  const guards = exceeds && !restricted ? readGuards(layers, local, isRestricted) : undefined
  return {
    inputs: [federation, rival, restricted ? local : undefined, guards],
    merge: () => mergeDefaults(local, federation, restricted, guards ?? [], rival),
  }
}

const bypasses = new ObjectIdentityMemo<boolean>()

/** Most entries have no bypass that the federation's lacks, and their readers then need not watch intentions or pods. */
const exceedsFederation = (entry: ServiceDefaults, federation: ServiceDefaults | undefined): boolean =>
  bypasses.get([entry, federation ?? ABSENT], () => !isDeepStrictEqual(withoutBypasses(entry, federation), entry))

/** Returns the entry that a datacenter applies. The same inputs give the same objects. */
export function resolveEntry(layers: EntryLayers, kind: ConfigEntryKind, name: string): ResolvedEntry | undefined {
  const replica: ConfigEntry | undefined = layers.replicas.get(kind, name)
  const records = LOCAL_KINDS.includes(kind) ? layers.local.get(kind, name) : []
  const record = enforcedRecord(records, replica)
  if (record === undefined) {
    const entry = records.length === 0 ? replica : withPendingPublication(records, replica, layers.mayPublish)
    return entry && { entry, record, problems: NO_PROBLEMS }
  }
  const { inputs, merge } = planMerge(layers, record)
  return merges.get([record, ...[replica, ...inputs].map((each) => each ?? ABSENT)], () => {
    const { entry, problems } = merge()
    // With the federation's own object, an identical copy changes nothing for any proxy.
    if (replica && contentDigest(entry) === contentDigest(replica)) return { entry: replica, record, problems }
    const CreateIndex = Math.min(record.CreateIndex, replica?.CreateIndex ?? record.CreateIndex)
    const ModifyIndex = Math.max(record.ModifyIndex, replica?.ModifyIndex ?? 0)
    return { entry: { ...entry, CreateIndex, ModifyIndex }, record, problems }
  })
}

/** Returns the entries of a kind that a datacenter applies, sorted by name. */
export function resolveEntries(layers: EntryLayers, kind: ConfigEntryKind): readonly ResolvedEntry[] {
  const local = LOCAL_KINDS.includes(kind) ? layers.local.ofKind(kind) : []
  const replicas: readonly ConfigEntry[] = layers.replicas.all(kind)
  const byName = new Map<string, ResolvedEntry | undefined>(
    replicas.map((entry) => [foldCase(configEntryName(entry)), { entry, record: undefined, problems: NO_PROBLEMS }]),
  )
  // The lists above cover these reads by name, which would each add a watch or a commit precondition.
  const listed = local.length === 0 ? layers : listedLayers(layers)
  for (const { Entry } of local) {
    const name = configEntryName(Entry)
    byName.set(foldCase(name), resolveEntry(listed, kind, name))
  }
  return [...byName].sort(([a], [b]) => (a < b ? -1 : 1)).flatMap(([, resolved]) => resolved ?? [])
}

/** Returns layers that read each kind once, as a list, and look names up in that. */
export function listedLayers({ replicas, local, ...others }: EntryLayers): EntryLayers {
  const listed = <T>(list: (kind: ConfigEntryKind) => readonly T[], entryOf: (item: T) => ConfigEntry) => {
    const lists = new Map<ConfigEntryKind, readonly T[]>()
    const indexes = new Map<ConfigEntryKind, ReadonlyMap<string, readonly T[]>>()
    const ofKind = (kind: ConfigEntryKind) => {
      const items = lists.get(kind) ?? list(kind)
      lists.set(kind, items)
      return items
    }
    const get = (kind: ConfigEntryKind, name: string): readonly T[] => {
      const byName = indexes.get(kind) ?? Map.groupBy(ofKind(kind), (each) => foldCase(configEntryName(entryOf(each))))
      indexes.set(kind, byName)
      return byName.get(foldCase(name)) ?? []
    }
    return { ofKind, get }
  }
  const shared = listed<ConfigEntry>(replicas.all, (entry) => entry)
  return {
    ...others,
    // The casts are safe: the list has only entries of that kind.
    replicas: {
      ...replicas,
      get: (kind, name) => shared.get(kind, name)[0] as never,
      all: (kind) => shared.ofKind(kind) as never,
    },
    local: listed(
      (kind) => local.ofKind(kind),
      ({ Entry }) => Entry,
    ),
  }
}

/** Returns the entries that a datacenter applies. The casts are safe: a merge keeps an entry's kind. */
export const effectiveEntrySource = (layers: EntryLayers): ConfigEntrySource => ({
  ...layers.replicas,
  get: (kind, name) => resolveEntry(layers, kind, name)?.entry as never,
  all: (kind) =>
    LOCAL_KINDS.includes(kind) && layers.local.ofKind(kind).length > 0
      ? (resolveEntries(layers, kind).map(({ entry }) => entry) as never)
      : layers.replicas.all(kind),
})
