/**
 * Lists the objects that a user must edit before the migration step `switch`, because they mean something else once
 * service names are qualified. No I/O.
 */
import { errorMessageOf, foldCase } from '#base'
import { DEFAULT_NAMESPACE } from '#mesh'
import { findGatewayNamespaceProblem } from '../gateway-api/backends.ts'
import type { Gateway } from '../gateway-api/objects.ts'
import type { Route } from '../gateway-api/route-objects.ts'
import {
  type CustomResource,
  confinementOf,
  defaultReferenceNamespace,
  isMeshWideKind,
  isServiceIntentionsKind,
  namespaceOf,
  qualifiedEntryName,
  qualifyServiceReference,
  serviceConfiguredByResource,
} from './namespace-rules.ts'
import { isReservedServiceName, type ServiceNaming } from './naming.ts'
import { findServiceReferences, type ServiceReference } from './service-references.ts'

/** The objects that can contain flat service names. */
export interface NameMigrationInputs {
  readonly resources: readonly CustomResource[]
  /** For each case-folded flat service name, the namespaces whose pods are registered under it. */
  readonly podNamespaces: ReadonlyMap<string, ReadonlySet<string>>
  /** The Gateways of this release's class, and the routes that are attached to them. */
  readonly gateways?: readonly Gateway[]
  readonly routes?: readonly { readonly kind: string; readonly route: Route }[]
}

export interface NameMigrationEdit {
  /** The object, such as `ServiceIntentions shop/api`. */
  readonly object: string
  /** Only a `warning` if the namespace of a service or of its callers is unknown, because the object may then need no edit. */
  readonly level: 'problem' | 'warning'
  /** What changes, and the fix. */
  readonly text: string
}

type Finding = Omit<NameMigrationEdit, 'object'>
/** Returns the namespaces that a service will be in once its flat name is qualified; empty if they are unknown. */
type Locate = (name: string) => readonly string[]

const problem = (text: string): readonly Finding[] => [{ level: 'problem', text }]
const listed = (namespaces: readonly string[]) => namespaces.map((each) => `"${each}"`).join(' and ')

/** Lists the edits that users must make for a migration to qualified names. */
export function findRequiredMigrationEdits(
  objects: NameMigrationInputs,
  naming: ServiceNaming,
): readonly NameMigrationEdit[] {
  const { resources, gateways = [], routes = [] } = objects
  const locate = locator(objects, naming)
  const about = (kind: string, object: Pick<Route, 'metadata'>, findings: readonly Finding[]) =>
    findings.map((finding) => ({ object: `${kind} ${namespaceOf(object)}/${object.metadata.name}`, ...finding }))
  return [
    ...resources.flatMap((each) => about(each.kind.kind, each.object, resourceFindings(each, locate, naming))),
    ...gateways.flatMap((gateway) => {
      const text = findGatewayNamespaceProblem(namespaceOf(gateway), naming)
      return about('Gateway', gateway, text === undefined ? [] : problem(text))
    }),
    ...routes.flatMap(({ kind, route }) => about(kind, route, routeFindings(route, locate))),
  ]
}

function locator({ resources, podNamespaces, gateways = [] }: NameMigrationInputs, naming: ServiceNaming): Locate {
  const gatewayNames = new Set(gateways.map(({ metadata }) => metadata.name))
  // An external destination has no pods. It is in the namespace of the ServiceDefaults resource that declares it.
  const destinations = Map.groupBy(
    resources.filter(({ kind, object }) => kind.entryKind === 'service-defaults' && object.spec?.['destination']),
    ({ object }) => object.metadata.name,
  )
  return (name) => {
    const folded = foldCase(name)
    if (isReservedServiceName(name, naming)) return [DEFAULT_NAMESPACE, naming.releaseNamespace]
    if (gatewayNames.has(folded)) return [DEFAULT_NAMESPACE]
    const declared = destinations.get(folded)?.map(({ object }) => namespaceOf(object))
    return [...(podNamespaces.get(folded) ?? declared ?? [])].sort()
  }
}

function resourceFindings(resource: CustomResource, locate: Locate, naming: ServiceNaming): readonly Finding[] {
  const { kind, object } = resource
  const references = findServiceReferences(kind.entryKind, object.spec ?? {})
  try {
    qualifiedEntryName(resource, naming)
    for (const reference of references) qualifyServiceReference(reference, resource, naming)
  } catch (error) {
    return problem(errorMessageOf(error))
  }
  const implied = defaultReferenceNamespace(resource)
  const subject = serviceConfiguredByResource(resource)
  const places = isMeshWideKind(kind) || subject.namespace !== '' ? [] : locate(subject.name)
  if (places.length > 0 && !places.includes(implied)) {
    return problem(`service "${subject.name}" is in namespace ${listed(places)}: apply the resource there`)
  }
  const confinement = object.spec?.['destination'] ? confinementOf(resource, naming) : ''
  if (confinement !== '') {
    const text = `spec.destination will apply only to the pods of namespace "${confinement}": if others call it, apply a copy in their namespace or in "${naming.releaseNamespace}"`
    return [{ level: 'warning', text }]
  }
  const wildcard = isServiceIntentionsKind(kind) && subject.name === '*' ? [subject] : []
  const local = references.filter(({ rest }) => !rest['peer'])
  return [...wildcard, ...local].flatMap((reference) => referenceFindings(reference, implied, locate))
}

function referenceFindings(
  { field, name, namespace }: Pick<ServiceReference, 'field' | 'name' | 'namespace'>,
  implied: string,
  locate: Locate,
): readonly Finding[] {
  if (name === '' || namespace !== '' || implied === '*') return []
  if (name === '*') {
    return problem(`${field} will match only namespace "${implied}": set ${field}.namespace to "*" or "${implied}"`)
  }
  const places = locate(name)
  if (places.includes(implied)) return []
  const text = `${field} will mean "${name}" in namespace "${implied}", but`
  if (places.length > 0) return problem(`${text} that service is in ${listed(places)}: set ${field}.namespace`)
  const fix = `set ${field}.namespace (use "default" for a service outside Kubernetes)`
  return [{ level: 'warning', text: `${text} no pod of that service was found: ${fix}` }]
}

function routeFindings(route: Route, locate: Locate): readonly Finding[] {
  return (route.spec.rules ?? []).flatMap(({ backendRefs = [] }, rule) =>
    backendRefs.flatMap(({ name, namespace = '' }, at) => {
      const field = `spec.rules[${rule}].backendRefs[${at}]`
      return referenceFindings({ field, name, namespace }, namespace || namespaceOf(route), locate)
    }),
  )
}
