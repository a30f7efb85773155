/**
 * Custom resources and the config entries that they stand for. Pure.
 *
 * A spec has the fields of the entry with a small first letter; the entry's reader takes them as they are. The name is that
 * of the object, but for intentions, whose destination names the service.
 */
import { type ConfigEntry, type ConfigEntryKind, isConfigEntryKind } from '#codec'
import { ENTRY_KINDS, entryFromValue, entryKind, normalizeEntry, validateEntry } from '#mesh'
import type { KubeObject, Resource } from '../api/kube-api.ts'
import { kubernetesError } from '../errors.ts'

export const GROUP = 'consul.hashicorp.com'
const VERSION = 'v1alpha1'

/** A kind of custom resource, and the kind of config entry that it stands for. */
export interface CustomResourceKind extends Resource {
  readonly entryKind: ConfigEntry['Kind']
  /** The only name that there may be. */
  readonly onlyName?: string
}

const custom = (entryKind: ConfigEntryKind, kind: string, onlyName?: string): CustomResourceKind => ({
  group: GROUP,
  version: VERSION,
  plural: pluralOf(kind.toLowerCase()),
  kind,
  namespaced: true,
  entryKind,
  ...(onlyName === undefined ? {} : { onlyName }),
})

function pluralOf(name: string): string {
  if (name.endsWith('s')) return name
  return name.endsWith('h') ? `${name}es` : `${name}s`
}

export const CUSTOM_RESOURCES: readonly CustomResourceKind[] = Object.keys(ENTRY_KINDS)
  .filter(isConfigEntryKind)
  .flatMap((entry) => {
    const { resource } = entryKind(entry)
    return resource === undefined ? [] : [custom(entry, resource.kind, resource.onlyName)]
  })

/** One condition of a status; `Synced` says whether the entry is in the primary. */
export interface Condition {
  readonly type: string
  readonly status: 'True' | 'False' | 'Unknown'
  readonly lastTransitionTime: string
  readonly reason: string
  readonly message: string
}

export interface CustomObject extends KubeObject {
  readonly spec?: Readonly<Record<string, unknown>>
  readonly status?: { readonly conditions?: readonly Condition[]; readonly lastSyncedTime?: string }
}

/** Who manages an entry, in its Meta. */
export const SOURCE_META = 'external-source'
export const DATACENTER_META = 'consul.hashicorp.com/source-datacenter'
export const KUBERNETES = 'kubernetes'

/** A datacenter has one such entry, which therefore has no name. */
const NAMELESS: ConfigEntry['Kind'] = 'mesh'

/** Names of a namespace or partition by which a rule is about what it is about without them. */
const USUAL_PLACES: ReadonlySet<unknown> = new Set(['', 'default', '*'])

/**
 * Whether a field that entries do not have says what holds anyway: the namespace or partition "default", or all.
 *
 * @throws PLACE_MISSING for another one: without it, the entry would be about more than was meant
 */
function isUsualPlace(spec: object, key: string): boolean {
  const words = key.split(/[.[\]]+/).filter(Boolean)
  if (!['namespace', 'partition'].includes(words.at(-1) ?? '')) return false
  const value = words.reduce<unknown>((inside, word) => (inside as Readonly<Record<string, unknown>>)[word], spec)
  if (!USUAL_PLACES.has(value)) {
    throw kubernetesError('PLACE_MISSING', { field: `spec.${key}`, value: String(value) })
  }
  return true
}

/** The name of the entry that an object stands for, whether its spec is valid or not. */
export function entryNameOf({ entryKind: kind }: CustomResourceKind, { metadata, spec }: CustomObject): string {
  if (kind === NAMELESS) return NAMELESS
  const destination = kind === 'service-intentions' ? spec?.['destination'] : undefined
  const isNamed = typeof destination === 'object' && destination !== null && 'name' in destination
  return isNamed ? String(destination.name) : metadata.name
}

/**
 * The entry that an object stands for, checked.
 *
 * @param datacenter - of the cluster that has the object
 * @throws HanseError ENTRY_DECODE, ENTRY_INVALID, PLACE_MISSING naming the field
 */
export function entryOf(
  kind: CustomResourceKind,
  { metadata, spec = {} }: CustomObject,
  datacenter: string,
): ConfigEntry {
  const { destination, ...rest } = spec
  const isIntentions = kind.entryKind === 'service-intentions'
  const named = isIntentions && typeof destination === 'object' && destination !== null && 'name' in destination
  // Intentions for a service of one namespace would apply to the service of that name in all.
  if (isIntentions) for (const key of Object.keys(destination ?? {})) isUsualPlace(spec, `destination.${key}`)
  const value = {
    ...(isIntentions ? rest : spec),
    Kind: kind.entryKind,
    ...(kind.entryKind === NAMELESS ? {} : { Name: named ? destination.name : metadata.name }),
    Meta: { [SOURCE_META]: KUBERNETES, [DATACENTER_META]: datacenter },
  }
  const entry = normalizeEntry(entryFromValue(value, (key) => isUsualPlace(spec, key)))
  validateEntry(entry)
  return entry
}
