/**
 * Lists the custom resources of a cluster, whose release may be older than this command.
 */
import { errorMessageOf } from '#base'
import { CONSUL_API_GROUP, type CustomResourceObject, type KubeResourceType } from '#kubernetes'
import { type ClusterTools, KIND_NOT_SERVED } from './cluster-tools.ts'
import { listObjects } from './mesh-pods.ts'

/** Lists the resources of these kinds in all namespaces. Releases before 0.6.0 have no CRD for JWTProviders. */
export async function listCustomResources(
  tools: ClusterTools,
  kinds: readonly KubeResourceType[],
): Promise<readonly CustomResourceObject[]> {
  try {
    const names = kinds.map(({ plural }) => `${plural}.${CONSUL_API_GROUP}`)
    return await listObjects<CustomResourceObject>(tools, names.join(','), '--all-namespaces')
  } catch (error) {
    // The error of a raw request does not say which kind is missing.
    const others = kinds.filter(({ plural }) => plural !== 'jwtproviders')
    if (others.length === kinds.length || !KIND_NOT_SERVED.test(errorMessageOf(error))) throw error
    return await listCustomResources(tools, others)
  }
}
