/**
 * Finds the names without `namespace` that deserve a warning. Consul's manifests mean any namespace by them, but with
 * qualified names they denote only the resource's. That is rarely meant in the release's namespace, where applications
 * seldom run, and elsewhere it weakens a deny. No I/O.
 */
import { DEFAULT_NAMESPACE } from '#mesh'
import {
  type CustomResource,
  isServiceIntentionsKind,
  namespaceOf,
  serviceConfiguredByResource,
} from './namespace-rules.ts'
import { isReservedServiceName, type ServiceNaming } from './naming.ts'
import { findServiceReferences, isSpecObject, type ServiceReference } from './service-references.ts'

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

const isDeny = (rule: unknown): boolean => isSpecObject(rule) && rule['action'] === 'deny'
const denies = ({ rest }: ServiceReference): boolean => [rest, rest['permissions']].flat().some(isDeny)

/** Describes the wildcards of the denies in another namespace than the release's; undefined if there are none. */
export function findNarrowDeny(resource: CustomResource, naming: ServiceNaming): string | undefined {
  const { kind, object } = resource
  const [destination, namespace] = [serviceConfiguredByResource(resource), namespaceOf(object)]
  if (!isServiceIntentionsKind(kind) || namespace === naming.releaseNamespace || destination.namespace !== '')
    return undefined
  const sources = findServiceReferences(kind.entryKind, object.spec ?? {}).filter(denies)
  if (sources.length === 0) return undefined
  const fields = [destination, ...sources.filter(({ rest }) => !rest['peer'])]
    .filter((reference) => reference.name === '*' && reference.namespace === '')
    .map(({ field }) => field)
  if (fields.length === 0) return undefined
  const where = destination.name === '*' ? `, in a resource in the namespace "${naming.releaseNamespace}",` : ''
  return describeWildcards(fields, namespace, naming, where)
}

function describeWildcards(fields: readonly string[], namespace: string, naming: ServiceNaming, where = ''): string {
  const covers = naming.hasFlatNames ? 'will, after the migration, cover' : 'covers'
  return `"*" in ${listed(fields)} ${covers} only the namespace "${namespace}": add namespace: "*"${where} for all namespaces, or namespace: ${namespace} if you mean that one`
}

/** Describes the wildcards of a ServiceIntentions that cover only the release's namespace; undefined if it has none. */
export function findNarrowWildcard(resource: CustomResource, naming: ServiceNaming): string | undefined {
  const fields = namesWithoutNamespace(resource, naming).flatMap(({ field, name }) => (name === '*' ? field : []))
  if (fields.length === 0 || !isServiceIntentionsKind(resource.kind)) return undefined
  return describeWildcards(fields, naming.releaseNamespace, naming)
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
