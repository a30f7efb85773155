/**
 * Computes the config entries for a custom resource. Normally there is a single entry. During a name migration there
 * can be two: one with flat service names and one with namespace-qualified names. The controller and the validating
 * webhook share this module, so they apply the same rules. No I/O.
 */

import { errorMessageOf, foldCase, NAMING_MODES } from '#base'
import type { ConfigEntry } from '#codec'
import {
  DEFAULT_NAMESPACE,
  DESTINATION_NAMESPACE_META_KEY,
  isL7Protocol,
  MIGRATION_ALIAS_DESCRIPTION,
  NAMESPACE_SEPARATOR,
  SOURCE_RESOURCE_META_KEY,
} from '#mesh'
import { configEntryNameForResource, resourceToConfigEntry } from './custom-resources.ts'
import { findImpliedReleaseNamespace, findNarrowDeny, findNarrowWildcard } from './implied-namespaces.ts'
import {
  type CustomResource,
  confinementOf,
  defaultReferenceNamespace,
  isServiceIntentionsKind,
  namespaceOf,
  qualifiedEntryName,
  qualifyServiceReference,
  serviceConfiguredByResource,
} from './namespace-rules.ts'
import { isReservedServiceName, type ServiceNaming } from './naming.ts'
import {
  findServiceReferences,
  isSpecObject,
  parseServiceReference,
  rewriteServiceReferences,
  type ServiceReference,
  type SpecObject,
} from './service-references.ts'

export const resourceKey = ({ object }: Pick<CustomResource, 'object'>): string =>
  `${namespaceOf(object)}/${object.metadata.name}`

export interface DesiredConfigEntry {
  readonly name: string
  /** Undefined if the spec is invalid. */
  readonly entry: ConfigEntry | undefined
  /** Whether the entry exists only for callers that still use flat names after the `switch` step. */
  readonly isAlias: boolean
}

export interface DesiredConfigEntries {
  readonly entries: readonly DesiredConfigEntry[]
  /** Why the resource yields no valid entry. */
  readonly rejection: string | undefined
  /** Problems that do not prevent the resource from taking effect now. */
  readonly warnings: readonly string[]
}

/** The flat or the qualified variant of a resource's entry. `name` is unset if the resource may not write the entry. */
interface Form {
  readonly name?: string
  readonly entry?: ConfigEntry
  readonly problem?: string
}

/** Returns the config entries that a custom resource stands for: one for each name that its service has. */
export function buildDesiredConfigEntries(
  resource: CustomResource,
  datacenter: string,
  naming: ServiceNaming,
): DesiredConfigEntries {
  const { kind, object } = resource
  // A provider decides whose tokens all namespaces accept, so the rules for namespaces apply to it in every naming mode.
  if (kind.entryKind === 'jwt-provider' && naming.hasFlatNames)
    return buildDesiredConfigEntries(resource, datacenter, { ...naming, ...NAMING_MODES.qualified })
  const formOf = (nameOf: () => string, specOf: () => SpecObject, confinement = ''): Form => {
    let name: string | undefined
    try {
      name = nameOf()
      if (kind.onlyName !== undefined && object.metadata.name !== kind.onlyName) {
        return { name, problem: `metadata.name: must be "${kind.onlyName}"` }
      }
      if (!naming.hasQualifiedNames) {
        const spec = specWithPeerNames(resource, naming)
        return { name, entry: resourceToConfigEntry(kind, { ...object, spec }, datacenter) }
      }
      const entry = resourceToConfigEntry(kind, renamedObject(resource, name, specOf()), datacenter, name)
      const isConfined = confinement !== '' && entry.Kind === 'service-defaults' && entry.Destination !== null
      const Meta = {
        ...entry.Meta,
        [SOURCE_RESOURCE_META_KEY]: resourceKey(resource),
        ...(isConfined && { [DESTINATION_NAMESPACE_META_KEY]: confinement }),
      }
      return { name, entry: { ...entry, Meta } }
    } catch (error) {
      return { ...(name === undefined ? {} : { name }), problem: errorMessageOf(error) }
    }
  }
  const flatForm = () =>
    formOf(
      // A tenant must not export the services of other namespaces.
      () =>
        naming.hasPeering && kind.entryKind === 'exported-services'
          ? qualifiedEntryName(resource, naming)
          : configEntryNameForResource(kind, object),
      () => migrationSpec(resource, naming, 'flat'),
    )
  // A flat name belongs to no namespace, and its callers must keep their Destination during a migration.
  const qualifiedForm = (specOf: () => SpecObject) =>
    formOf(() => qualifiedEntryName(resource, naming), specOf, confinementOf(resource, naming))
  if (!naming.hasQualifiedNames) return onlyForm(flatForm(), [])
  const warnings = [
    findNarrowWildcard(resource, naming) ?? findNarrowDeny(resource, naming) ?? [],
    findImpliedReleaseNamespace(resource, naming) ?? [],
    referenceWarnings(resource, naming),
  ].flat()
  if (!naming.hasFlatNames)
    return onlyForm(
      qualifiedForm(() => qualifiedSpec(resource, naming)),
      warnings,
    )
  const qualified = qualifiedForm(() => migrationSpec(resource, naming, 'qualified'))
  if (isServiceIntentionsKind(kind) && !hasFlatForm(serviceConfiguredByResource(resource)))
    return onlyForm(qualified, warnings)
  return bothForms(flatForm(), qualified, naming, warnings)
}

