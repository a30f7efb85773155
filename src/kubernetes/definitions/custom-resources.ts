/**
 * Custom resource kinds and their conversion to config entries. No I/O.
 *
 * A spec has the entry's fields in camelCase, which the entry decoder accepts unchanged. The entry is named after the
 * object, except for intentions, which are named after their destination service.
 */

import { type ConfigEntry, type ConfigEntryKind, isConfigEntryKind } from '#codec'
import {
  decodeEntryValue,
  ENTRY_KINDS,
  EXTERNAL_SOURCE_KUBERNETES,
  EXTERNAL_SOURCE_META_KEY,
  getEntryKindDefinition,
  isPerDatacenterKind,
  LOCAL_KINDS,
  normalizeEntry,
  SOURCE_DATACENTER_META_KEY,
  selectClientAddressMeta,
  validateEntry,
} from '#mesh'
import type { KubeObject, KubeResourceType } from '../api/kube-api.ts'
import { kubernetesError } from '../errors.ts'

export const CONSUL_API_GROUP = 'consul.hashicorp.com'
const VERSION = 'v1alpha1'

/** A custom resource kind and its config entry kind. */
export interface CustomResourceKind extends KubeResourceType {
  readonly entryKind: ConfigEntry['Kind']
  /** The required name of a singleton resource. */
  readonly onlyName?: string
}

