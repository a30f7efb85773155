/**
 * The last resort of a cluster with failover. Outlier detection may eject every local instance, and the failover targets
 * may then turn out to be worse. The aggregate cluster therefore ends with copies of its targets that eject nothing.
 */
import type { ResolvedCluster, ResolvedTarget } from '#mesh'

/** Whether calls return to a target first. It does not depend on health, so that the aggregate cluster is constant. */
export const isLocalFallback = ({ Targets, ClusterSet }: ResolvedCluster, target: ResolvedTarget): boolean =>
  !ClusterSet && target !== Targets.at(-1) && target.Gateway === 'none'

/**
 * Returns the name of a target's copy. A leading zero keeps the value of the failover index, from which servers of every
 * release attribute the traffic.
 */
const lastResortName = (name: string): string => name.replace(/^failover-target~/, '$&0')

/**
 * Returns the last-resort copies of a cluster's targets. A local copy keeps Envoy out of panic mode, so the other
 * targets need copies too: a retry could not reach their ejected instances otherwise.
 */
function lastResortTargets(cluster: ResolvedCluster): ResolvedTarget[] {
  const local = cluster.Targets.filter((each) => isLocalFallback(cluster, each))
  if (local.length === 0) return []
  return [...new Set([...local, ...cluster.Targets])].map((each) => ({ ...each, Name: lastResortName(each.Name) }))
}

/** Returns every target that is rendered as an Envoy cluster. */
export const renderedTargets = (cluster: ResolvedCluster): readonly ResolvedTarget[] => [
  ...cluster.Targets,
  ...lastResortTargets(cluster),
]
