/**
 * Lists the custom resources of a cluster.
 */
import { CONSUL_API_GROUP, type CustomResourceObject, type KubeResourceType } from '#kubernetes'
import type { ClusterTools } from './cluster-tools.ts'
import { listObjects } from './mesh-pods.ts'

/** Lists the resources of these kinds in all namespaces. */
export function listCustomResources(
  tools: ClusterTools,
  kinds: readonly KubeResourceType[],
): Promise<readonly CustomResourceObject[]> {
  const names = kinds.map(({ plural }) => `${plural}.${CONSUL_API_GROUP}`)
  return listObjects<CustomResourceObject>(tools, names.join(','), '--all-namespaces')
}