const custom = (entryKind: ConfigEntryKind, kind: string, onlyName?: string): CustomResourceKind => ({
  group: CONSUL_API_GROUP,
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

export const CUSTOM_RESOURCE_KINDS: readonly CustomResourceKind[] = Object.keys(ENTRY_KINDS)
  .filter(isConfigEntryKind)
  .flatMap((entry) => {
    const { resource } = getEntryKindDefinition(entry)
    return resource === undefined ? [] : [custom(entry, resource.kind, resource.onlyName)]
  })

/**
 * A status condition. `Synced` reports whether the resource is wholly in effect in its cluster, and `Published` whether
 * the primary has it. A ServiceIntentions also has `Enforceable`, which reports whether its destination's pods have
 * sidecars. That of a ServiceDefaults reports whether its rate limits apply.
 */
export interface Condition {
  readonly type: string
  readonly status: 'True' | 'False' | 'Unknown'
  readonly lastTransitionTime: string
  readonly reason: string
  readonly message: string
  /** The version of the resource that the condition describes. */
  readonly observedGeneration?: number
}

/** A custom resource that stands for a config entry. */
export interface CustomResourceObject extends KubeObject {
  readonly spec?: Readonly<Record<string, unknown>>
  readonly status?: {
    readonly conditions?: readonly Condition[]
    readonly lastSyncedTime?: string
    /** Set with a `lastSyncedTime` that comes only from the cluster's own servers. */
    readonly neverPublished?: boolean
  }
}

/** With the value `cluster`, a resource is not published to the primary. */
export const SCOPE_ANNOTATION = 'hanse/scope'

/** Whether a resource applies only in its own cluster. Its annotation outranks the release's default for its kind. */
export function isClusterScoped(
  { metadata }: KubeObject,
  { entryKind }: CustomResourceKind,
  { clusterScopedKinds }: { readonly clusterScopedKinds?: readonly ConfigEntryKind[] },
): boolean {
  const scope = metadata.annotations?.[SCOPE_ANNOTATION]
  return scope === undefined ? clusterScopedKinds?.includes(entryKind) === true : scope === 'cluster'
}

/** Names the setting that has given a resource the scope `cluster`. */
export const clusterScopeSettingOf = ({ metadata }: KubeObject): string =>
  metadata.annotations?.[SCOPE_ANNOTATION] === undefined
    ? 'the Helm value controller.routingScope: cluster'
    : `the annotation ${SCOPE_ANNOTATION}: cluster`

function validateScope({ kind, entryKind }: CustomResourceKind, scope = 'federation'): void {
  if (scope !== 'cluster' && scope !== 'federation')
    throw new Error(`annotation ${SCOPE_ANNOTATION}: must be "cluster" or "federation"`)
  const reach = isPerDatacenterKind(entryKind) ? 'its own datacenter' : 'the whole federation'
  if (scope === 'cluster' && !LOCAL_KINDS.includes(entryKind))
    throw new Error(`annotation ${SCOPE_ANNOTATION}: a ${kind} always applies to ${reach}`)
}

/** This entry kind is a singleton per datacenter and has no name. */
const NAMELESS: ConfigEntry['Kind'] = 'mesh'

/** Namespace and partition values that are equivalent to omitting the field. */
const DEFAULT_TENANCY_VALUES: ReadonlySet<unknown> = new Set(['', 'default', '*'])

/**
 * Whether an unknown field is a `namespace` or `partition` field that can be ignored, because its value is "default" or
 * a wildcard.
 *
 * @throws PLACE_MISSING for any other namespace or partition: dropping the field would widen the config entry's scope
 */
function isDefaultTenancyField(spec: object, key: string): boolean {
  const words = key.split(/[.[\]]+/).filter(Boolean)
  if (!['namespace', 'partition'].includes(words.at(-1) ?? '')) return false
  const value = words.reduce<unknown>((inside, word) => (inside as Readonly<Record<string, unknown>>)[word], spec)
  if (!DEFAULT_TENANCY_VALUES.has(value)) {
    throw kubernetesError('PLACE_MISSING', { field: `spec.${key}`, value: String(value) })
  }
  return true
}

/** Returns the name of an object's config entry, even if the spec is invalid. */
export function configEntryNameForResource(
  { entryKind: kind }: CustomResourceKind,
  { metadata, spec }: CustomResourceObject,
): string {
  if (kind === NAMELESS) return NAMELESS
  const destination = kind === 'service-intentions' ? spec?.['destination'] : undefined
  const isNamed = typeof destination === 'object' && destination !== null && 'name' in destination
  return isNamed ? String(destination.name) : metadata.name
}

/**
 * Moves `spec.protocol` of a ProxyDefaults to `config.protocol`, the only field that the servers read. If both are set,
 * `config.protocol` wins.
 */
function withProtocolInConfig({ protocol, ...rest }: NonNullable<CustomResourceObject['spec']>): object {
  const config = rest['config'] ?? {}
  return protocol && typeof config === 'object' ? { ...rest, config: { protocol, ...config } } : rest
}

/**
 * Converts an object to a validated config entry.
 *
 * @param datacenter - the datacenter of the object's cluster, as `ownerNameOf()` gives it
 * @param name - overrides the entry name that is derived from the object
 * @throws HanseError ENTRY_DECODE, ENTRY_INVALID, PLACE_MISSING naming the field
 */
export function resourceToConfigEntry(
  kind: CustomResourceKind,
  { metadata, spec = {} }: CustomResourceObject,
  datacenter: string,
  name?: string,
): ConfigEntry {
  validateScope(kind, metadata.annotations?.[SCOPE_ANNOTATION])
  const { destination, ...rest } = spec
  const isIntentions = kind.entryKind === 'service-intentions'
  const named = isIntentions && typeof destination === 'object' && destination !== null && 'name' in destination
  // Reject a destination in a non-default namespace. Otherwise, intentions meant for a service in one namespace would
  // apply to that service name in all namespaces.
  if (isIntentions) for (const key of Object.keys(destination ?? {})) isDefaultTenancyField(spec, `destination.${key}`)
  const { meta, problems } = selectClientAddressMeta(kind.entryKind === 'ingress-gateway' ? metadata.annotations : {})
  if (problems.length > 0) throw new Error(`annotation ${problems[0]}`)
  const value = {
    ...(isIntentions ? rest : kind.entryKind === 'proxy-defaults' ? withProtocolInConfig(spec) : spec),
    Kind: kind.entryKind,
    ...(kind.entryKind === NAMELESS ? {} : { Name: name ?? (named ? destination.name : metadata.name) }),
    Meta: { ...meta, [EXTERNAL_SOURCE_META_KEY]: EXTERNAL_SOURCE_KUBERNETES, [SOURCE_DATACENTER_META_KEY]: datacenter },
  }
  const entry = normalizeEntry(decodeEntryValue(value, (key) => isDefaultTenancyField(spec, key)))
  validateEntry(entry)
  return entry
}
