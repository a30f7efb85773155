/**
 * Confines pods' host names to the caller's cluster if that has the Service. While its `redis-0` restarts, another
 * cluster's `redis-0` is a different pod with different data.
 */
import type { CheckServiceNode } from '#codec'
import { clusterOfInstance, POD_HOSTNAME_META_KEY, podHostName } from '#mesh'
import type { ReadTx } from '#state'

/** Returns the instances, without the host names that callers in `cluster` may not use. */
export function withOwnHostNames(
  tx: ReadTx,
  service: string,
  cluster: string,
  instances: readonly CheckServiceNode[],
): readonly CheckServiceNode[] {
  const isForeign = (each: CheckServiceNode) =>
    podHostName(each) !== '' && clusterOfInstance(each.Service ?? {}) !== cluster
  // With a single cluster, a changed record must not rebuild the endpoints.
  if (!instances.some(isForeign)) return instances
  if (!tx.kubernetesServices.ofService(service, cluster).some(({ Cluster }) => Cluster === cluster)) return instances
  return instances.map((each) => {
    if (!each.Service || !isForeign(each)) return each
    return { ...each, Service: { ...each.Service, Meta: { ...each.Service.Meta, [POD_HOSTNAME_META_KEY]: '' } } }
  })
}