const desired = ({ name, entry }: Form, isAlias = false): readonly DesiredConfigEntry[] =>
  name === undefined ? [] : [{ name, entry, isAlias }]

const onlyForm = (form: Form, warnings: readonly string[]): DesiredConfigEntries => ({
  entries: desired(form),
  rejection: form.problem,
  warnings,
})

function bothForms(
  flat: Form,
  qualified: Form,
  { callsUseFlatNames }: ServiceNaming,
  warnings: readonly string[],
): DesiredConfigEntries {
  const [inUse, other] = callsUseFlatNames ? [flat, qualified] : [qualified, flat]
  const isOneEntry = qualified.name !== undefined && foldCase(qualified.name) === foldCase(flat.name ?? '')
  return {
    // Write the flat entry first. It is the older entry, and the servers reject adding a destination address to it once
    // a newer entry has the same address.
    entries: isOneEntry
      ? desired(inUse.entry ? inUse : other)
      : [...desired(flat, !callsUseFlatNames), ...desired(qualified)],
    rejection: flat.entry || qualified.entry ? undefined : inUse.problem,
    warnings: [
      ...(qualified.problem === undefined
        ? []
        : [`this resource applies only to flat names (service names without a namespace): ${qualified.problem}`]),
      ...(flat.problem === undefined
        ? []
        : [`this resource applies only to namespace-qualified service names: ${flat.problem}`]),
      ...warnings,
    ],
  }
}

/** Returns a copy of the custom resource with the given spec. For intentions, sets the destination to `name`. */
function renamedObject({ kind, object }: CustomResource, name: string, spec: SpecObject): CustomResource['object'] {
  const { destination } = spec
  if (!isServiceIntentionsKind(kind) || !isSpecObject(destination)) return { ...object, spec }
  return { ...object, spec: { ...spec, destination: parseServiceReference(destination, 'name', '').renamed(name) } }
}

const qualifiedSpec = (resource: CustomResource, naming: ServiceNaming): SpecObject =>
  rewriteServiceReferences(resource.kind.entryKind, resource.object.spec ?? {}, (reference) => [
    reference.renamed(qualifyServiceReference(reference, resource, naming)),
  ])

/** Qualifies only the references to the services of peers, whose names do not depend on this cluster's naming. */
const specWithPeerNames = (resource: CustomResource, naming: ServiceNaming): SpecObject =>
  rewriteServiceReferences(resource.kind.entryKind, resource.object.spec ?? {}, (reference) => [
    reference.rest['peer']
      ? reference.renamed(qualifyServiceReference(reference, resource, naming))
      : reference.original,
  ])

/**
 * Whether a reference can be written with a flat name. "All services of namespace X" cannot, because dropping the
 * namespace would extend the rule to all services.
 */
const hasFlatForm = ({ name, namespace }: Pick<ServiceReference, 'name' | 'namespace'>): boolean =>
  name !== '*' || ['', '*', DEFAULT_NAMESPACE].includes(namespace)

