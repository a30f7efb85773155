/**
 * Decides whether a Kubernetes controller would undo an edit of one of the federation's entries, and says what to do
 * instead. The HTTP API, the CLI and the web UI all use this decision. It mirrors `publishEntry()` in the controller.
 */
import { escapeControlCharacters, isWildcardName, joinPeerSource, shellQuote, splitQualifiedName } from '#base'
import {
  type ConfigEntry,
  configEntryName,
  type EntryOwnership,
  EntryResource,
  type Intention,
  type SourceIntention,
  type UndoneEdit,
} from '#codec'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { getEntryKindDefinition } from '../entries/kinds.ts'
import { normalizeEntry } from '../entries/normalize.ts'
import { removeIntention, sourceOfIntention, upsertIntention } from '../intentions/edit.ts'
import { intentionCallerKey, intentionSourcesOf } from '../intentions/sources.ts'
import {
  contentDigest,
  copiesOf,
  EXTERNAL_SOURCE_KUBERNETES,
  EXTERNAL_SOURCE_META_KEY,
  INHERITED_META_KEY,
  SOURCE_DATACENTER_META_KEY,
  SOURCE_RESOURCE_META_KEY,
} from './origin.ts'
import { datacenterOfOwner, isVacantOwner, rankOf, replacesForeignEntry } from './owners.ts'

const MAX_LISTED_SOURCES = 5

/** The resources of the entries that the controller derives from the Gateway API. */
const GATEWAY_API_KINDS: Partial<Record<ConfigEntry['Kind'], string>> = {
  'api-gateway': 'Gateway',
  'file-system-certificate': 'Gateway',
  'http-route': 'HTTPRoute',
  'tcp-route': 'TCPRoute',
}

const resourceKindOf = ({ Kind }: ConfigEntry) => getEntryKindDefinition(Kind).resource?.kind ?? GATEWAY_API_KINDS[Kind]

/** Returns the cluster that an entry names as its owner. @param datacenter - stands in if the entry names none */
export const kubernetesOwnerOf = (entry: ConfigEntry, datacenter: string): string | undefined =>
  entry.Meta?.[EXTERNAL_SOURCE_META_KEY] === EXTERNAL_SOURCE_KUBERNETES && resourceKindOf(entry)
    ? (entry.Meta[SOURCE_DATACENTER_META_KEY] ?? datacenter)
    : undefined

/** Returns the resources that an entry's Meta suggests, for clusters whose servers cannot be asked. */
export function presumedResourcesOf(entry: ConfigEntry, primaryDatacenter: string): readonly EntryResource[] {
  const owner = kubernetesOwnerOf(entry, primaryDatacenter)
  if (owner === undefined) return []
  // An inherited entry still names the resource of its previous owner.
  const Resource = entry.Meta?.[INHERITED_META_KEY] ? '' : (entry.Meta?.[SOURCE_RESOURCE_META_KEY] ?? '')
  return [...new Set([owner, ...copiesOf(entry)])]
    .filter((each) => !isVacantOwner(each))
    .map((Owner) => EntryResource.of({ Owner, State: 'unknown', Resource: Owner === owner ? Resource : '' }))
}

/** Returns an entry after one intention is written or deleted; undefined if no source remains. */
export function entryAfterIntention(entry: ConfigEntry, intention: Intention, isDeletion: boolean) {
  const entries = { get: () => entry, all: () => [entry] } as ConfigEntrySource
  const { SourceName: source, DestinationName: destination } = intention
  const edited = isDeletion
    ? removeIntention(entries, sourceOfIntention(intention), destination)
    : upsertIntention(entries, { source, destination, intention: { ...intention, Meta: null } })
  return edited === null ? undefined : normalizeEntry(edited ?? entry)
}

/** The entry after an edit: undefined if it is deleted, or `changed` for any new content with the same Meta. */
export type EditedEntry = ConfigEntry | undefined | 'changed'

function undoes(resource: EntryResource, before: ConfigEntry, edited: EditedEntry, primaryDatacenter: string): boolean {
  const { Owner, State, Digest, TakesOver } = resource
  const ownerOf = (entry: ConfigEntry) => kubernetesOwnerOf(entry, datacenterOfOwner(Owner))
  if (edited === undefined) {
    // Another cluster's different resource takes the place of a deleted entry, which is not the entry's return.
    const restores = ownerOf(before) === Owner || Digest === '' || Digest === contentDigest(before)
    return restores && (State === 'present' || State === 'unknown')
  }
  const after = edited === 'changed' ? before : edited
  const owner = ownerOf(after)
  const isUnchanged = owner === ownerOf(before) && contentDigest(after) === contentDigest(before)
  if (edited !== 'changed' && (isUnchanged || contentDigest(after) === Digest)) return false
  if (owner === Owner) return true
  if (State === 'withdrawn') return false
  const outranks = rankOf(Owner, { primaryDatacenter }) > rankOf(owner ?? '', { primaryDatacenter })
  const isListed = copiesOf(after).includes(Owner)
  return isVacantOwner(owner ?? '') || replacesForeignEntry({ outranks, adopts: TakesOver, isListed })
}

