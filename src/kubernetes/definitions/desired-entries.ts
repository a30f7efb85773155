/**
 * Computes the config entries for a custom resource. Normally there is a single entry. During a name migration there
 * can be two: one with flat service names and one with namespace-qualified names. The controller and the validating
 * webhook share this module, so they apply the same rules. No I/O.
 */
import { foldCase, messageOf } from '#base'
import type { ConfigEntry } from '#codec'
import { ALIAS_SOURCE_DESCRIPTION, DEFAULT_NAMESPACE, isL7Protocol } from '#mesh'
import { entryNameOf, resourceToConfigEntry } from './custom-resources.ts'
import {
  type CustomResource,
  configuredService,
  defaultReferenceNamespace,
  isIntentions,
  namespaceOf,
  qualifiedEntryName,
  qualifiedReference,
} from './namespace-rules.ts'
import { isReservedName, type ServiceNaming } from './naming.ts'
import {
  findServiceReferences,
  isSpec,
  parseServiceReference,
  rewriteReferences,
  type ServiceReference,
  type Spec,
} from './service-references.ts'

/**
 * Meta key with the `namespace/name` of the custom resource that wrote an entry. Not set in flat mode, where the
 * resource is found by the entry's name.
 */
export const RESOURCE_META = 'hanse/kubernetes-resource'

export const resourceKey = ({ object }: Pick<CustomResource, 'object'>): string =>
  `${namespaceOf(object)}/${object.metadata.name}`

export interface DesiredEntry {
  readonly name: string
  /** Undefined if the spec is invalid. */
  readonly entry: ConfigEntry | undefined
  /** Whether the entry exists only for callers that still use flat names after the `switch` step. */
  readonly isAlias: boolean
}

