/**
 * Turns suggested intentions into ServiceIntentions resources for one cluster: the inverse of desired-entries.ts. No
 * I/O.
 */

import { createHash } from 'node:crypto'
import { Document, visit } from 'yaml'
import { DEFAULT_NAMESPACE, foldCase, parseNamespaceWildcard, qualifiedName, splitQualifiedName } from '#base'
import { JwtRequirement, type KubernetesService, type ServiceIntentions, SourceIntention } from '#codec'
import {
  EXTERNAL_SOURCE_KUBERNETES,
  EXTERNAL_SOURCE_META_KEY,
  MIGRATION_ALIAS_DESCRIPTION,
  SOURCE_DATACENTER_META_KEY,
  SOURCE_RESOURCE_META_KEY,
  type SuggestedIntentionsEntry,
} from '#mesh'
import { kubernetesError } from '../errors.ts'
import { toCrdFieldName } from './crd-manifests.ts'
import { CONSUL_API_GROUP, CUSTOM_RESOURCE_KINDS, type CustomResourceObject } from './custom-resources.ts'
import { buildDesiredConfigEntries, resourceKey } from './desired-entries.ts'
import { datacenterOfOwner } from './entry-owners.ts'
import {
  defaultReferenceNamespace,
  isServiceIntentionsKind,
  namespaceOf,
  qualifyServiceReference,
} from './namespace-rules.ts'
import { isReservedServiceName, type ServiceNaming } from './naming.ts'
import { isSpecObject, parseServiceReference, type SpecObject } from './service-references.ts'

/** A cluster's ServiceIntentions resources and naming mode, as read from the Kubernetes API. */
export interface ClusterIntentions {
  readonly naming: ServiceNaming
  /** All ServiceIntentions resources. */
  readonly objects: readonly CustomResourceObject[]
}

/** The cluster in which the resources will be applied. */
export interface TargetCluster {
  readonly datacenter: string
  readonly releaseNamespace: string
  readonly services: readonly KubernetesService[]
  /** The stored entries of all destinations. */
  readonly entries: readonly ServiceIntentions[]
  readonly known: ClusterIntentions | undefined
}

/** The result of `suggestIntentionResources()`. */
export interface SuggestedIntentionResources {
  readonly resources: readonly CustomResourceObject[]
  readonly warnings: readonly string[]
}

const KIND = CUSTOM_RESOURCE_KINDS.find(isServiceIntentionsKind)!
export const MIGRATE_ANNOTATION = `${CONSUL_API_GROUP}/migrate-entry`
const LAST_APPLIED_ANNOTATION = 'kubectl.kubernetes.io/last-applied-configuration'
/** Source fields that the servers fill in. */
const COMPUTED = /^(?:Legacy.*|Precedence|Type)$/

/** Returns the datacenter whose cluster has the entry's resource, or undefined if no resource manages the entry. */
export const datacenterManagingEntry = (
  entry: Pick<ServiceIntentions, 'Meta'> | undefined,
  local: string,
): string | undefined =>
  entry?.Meta?.[EXTERNAL_SOURCE_META_KEY] === EXTERNAL_SOURCE_KUBERNETES
    ? datacenterOfOwner(entry.Meta[SOURCE_DATACENTER_META_KEY] ?? local)
    : undefined

/** An existing resource is printed only as it was read: its labels and annotations, such as its scope, are not in the entry. */
export const unreadResourceWarning = (kind: string, name: string): string =>
  `the output omits the ${kind} resource for ${name}, because applying it would remove its labels and annotations: pass -context to keep them`

/** Converts the keys of an entry's JSON to the CRD's camelCase. Intentions have no maps, so every key is a field. */
export function inSpecCase(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(inSpecCase)
  if (!isSpecObject(value)) return value
  const fields = Object.entries(value).filter(([key, inside]) => !COMPUTED.test(key) && inside !== null)
  return Object.fromEntries(fields.map(([key, inside]) => [toCrdFieldName(key), inSpecCase(inside)]))
}

/**
 * Whether the cluster uses namespace-qualified service names. Without access to the Kubernetes API, this is inferred
 * from the servers' data, and defaults to false. The default is safe: the output then uses full mesh service names in
 * the `default` namespace, which mean the same in both modes.
 *
 * @throws NAMES_MIGRATING
 */
