/**
 * Lists the custom resources of a cluster, whose release may be older than this command.
 */
import { errorMessageOf } from '#base'
import { CONSUL_API_GROUP, type CustomResourceObject, type KubeResourceType } from '#kubernetes'
import type { ClusterTools } from './cluster-tools.ts'
import { listObjects } from './mesh-pods.ts'

/** kubectl's errors for a raw request and for a named kind. The former does not say which kind is missing. */
const MISSING_KIND = /NotFound|have a resource type/

/** Lists the resources of these kinds in all namespaces. Releases before 0.6.0 have no CRD for JWTProviders. */
export async function listCustomResources(
  tools: ClusterTools,
  kinds: readonly KubeResourceType[],
): Promise<readonly CustomResourceObject[]> {
  try {
    const names = kinds.map(({ plural }) => `${plural}.${CONSUL_API_GROUP}`)
    return await listObjects<CustomResourceObject>(tools, names.join(','), '--all-namespaces')
  } catch (error) {
    const others = kinds.filter(({ plural }) => plural !== 'jwtproviders')
    if (others.length === kinds.length || !MISSING_KIND.test(errorMessageOf(error))) throw error
    return await listCustomResources(tools, others)
  }
}