export interface DesiredEntries {
  readonly entries: readonly DesiredEntry[]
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

export function desiredEntries(resource: CustomResource, datacenter: string, naming: ServiceNaming): DesiredEntries {
  const { kind, object } = resource
  const formOf = (nameOf: () => string, specOf: () => Spec): Form => {
    let name: string | undefined
    try {
      name = nameOf()
      if (kind.onlyName !== undefined && object.metadata.name !== kind.onlyName) {
        return { name, problem: `metadata.name: must be "${kind.onlyName}"` }
      }
      if (naming.mode === 'flat') return { name, entry: resourceToConfigEntry(kind, object, datacenter) }
      const entry = resourceToConfigEntry(kind, renamedObject(resource, name, specOf()), datacenter, name)
      return { name, entry: { ...entry, Meta: { ...entry.Meta, [RESOURCE_META]: resourceKey(resource) } } }
    } catch (error) {
      return { ...(name === undefined ? {} : { name }), problem: messageOf(error) }
    }
  }
  const flatForm = () =>
    formOf(
      () => entryNameOf(kind, object),
      () => migrationSpec(resource, naming, 'flat'),
    )
  const qualifiedForm = (specOf: () => Spec) => formOf(() => qualifiedEntryName(resource, naming), specOf)
  if (naming.mode === 'flat') return onlyForm(flatForm(), [])
  const warnings = referenceWarnings(resource, naming)
  if (naming.mode === 'qualified')
    return onlyForm(
      qualifiedForm(() => qualifiedSpec(resource, naming)),
      warnings,
    )
  const qualified = qualifiedForm(() => migrationSpec(resource, naming, 'qualified'))
  if (isIntentions(kind) && !hasFlatForm(configuredService(resource))) return onlyForm(qualified, warnings)
  return bothForms(flatForm(), qualified, naming, warnings)
}

const desired = ({ name, entry }: Form, isAlias = false): readonly DesiredEntry[] =>
  name === undefined ? [] : [{ name, entry, isAlias }]

const onlyForm = (form: Form, warnings: readonly string[]): DesiredEntries => ({
  entries: desired(form),
  rejection: form.problem,
  warnings,
})

function bothForms(flat: Form, qualified: Form, { mode }: ServiceNaming, warnings: readonly string[]): DesiredEntries {
  const [inUse, other] = mode === 'prepare' ? [flat, qualified] : [qualified, flat]
  const isOneEntry = qualified.name !== undefined && foldCase(qualified.name) === foldCase(flat.name ?? '')
  return {
    // Write the flat entry first. It is the older entry, and the servers reject adding a destination address to it once
    // a newer entry has the same address.
    entries: isOneEntry
      ? desired(inUse.entry ? inUse : other)
      : [...desired(flat, mode === 'switch'), ...desired(qualified)],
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

/** Returns the object with a rewritten spec, in which an intention's destination is the entry's name. */
function renamedObject({ kind, object }: CustomResource, name: string, spec: Spec): CustomResource['object'] {
  const { destination } = spec
  if (!isIntentions(kind) || !isSpec(destination)) return { ...object, spec }
  return { ...object, spec: { ...spec, destination: parseServiceReference(destination, 'name', '').renamed(name) } }
}

const qualifiedSpec = (resource: CustomResource, naming: ServiceNaming): Spec =>
  rewriteReferences(resource.kind.entryKind, resource.object.spec ?? {}, (reference) => [
    reference.renamed(qualifiedReference(reference, resource, naming)),
  ])

/**
 * Whether a reference can be written with a flat name. "All services of namespace X" cannot, because dropping the
 * namespace would extend the rule to all services.
 */
const hasFlatForm = ({ name, namespace }: Pick<ServiceReference, 'name' | 'namespace'>): boolean =>
  name !== '*' || ['', '*', DEFAULT_NAMESPACE].includes(namespace)

/** Rewrites a spec for one of the two entries that a resource has during a migration. */
function migrationSpec(resource: CustomResource, naming: ServiceNaming, form: 'flat' | 'qualified'): Spec {
  const { entryKind } = resource.kind
  const spec = resource.object.spec ?? {}
  const bothNames = (reference: ServiceReference): readonly Spec[] => {
    const names = hasFlatForm(reference) ? [reference.name] : []
    try {
      names.push(qualifiedReference(reference, resource, naming))
    } catch (error) {
      // Ignore the error for the flat entry, so that it keeps working. Building the qualified entry reports the error.
      if (form === 'qualified' || names.length === 0) throw error
    }
    const distinct = [...new Set(names)]
    if (entryKind !== 'service-intentions' || distinct.length === 1) return distinct.map(reference.renamed)
    // Mark the name that callers do not use in this migration step as an alias, so that sidecars do not close
    // connections when that intention source is added or removed.
    const alias = distinct[naming.mode === 'prepare' ? 1 : 0]
    return distinct.map((name) => ({
      ...reference.renamed(name),
      ...(name === alias ? { description: ALIAS_SOURCE_DESCRIPTION } : {}),
    }))
  }
  // Callers with flat names and callers with qualified names reach the same destinations and terminating gateways, so
  // these entries list both names.
  if (entryKind === 'service-intentions' || entryKind === 'terminating-gateway') {
    const both = rewriteReferences(entryKind, spec, bothNames)
    const key = entryKind === 'service-intentions' ? 'sources' : 'services'
    return Array.isArray(both[key]) ? { ...both, [key]: withoutDuplicates(both[key]) } : both
  }
  if (form === 'flat') return rewriteReferences(entryKind, spec, (reference) => [reference.renamed(reference.name)])
  return entryKind === 'ingress-gateway' ? ingressSpecWithFlatHosts(resource, naming) : qualifiedSpec(resource, naming)
}

/** Deduplicates rules by name, keeping the most restrictive. Services in different namespaces can share a flat name. */
function withoutDuplicates(items: readonly unknown[]): readonly unknown[] {
  const strictness = ({ action, permissions }: Spec) => (action === 'deny' ? 2 : Array.isArray(permissions) ? 1 : 0)
  const kept = new Map<unknown, unknown>()
  for (const item of items) {
    if (!isSpec(item)) continue
    const key = foldCase(JSON.stringify([item['name'], item['peer'] ?? '', item['datacenter'] ?? '']))
    const other = kept.get(key)
    if (!isSpec(other) || strictness(item) > strictness(other)) kept.set(key, item)
  }
  return [...kept.values()]
}

/**
 * Qualifies the service names of an ingress gateway. The default host, `<service>.ingress.*`, changes with the name, so
 * both the old and the new host are listed until the migration ends.
 */
function ingressSpecWithFlatHosts(resource: CustomResource, naming: ServiceNaming): Spec {
  const spec = resource.object.spec ?? {}
  const listeners: readonly unknown[] = Array.isArray(spec['listeners']) ? spec['listeners'] : []
  const isL7 = listeners.map((each) => isSpec(each) && isL7Protocol(String(each['protocol']).toLowerCase()))
  const listenerOf = ({ field }: ServiceReference) => Number(/\d+/.exec(field)?.[0])
  const hostKeyOf = (reference: ServiceReference) => `${listenerOf(reference)} ${foldCase(reference.name)}`
  const byHost = Map.groupBy(findServiceReferences('ingress-gateway', spec), hostKeyOf)
  return rewriteReferences('ingress-gateway', spec, (reference) => {
    const name = qualifiedReference(reference, resource, naming)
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
    const { field, name, namespace } = reference
    if (namespace === '' && !impliesGateways && isReservedName(name, naming)) {
      return `${field} refers to the service "${name}" in namespace "${implied}"; to refer to the chart's gateway instead, add "namespace: default"`
    }
    return naming.mode === 'prepare' && isIntentions(resource.kind) && !hasFlatForm(reference)
      ? `${field} does not match callers in namespace "${namespace}" until the namespace migration reaches the step "switch"`
      : []
  })
}