function usesQualifiedNames({ known, entries, services, datacenter }: TargetCluster): boolean {
  const own = entries.filter((entry) => datacenterManagingEntry(entry, datacenter) === datacenter)
  const isMigrating = known
    ? known.naming.isMigrating
    : own.some(({ Sources }) => Sources?.some((each) => each?.Description === MIGRATION_ALIAS_DESCRIPTION))
  if (isMigrating) throw kubernetesError('NAMES_MIGRATING', {})
  if (known) return known.naming.hasQualifiedNames
  return (
    own.some(({ Meta }) => Meta?.[SOURCE_RESOURCE_META_KEY] !== undefined) ||
    services.some(({ Namespace, Service }) => Service.startsWith(`${Namespace}_`))
  )
}

/** Returns a fingerprint for comparing entries. It covers each source's identity, action and number of permissions. */
const rulesOf = (entry: ServiceIntentions | undefined): string =>
  (entry?.Sources ?? [])
    .flatMap((each) =>
      each
        ? foldCase(JSON.stringify([each.Name, each.Datacenter, each.Peer, each.Action, each.Permissions?.length ?? 0]))
        : [],
    )
    .sort()
    .join()

export class ResourceWriter {
  readonly warnings: string[] = []
  readonly #cluster: TargetCluster
  readonly #isQualified: boolean
  /**
   * The existing resources, keyed by the case-folded name of their config entry. If several resources define the same
   * entry, the controller uses the oldest.
   */
  readonly #objects = new Map<string, CustomResourceObject>()
  /** The `namespace/name` of every resource, existing or suggested. */
  readonly #taken: Set<string>
  /** Whether some entry lacks the Meta key that identifies its custom resource, as is the case with flat names. */
  readonly #hasUnnamedResources: boolean