/** Formats a source as an item of `spec.sources`. */
function sourceYaml({ Name, Datacenter, Peer, Action }: SourceIntention, isQualified: boolean): string {
  const { name, namespace } =
    isQualified && Name !== '*' ? splitQualifiedName(Name) : { name: Name, namespace: isQualified ? '*' : '' }
  const fields = Object.entries({ name, namespace, datacenter: Datacenter, peer: Peer, action: Action })
  const listed = fields.flatMap(([key, value]) => (value ? `${key}: ${JSON.stringify(value)}` : []))
  return `{${[...listed, ...(Action ? [] : ['permissions: [...]'])].join(', ')}}`
}

/** Returns the changes of a ServiceIntentions that equal an edit, and the blocks for the callers that it shuts out. */
function sourceChanges(before: ConfigEntry, after: ConfigEntry | undefined, isQualified: boolean) {
  const byCaller = (entry: ConfigEntry | undefined) => {
    const sources = entry?.Kind === 'service-intentions' ? intentionSourcesOf(entry) : []
    return new Map(sources.map((each) => [intentionCallerKey(each), each]))
  }
  const [old, next] = [byCaller(before), byCaller(after)]
  const ruleOf = (source?: SourceIntention) => JSON.stringify([source?.Action, source?.Permissions ?? []])
  const set = [...next].flatMap(([key, source]) => (ruleOf(source) === ruleOf(old.get(key)) ? [] : source))
  const removed = [...old].flatMap(([key, source]) => (next.has(key) ? [] : source))
  const shutOut = [
    ...set.filter(({ Action }) => Action === 'deny'),
    ...removed.filter(({ Action }) => Action !== 'deny'),
  ]
  const name = configEntryName(before)
  const blockOf = ({ Name, Datacenter, Peer }: SourceIntention) =>
    [
      ...(Datacenter ? ['-source-datacenter', Datacenter] : []),
      joinPeerSource(Peer, Name),
      ...(name === '*' ? [] : [name]),
    ].map(shellQuote)
  return {
    Changes: [
      ...set.map((each) => `in spec.sources, set ${sourceYaml(each, isQualified)}`),
      ...(after ? removed.map((each) => `from spec.sources, remove ${sourceYaml(each, isQualified)}`) : []),
    ],
    Blocks: shutOut.filter(({ Name, Peer }) => Peer || !isWildcardName(Name)).map((each) => blockOf(each).join(' ')),
  }
}

/** Returns the command that changes a resource or, if the entry does not name it, finds it. */
function kubectlCommand(entry: ConfigEntry, { Resource }: EntryResource, isDeletion: boolean): string {
  const type = resourceKindOf(entry)?.toLowerCase()
  const [namespace = '', name] = Resource.split('/')
  if (name)
    return `kubectl ${isDeletion ? 'delete' : 'edit'} ${type} --namespace ${shellQuote(namespace)} ${shellQuote(name)}`
  const columns = 'NAMESPACE:.metadata.namespace,NAME:.metadata.name,DESTINATION:.spec.destination.name'
  return `kubectl get ${type} --all-namespaces${entry.Kind === 'service-intentions' ? ` --output custom-columns=${columns}` : ''}`
}

/** Explains which resource's controller would undo an edit. @returns undefined if none would */
export function findUndoneEdit(ownership: EntryOwnership, edited: EditedEntry): UndoneEdit | undefined {
  const { Entry: before, Resources, PrimaryDatacenter } = ownership
  if (before === null) return undefined
  const isOwner = ({ Owner }: EntryResource) => Number(Owner === kubernetesOwnerOf(before, PrimaryDatacenter))
  const all = (Resources ?? []).filter((each) => undoes(each, before, edited, PrimaryDatacenter))
  const weightOf = (each: EntryResource) => 2 * Number(each.State === 'present') + isOwner(each)
  const [resource, ...others] = all.sort((a, b) => weightOf(b) - weightOf(a))
  if (resource === undefined) return undefined
  const { Owner, Resource, State } = resource
  const label = `${before.Kind}/${configEntryName(before)}`
  const source = `${Resource ? `the ${resourceKindOf(before)} ${Resource}` : `a resource of kind ${resourceKindOf(before)}`} in cluster "${Owner}"`
  const effects: Readonly<Record<string, string>> = {
    withdrawn: 'which no longer publishes it, so the controller is about to remove the entry',
    silent: 'whose controller is silent, and undoes other edits when it returns',
  }
  const copies = others.length > 0 ? ` (also in ${others.map((each) => `"${each.Owner}"`).join(', ')})` : ''
  const isQualified = before.Meta?.[SOURCE_RESOURCE_META_KEY] !== undefined
  const { Changes, Blocks } = sourceChanges(before, edited === 'changed' ? before : edited, isQualified)
  const isGone = State === 'withdrawn'
  const lines = (texts: readonly string[]) => texts.slice(0, MAX_LISTED_SOURCES).map(oneLine)
  return {
    Reason: oneLine(
      `${label} comes from ${source}${copies}, ${effects[State] ?? 'whose controller undoes other edits'}`,
    ),
    Owner: oneLine(Owner),
    Command: isGone ? '' : oneLine(kubectlCommand(before, resource, edited === undefined)),
    Changes: isGone ? [] : lines(Changes),
    Blocks: lines(Blocks),
    IsConfirmed: State === 'present' || isGone,
  }
}

const oneLine = (text: string): string => escapeControlCharacters(text.replace(/\s+/g, ' '))
