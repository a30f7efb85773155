/**
 * Decides when a config entry with a flat service name can be deleted, after a migration to qualified names.
 */
import { foldCase } from '#base'
import { type HttpClient, nonNullList, serviceInstancesResource } from '#client'
import { string } from '#codec'
import { DEFAULT_NAMESPACE } from '#mesh'
import {
  type CustomResourceKind,
  type CustomResourceObject,
  configEntryNameForResource,
} from '../../definitions/custom-resources.ts'

const NAMESPACE_META = 'k8s-namespace'

/** Whether an entry has the name that a resource has without its namespace. */
export const isUnqualifiedEntryOf = (name: string, kind: CustomResourceKind, object: CustomResourceObject): boolean =>
  name !== '*' && foldCase(name) === foldCase(configEntryNameForResource(kind, object))

/** Returns the note for the status of a resource whose old entry stays. */
export const keptEntryNote = (name: string, reason = 'other datacenters may still use it'): string =>
  `the old config entry "${name}" is not deleted yet: ${reason}`

/**
 * Returns why a config entry with a flat (namespace-less) service name is still needed, or undefined if it is not.
 * While instances still use the flat name, deleting the entry would make calls to them fail or bypass a deny intention.
 *
 * @param replacements - the names of the entries that replace it
 * @throws if a datacenter does not respond, because it may have such instances
 */
export async function reasonToRetainUnqualifiedEntry(
  name: string,
  replacements: readonly string[],
  client: HttpClient,
): Promise<string | undefined> {
  const datacenters = await client.get({ path: '/v1/catalog/datacenters', kind: nonNullList(string) })
  let unqualifiedIn: string | undefined
  for (const dc of datacenters) {
    const instances = await client.get(serviceInstancesResource(name), { query: { dc } })
    const namespaces = instances.map(({ ServiceMeta }) => ServiceMeta?.[NAMESPACE_META] ?? DEFAULT_NAMESPACE)
    if (namespaces.some((namespace) => namespace !== DEFAULT_NAMESPACE))
      return `pods in datacenter "${dc}" are still registered under that name`
    if (instances.length > 0) unqualifiedIn ??= dc
  }
  if (unqualifiedIn === undefined) return undefined
  // Only services on VMs or in `default` still use the flat name. If the new name has no instances, the custom resource
  // was meant for such a service, so the old entry must stay.
  for (const dc of datacenters) {
    for (const each of replacements) {
      if ((await client.get(serviceInstancesResource(each), { query: { dc } })).length > 0) return undefined
    }
  }
  return `the entry still configures a service in namespace "${DEFAULT_NAMESPACE}" of datacenter "${unqualifiedIn}", and no instance has the new, namespace-qualified name. Apply the resource in namespace "${DEFAULT_NAMESPACE}"`
}