  constructor(cluster: TargetCluster) {
    const { known, entries, datacenter } = cluster
    this.#cluster = cluster
    this.#isQualified = usesQualifiedNames(cluster)
    const ownEntries = entries.filter((entry) => datacenterManagingEntry(entry, datacenter) === datacenter)
    this.#hasUnnamedResources = ownEntries.some(({ Meta }) => Meta?.[SOURCE_RESOURCE_META_KEY] === undefined)
    const objects = known?.objects ?? []
    const age = ({ metadata }: CustomResourceObject) => metadata.creationTimestamp ?? ''
    for (const object of objects.toSorted((a, b) => age(b).localeCompare(age(a)))) {
      const desired = known ? buildDesiredConfigEntries({ kind: KIND, object }, datacenter, known.naming).entries : []
      for (const { name } of desired) this.#objects.set(foldCase(name), object)
    }
    this.#taken = new Set([
      ...objects.map((object) => resourceKey({ object })),
      ...entries.flatMap(({ Meta }) => Meta?.[SOURCE_RESOURCE_META_KEY] ?? []),
    ])
  }

  /**
   * Builds the ServiceIntentions resource for a suggested entry. Returns an empty list if the change must be made in
   * another cluster.
   */
  resourcesFor(suggested: SuggestedIntentionsEntry): CustomResourceObject[] {
    const { before, entry } = suggested
    const { datacenter, known } = this.#cluster
    const owner = datacenterManagingEntry(before, datacenter)
    if (owner !== undefined && owner !== datacenter) {
      this.warnings.push(
        `the output omits ${entry.Name}, whose ServiceIntentions resource is in the cluster of ${owner}: run this command for that cluster too`,
      )
      return []
    }
    const existing = this.#objects.get(foldCase(entry.Name))
    if (known && existing && (owner !== undefined || before === undefined))
      return this.#amended(existing, suggested, known.naming)
    if (existing) {
      this.warnings.push(
        `the output omits ${entry.Name}, because its config entry was written through the API and is not managed by the resource ${resourceKey({ object: existing })}: merge the entry and the resource first`,
      )
      return []
    }
    if (owner !== undefined && !known) {
      this.warnings.push(unreadResourceWarning(KIND.kind, entry.Name))
      return []
    }
    const place = this.#newPlace(entry.Name)
    if (!known && this.#hasUnnamedResources) {
      this.warnings.push(
        `the servers do not know the names of the existing ServiceIntentions resources, so the new ${place.namespace}/${place.name} may overwrite an existing resource: pass -context to look up the names`,
      )
    }
    // The controller does not overwrite an entry that was written through the API, unless the resource adopts it.
    const adoption = before && owner === undefined ? { annotations: { [MIGRATE_ANNOTATION]: 'true' } } : {}
    return [resourceOf({ ...place, ...adoption }, this.#specOf(entry, place.namespace))]
  }

  reference(qualified: string): { readonly name: string; readonly namespace: string } {
    if (qualified === '*') return { name: '*', namespace: '*' }
    if (!this.#isQualified) return { name: qualified, namespace: DEFAULT_NAMESPACE }
    const namespace = parseNamespaceWildcard(qualified)
    const split = splitQualifiedName(qualified)
    if (namespace !== undefined) return { name: '*', namespace }
    const { known, releaseNamespace } = this.#cluster
    // Do not split a name that could be mistaken for a gateway. In the Helm release's namespace, a reference that
    // matches a chart gateway's name resolves to that gateway.
    const mayBeGateway =
      split.namespace === releaseNamespace && (!known || isReservedServiceName(split.name, known.naming))
    // Split the name only if it round-trips: the controller lower-cases namespaces, but certificates preserve case.
    return !mayBeGateway && qualifiedName(split.namespace.toLowerCase(), split.name) === qualified
      ? split
      : { name: qualified, namespace: DEFAULT_NAMESPACE }
  }

  /**
   * Converts an intention source to its form in the resource's spec.
   * @param implied - the default namespace for a source that omits `namespace`
   */
  #sourceOf(source: SourceIntention, implied: string): SpecObject {
    const { name, namespace } = this.reference(source.Name)
    const json = inSpecCase(SourceIntention.toJson(source))
    const isImplied = source.Peer === '' ? namespace === implied : source.Name === '*'
    const { name: _, ...rest } = isSpecObject(json) ? json : {}
    return { name, ...(isImplied ? {} : { namespace }), ...rest }
  }

  #specOf({ Name, Sources, JWT }: ServiceIntentions, own: string): SpecObject {
    const { name, namespace } = this.reference(Name)
    const isImplied = namespace === own || (!this.#isQualified && own !== this.#cluster.releaseNamespace)
    return {
      destination: { name, ...(isImplied ? {} : { namespace }) },
      sources: (Sources ?? []).flatMap((source) => (source ? [this.#sourceOf(source, namespace)] : [])),
      ...(JWT ? { jwt: inSpecCase(JwtRequirement.toJson(JWT)) } : {}),
    }
  }

  /**
   * Chooses the name and namespace of a new resource. Prefers the destination Service's namespace, and falls back to
   * the Helm release's namespace, which always exists and may configure any service.
   */
  #newPlace(destination: string): { readonly name: string; readonly namespace: string } {
    const { services, releaseNamespace, known } = this.#cluster
    const reference = this.reference(destination)
    const beside = services.find(({ Service, Namespace }) =>
      this.#isQualified ? Namespace === reference.namespace : foldCase(Service) === foldCase(destination),
    )
    const isForTenant = !reference.name.includes('_') && !(known && isReservedServiceName(destination, known.naming))
    const namespace = beside && isForTenant ? beside.Namespace : releaseNamespace
    const wanted = namespace === reference.namespace ? reference.name : destination
    const plain = wanted
      .toLowerCase()
      .replace(/[^a-z0-9]+/g, '-')
      .slice(0, 200)
      .replace(/^-|-$/g, '')
    const hash = createHash('sha256').update(destination).digest('hex').slice(0, 8)
    const name = plain === '' || this.#taken.has(`${namespace}/${plain}`) ? `${plain || 'service'}-${hash}` : plain
    this.#taken.add(`${namespace}/${name}`)
    return { name, namespace }
  }

  /** Applies the suggested changes to an existing resource and preserves everything else. */
  #amended(
    object: CustomResourceObject,
    { before, changes }: SuggestedIntentionsEntry,
    naming: ServiceNaming,
  ): CustomResourceObject[] {
    const { spec = {} } = object
    const resource = { kind: KIND, object }
    const { rejection, entries } = buildDesiredConfigEntries(resource, this.#cluster.datacenter, naming)
    if (rejection !== undefined) {
      this.warnings.push(
        `the output omits the invalid ServiceIntentions resource ${resourceKey(resource)}: ${rejection}`,
      )
      return []
    }
    // Skip a resource that is out of sync. The suggestion is based on the stored entry, so it could override a deny
    // rule that exists only in the resource.
    const desired = entries[0]?.entry
    if (desired?.Kind !== 'service-intentions' || rulesOf(desired) !== rulesOf(before)) {
      this.warnings.push(
        `the output omits the ServiceIntentions resource ${resourceKey(resource)}, which differs from the stored entry: see its Synced condition`,
      )
      return []
    }
    const sources = (Array.isArray(spec['sources']) ? spec['sources'] : []).filter(isSpecObject)
    const keyOf = (...parts: readonly unknown[]) => foldCase(JSON.stringify(parts))
    const keys = sources.map((source) => {
      const reference = parseServiceReference(source, 'name', '')
      const name =
        this.#isQualified || source['peer'] ? qualifyServiceReference(reference, resource, naming) : reference.name
      return keyOf(name, source['datacenter'] ?? '', source['peer'] ?? '')
    })
    const implied = this.#isQualified ? defaultReferenceNamespace(resource) : DEFAULT_NAMESPACE
    for (const { source } of changes) {
      const index = keys.indexOf(keyOf(source.Name, source.Datacenter, ''))
      sources[index < 0 ? sources.length : index] = this.#sourceOf(source, implied)
    }
    return [resourceOf(keptMetadata(object), { ...spec, sources })]
  }
}

/** Copies a resource's labels and annotations too, because `kubectl apply` would remove any that are omitted. */
export function keptMetadata({ metadata }: CustomResourceObject): CustomResourceObject['metadata'] {
  const { [LAST_APPLIED_ANNOTATION]: _, ...annotations } = metadata.annotations ?? {}
  return {
    ...{ name: metadata.name, namespace: namespaceOf({ metadata }) },
    ...(metadata.labels ? { labels: metadata.labels } : {}),
    ...(Object.keys(annotations).length > 0 ? { annotations } : {}),
  }
}

export const resourceOf = (
  metadata: CustomResourceObject['metadata'],
  spec: SpecObject,
  kind = KIND,
): CustomResourceObject => ({
  apiVersion: `${kind.group}/${kind.version}`,
  kind: kind.kind,
  metadata,
  spec,
})

/**
 * Returns the resources to apply in one cluster, and warnings about anything omitted.
 * @throws NAMES_MIGRATING
 */
export function suggestIntentionResources(
  entries: readonly SuggestedIntentionsEntry[],
  cluster: TargetCluster,
): SuggestedIntentionResources {
  const writer = new ResourceWriter(cluster)
  return { resources: entries.flatMap((entry) => writer.resourcesFor(entry)), warnings: writer.warnings }
}

/**
 * Characters that a reviewer cannot see, and that the YAML library leaves unescaped. kubectl treats U+0085, U+2028 and
 * U+2029 as line breaks, so a name or a description could add fields to the resource.
 */
const INVISIBLE = /(?!\n)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\ufffe\uffff]/gu

function yamlEscape(character: string): string {
  const hex = (character.codePointAt(0) ?? 0).toString(16)
  return hex.length > 4 ? `\\U${hex.padStart(8, '0')}` : `\\u${hex.padStart(4, '0')}`
}

function resourceYaml(resource: CustomResourceObject): string {
  const document = new Document(resource, { version: '1.1', aliasDuplicateObjects: false })
  visit(document, {
    Scalar(_, scalar) {
      // Double-quote a string with invisible characters, because YAML supports escapes only in double quotes.
      if (typeof scalar.value === 'string' && scalar.value.search(INVISIBLE) >= 0) scalar.type = 'QUOTE_DOUBLE'
    },
  })
  return document.toString({ lineWidth: 0, doubleQuotedAsJSON: true }).replace(INVISIBLE, yamlEscape)
}

/**
 * Renders resources with YAML 1.1 quoting rules, because kubectl would parse an unquoted service name `no` as a
 * boolean.
 */
export const renderResourcesAsYaml = (resources: readonly CustomResourceObject[]): string =>
  resources.map(resourceYaml).join('---\n')
