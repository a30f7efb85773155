/**
 * Finds the names without `namespace` in a resource in the release's namespace. Consul's manifests mean any namespace by
 * them, but with qualified names they denote only the release's, where applications rarely run. No I/O.
 */
import { DEFAULT_NAMESPACE } from '#mesh'
import {
  type CustomResource,
  isServiceIntentionsKind,
  namespaceOf,
  serviceConfiguredByResource,
} from './namespace-rules.ts'
import { isReservedServiceName, type ServiceNaming } from './naming.ts'
import { findServiceReferences, type ServiceReference } from './service-references.ts'

const MAX_NAMED = 3

type Name = Pick<ServiceReference, 'field' | 'name'>

function namesWithoutNamespace(resource: CustomResource, naming: ServiceNaming): readonly Name[] {
  const { kind, object } = resource
  const own = serviceConfiguredByResource(resource)
  // The sources of intentions take the namespace of their destination.
  if (!naming.hasQualifiedNames || namespaceOf(object) !== naming.releaseNamespace || own.namespace !== '') return []
  const references = findServiceReferences(kind.entryKind, object.spec ?? {}).filter(
    ({ namespace, rest }) => namespace === '' && !rest['peer'],
  )
  return [...(isServiceIntentionsKind(kind) ? [own] : []), ...references]
}

function listed(texts: readonly string[]): string {
  const more = texts.length > MAX_NAMED ? ` and ${texts.length - MAX_NAMED} more` : ''
  return `${texts.slice(0, MAX_NAMED).join(', ')}${more}`
}

/** Describes the wildcards of a ServiceIntentions that cover only the release's namespace; undefined if it has none. */
export function findNarrowWildcard(resource: CustomResource, naming: ServiceNaming): string | undefined {
  const fields = namesWithoutNamespace(resource, naming).flatMap(({ field, name }) => (name === '*' ? field : []))
  if (fields.length === 0 || !isServiceIntentionsKind(resource.kind)) return undefined
  const { releaseNamespace: release } = naming
  const covers = naming.hasFlatNames ? 'will, after the migration, cover' : 'covers'
  return `"*" in ${listed(fields)} ${covers} only the namespace "${release}": add namespace: "*" for all namespaces, or namespace: ${release} if you mean that one`
}

/** Describes the references that denote a service in the release's namespace; undefined if there is none. */
export function findImpliedReleaseNamespace(resource: CustomResource, naming: ServiceNaming): string | undefined {
  const { releaseNamespace: release } = naming
  // In `default`, a name is the same with and without namespaces.
  if (release === DEFAULT_NAMESPACE) return undefined
  const names = namesWithoutNamespace(resource, naming)
    .filter(({ name }) => name !== '' && name !== '*' && !isReservedServiceName(name, naming))
    .map(({ field, name }) => `${JSON.stringify(name)} in ${field}`)
  if (names.length === 0) return undefined
  return `without a namespace, ${listed(names)} can only mean the release's namespace "${release}": add the service's namespace, which is "default" for a service on machines`
}
