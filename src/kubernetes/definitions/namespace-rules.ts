/**
 * The rules for custom resources when Consul namespaces are enabled: which entry a resource may write, and which
 * services its references denote. No I/O.
 */
import type { ConfigEntry } from '#codec'
import { DEFAULT_NAMESPACE, isNamespaceName, NAMESPACE_SEPARATOR, namespaceWildcard } from '#mesh'
import { kubernetesError } from '../errors.ts'
import { type CustomResourceKind, type CustomResourceObject, configEntryNameForResource } from './custom-resources.ts'
import { isReservedServiceName, meshServiceName, type ServiceNaming } from './naming.ts'
import { isSpecObject, parseServiceReference, type ServiceReference } from './service-references.ts'

/** A custom resource with its kind. */
export interface CustomResource {
  readonly kind: CustomResourceKind
  readonly object: CustomResourceObject
}

/** The kinds whose entry belongs to one service. All others, including any kind added later, are mesh-wide. */
const SERVICE_KINDS: ReadonlySet<ConfigEntry['Kind']> = new Set([
  'service-defaults',
  'service-resolver',
  'service-router',
  'service-splitter',
  'service-intentions',
])

export const isMeshWideKind = ({ entryKind }: CustomResourceKind): boolean => !SERVICE_KINDS.has(entryKind)
export const isServiceIntentionsKind = ({ entryKind }: CustomResourceKind): boolean =>
  entryKind === 'service-intentions'
export const namespaceOf = ({ metadata }: Pick<CustomResourceObject, 'metadata'>): string =>
  metadata.namespace || DEFAULT_NAMESPACE

/** Returns the only namespace whose pods use a resource's Destination under its qualified name; empty if there is none. */
export function confinementOf({ kind, object }: CustomResource, naming: ServiceNaming): string {
  const isTenant = namespaceOf(object) !== naming.releaseNamespace
  return isTenant && kind.entryKind === 'service-defaults' ? namespaceOf(object) : ''
}

const violation = (problem: string, fix: string) => kubernetesError('NAMESPACE_RULE', { problem, fix })

/** The service that a resource configures, with its name and namespace exactly as written in the resource. */
export function serviceConfiguredByResource({
  kind,
  object,
}: CustomResource): Pick<ServiceReference, 'field' | 'name' | 'namespace'> {
  const destination = object.spec?.['destination']
  const name = configEntryNameForResource(kind, object)
  if (!isServiceIntentionsKind(kind)) return { field: 'metadata', name, namespace: '' }
  const { field, namespace } = parseServiceReference(
    isSpecObject(destination) ? destination : {},
    'name',
    'spec.destination',
  )
  return { field, name, namespace }
}

/**
 * The default namespace for service references that omit `namespace`. This is the resource's namespace, except that an
 * intention source defaults to the destination's namespace.
 */
export const defaultReferenceNamespace = (resource: CustomResource): string =>
  serviceConfiguredByResource(resource).namespace.toLowerCase() || namespaceOf(resource.object)

/** Returns the namespace-qualified name of a service. @throws NAMESPACE_RULE */
function qualify(field: string, namespace: string, name: string, naming: ServiceNaming): string {
  if (namespace === '*') {
    if (name === '*') return name
    throw violation(
      `${field} cannot refer to "${name}" in all namespaces`,
      `set ${field}.namespace to the service's namespace`,
    )
  }
  if (!isNamespaceName(namespace)) {
    throw violation(`${field}.namespace is ${JSON.stringify(namespace)}`, 'set it to the name of a namespace')
  }
  return name === '*' ? namespaceWildcard(namespace) : meshServiceName(namespace, name, naming)
}

/**
 * Returns the name of a resource's entry.
 * @throws NAMESPACE_RULE if the resource's namespace may not write that entry
 */
export function qualifiedEntryName(resource: CustomResource, naming: ServiceNaming): string {
  const { kind, object } = resource
  const own = namespaceOf(object)
  const { field, name } = serviceConfiguredByResource(resource)
  const release = `the release's namespace "${naming.releaseNamespace}"`
  const isTenant = own !== naming.releaseNamespace
  if (isMeshWideKind(kind)) {
    if (!isTenant) return name
    throw violation(
      `${kind.kind} affects all namespaces, so it is not allowed in namespace "${own}"`,
      `apply it in ${release} (kubectl apply --namespace ${naming.releaseNamespace})`,
    )
  }
  if (name === '') throw violation(`${field}.name is empty`, 'set it to the name of a service')
  const namespace = defaultReferenceNamespace(resource)
  const qualified = qualify(field, namespace, name, naming)
  if (!isTenant) return qualified
  if (namespace !== own) {
    throw violation(
      `${field}.namespace is "${namespace}", but a resource in namespace "${own}" can configure only that namespace's services`,
      `apply it in ${namespace === '*' ? '' : `namespace "${namespace}" or in `}${release}`,
    )
  }
  if (name.includes(NAMESPACE_SEPARATOR)) {
    throw violation(
      `${field}.name ${JSON.stringify(name)} contains "${NAMESPACE_SEPARATOR}", which separates a namespace from a service`,
      `use the name of the Kubernetes Service; for a service outside Kubernetes, apply this resource in ${release} with ${field}.namespace "default"`,
    )
  }
  if (isReservedServiceName(qualified, naming)) {
    throw violation(
      `"${name}" is reserved for the servers or for one of the chart's gateways`,
      `apply this resource in ${release}`,
    )
  }
  return qualified
}

/**
 * Returns the qualified name of the service that a reference denotes; empty for the resource's own service.
 * @throws NAMESPACE_RULE
 */
export function qualifyServiceReference(
  reference: ServiceReference,
  resource: CustomResource,
  naming: ServiceNaming,
): string {
  const { field, rest } = reference
  // Only routing entries may omit the service. Elsewhere the entry's validation reports the missing name.
  const isRouting = !isMeshWideKind(resource.kind) && !/^service-(?:intentions|defaults)$/.test(resource.kind.entryKind)
  const name = reference.name || (isRouting && reference.namespace !== '' ? resource.object.metadata.name : '')
  // The namespace is the peer's, which may have none, so this cluster implies nothing about it.
  if (name === '' || (rest['peer'] && reference.namespace === '')) return name
  const namespace = reference.namespace.toLowerCase() || defaultReferenceNamespace(resource)
  const exportsNamespace = resource.kind.entryKind === 'exported-services' && reference.namespace !== ''
  if (name === '*' && namespace !== '*' && !isServiceIntentionsKind(resource.kind) && !exportsNamespace) {
    throw violation(
      `${field} selects all services of namespace "${namespace}", which only intentions can do`,
      `list the services, or set ${field}.namespace to "*" for all namespaces`,
    )
  }
  return qualify(field, namespace, name, rest['peer'] ? { ...naming, reservedNames: [] } : naming)
}