/** Rewrites a spec for one of the two entries that a resource has during a migration. */
function migrationSpec(resource: CustomResource, naming: ServiceNaming, form: 'flat' | 'qualified'): SpecObject {
  const { entryKind } = resource.kind
  const spec = specWithPeerNames(resource, naming)
  const bothNames = (reference: ServiceReference): readonly SpecObject[] => {
    const names = hasFlatForm(reference) ? [reference.name] : []
    try {
      names.push(qualifyServiceReference(reference, resource, naming))
    } catch (error) {
      // Ignore the error for the flat entry, so that it keeps working. Building the qualified entry reports the error.
      if (form === 'qualified' || names.length === 0) throw error
    }
    const distinct = [...new Set(names)]
    if (entryKind !== 'service-intentions' || distinct.length === 1) return distinct.map(reference.renamed)
    // Callers use only one of the two names in this migration step. Mark the unused name as an alias, so that sidecars
    // do not close connections when its intention source is added or removed.
    const alias = distinct[naming.callsUseFlatNames ? 1 : 0]
    return distinct.map((name) => ({
      ...reference.renamed(name),
      ...(name === alias ? { description: MIGRATION_ALIAS_DESCRIPTION } : {}),
    }))
  }
  // Callers with flat names and callers with qualified names reach the same destinations and terminating gateways, so
  // these entries list both names.
  if (entryKind === 'service-intentions' || entryKind === 'terminating-gateway') {
    const both = rewriteServiceReferences(entryKind, spec, bothNames)
    const key = entryKind === 'service-intentions' ? 'sources' : 'services'
    return Array.isArray(both[key]) ? { ...both, [key]: withoutDuplicates(both[key]) } : both
  }
  if (entryKind === 'service-defaults') {
    // A rate limit must find its caller under either name.
    return rewriteServiceReferences(entryKind, spec, (reference) => {
      if (reference.field.includes('.callers[')) return bothNames(reference)
      return [
        reference.renamed(form === 'flat' ? reference.name : qualifyServiceReference(reference, resource, naming)),
      ]
    })
  }
  if (form === 'flat')
    return rewriteServiceReferences(entryKind, spec, (reference) => [reference.renamed(reference.name)])
  return entryKind === 'ingress-gateway' ? ingressSpecWithFlatHosts(resource, naming) : qualifiedSpec(resource, naming)
}

/** Deduplicates rules by name, keeping the most restrictive. Services in different namespaces can share a flat name. */
function withoutDuplicates(items: readonly unknown[]): readonly unknown[] {
  const strictness = ({ action, permissions }: SpecObject) =>
    action === 'deny' ? 2 : Array.isArray(permissions) ? 1 : 0
  const kept = new Map<unknown, unknown>()
  for (const item of items) {
    if (!isSpecObject(item)) continue
    const key = foldCase(JSON.stringify([item['name'], item['peer'] ?? '', item['datacenter'] ?? '']))
    const other = kept.get(key)
    if (!isSpecObject(other) || strictness(item) > strictness(other)) kept.set(key, item)
  }
  return [...kept.values()]
}

/**
 * Qualifies the service names of an ingress gateway. The default host, `<service>.ingress.*`, changes with the name, so
 * both the old and the new host are listed until the migration ends.
 */
function ingressSpecWithFlatHosts(resource: CustomResource, naming: ServiceNaming): SpecObject {
  const spec = resource.object.spec ?? {}
  const listeners: readonly unknown[] = Array.isArray(spec['listeners']) ? spec['listeners'] : []
  const isL7 = listeners.map((each) => isSpecObject(each) && isL7Protocol(String(each['protocol']).toLowerCase()))
  const listenerOf = ({ field }: ServiceReference) => Number(/\d+/.exec(field)?.[0])
  const hostKeyOf = (reference: ServiceReference) => `${listenerOf(reference)} ${foldCase(reference.name)}`
  const byHost = Map.groupBy(findServiceReferences('ingress-gateway', spec), hostKeyOf)
  return rewriteServiceReferences('ingress-gateway', spec, (reference) => {
    const name = qualifyServiceReference(reference, resource, naming)
    const { hosts } = reference.rest
    const usesDefault = isL7[listenerOf(reference)] && !(Array.isArray(hosts) && hosts.length > 0)
    const keepsHost = usesDefault && name !== reference.name && byHost.get(hostKeyOf(reference))?.length === 1
    const defaults = [reference.name, name].map((each) => `${each}.ingress.*`)
    return [{ ...reference.renamed(name), ...(keepsHost ? { hosts: defaults } : {}) }]
  })
}

/** Warns of references that are valid, but probably do not mean what their author expects. */
function referenceWarnings(resource: CustomResource, naming: ServiceNaming): readonly string[] {
  const implied = defaultReferenceNamespace(resource)
  const impliesGateways = implied === DEFAULT_NAMESPACE || implied === naming.releaseNamespace
  return findServiceReferences(resource.kind.entryKind, resource.object.spec ?? {}).flatMap((reference) => {
    const { field, name, namespace, rest } = reference
    if (rest['peer']) {
      return namespace === '' && name !== '' && name !== '*' && !name.includes(NAMESPACE_SEPARATOR)
        ? `${field} refers to the peer's service "${name}" outside any namespace: add its namespace in the peer, or "namespace: default" if the peer has flat names`
        : []
    }
    if (namespace === '' && !impliesGateways && isReservedServiceName(name, naming)) {
      return `${field} refers to the service "${name}" in namespace "${implied}"; to refer to the chart's gateway instead, add "namespace: default"`
    }
    return naming.callsUseFlatNames && isServiceIntentionsKind(resource.kind) && !hasFlatForm(reference)
      ? `${field} does not match callers in namespace "${namespace}" until the namespace migration reaches the step "switch"`
      : []
  })
}
