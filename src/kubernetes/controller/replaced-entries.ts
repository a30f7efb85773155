/**
 * Decides when the flat config entry of a service that has moved to its qualified name can be deleted.
 */
import { type HttpClient, instancesOf, listOf } from '#client'
import { string } from '#codec'
import { DEFAULT_NAMESPACE } from '#mesh'

const NAMESPACE_META = 'k8s-namespace'

/**
 * Returns a datacenter in which pods outside the `default` namespace are still registered under a flat name. They
 * depend on the flat entry: without it, calls to them would fail or escape a deny intention.
 *
 * @throws if a datacenter does not respond, because it may have such pods
 */
export async function datacenterUsingFlatName(name: string, client: HttpClient): Promise<string | undefined> {
  for (const dc of await client.get({ path: '/v1/catalog/datacenters', kind: listOf(string) })) {
    const instances = await client.get(instancesOf(name), { query: { dc } })
    const namespaces = instances.map(({ ServiceMeta }) => ServiceMeta?.[NAMESPACE_META] ?? DEFAULT_NAMESPACE)
    if (namespaces.some((namespace) => namespace !== DEFAULT_NAMESPACE)) return dc
  }
  return undefined
}
