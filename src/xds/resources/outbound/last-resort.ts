/**
 * The last resort of a cluster with failover. Outlier detection may eject every local instance, and the failover targets
 * may then turn out to be worse. The aggregate cluster therefore ends with a copy of each such target that ejects nothing.
 */
import type { ResolvedCluster, ResolvedTarget } from '#mesh'

/** Whether a target has a last-resort copy. It does not depend on health, so that the aggregate cluster is constant. */
export const hasLastResort = ({ Targets, ClusterSet }: ResolvedCluster, target: ResolvedTarget): boolean =>
  !ClusterSet && target !== Targets.at(-1) && target.Gateway === 'none'

/**
 * Returns the name of a target's copy. A leading zero keeps the value of the failover index, from which servers of every
 * release attribute the traffic.
 */
const lastResortName = (name: string): string => name.replace(/^failover-target~/, '$&0')

/** Returns the last-resort copies of a cluster's targets. */
export const lastResortTargets = (cluster: ResolvedCluster): ResolvedTarget[] =>
  cluster.Targets.flatMap((each) => (hasLastResort(cluster, each) ? { ...each, Name: lastResortName(each.Name) } : []))

/** Returns every target that is rendered as an Envoy cluster. */
export const renderedTargets = (cluster: ResolvedCluster): readonly ResolvedTarget[] => [
  ...cluster.Targets,
  ...lastResortTargets(cluster),
]
