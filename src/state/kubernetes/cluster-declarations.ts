/**
 * Declares the tables of attached Kubernetes clusters and of controllers' leases. Servers of earlier releases ignore
 * them, and keep them in snapshots.
 */
import { ControllerLease, KubernetesCluster } from '#codec'
import { joinKeyParts } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

export const kubernetesClusterKey = (name: string): string => joinKeyParts('kubernetes-clusters', name)

export const kubernetesClustersTable: TableDeclaration<KubernetesCluster> = {
  name: 'kubernetes-clusters',
  schema: KubernetesCluster,
  matchesKey: ({ Name }, key) => Name === key,
  indexes: {},
}

/** No cluster can have this name. */
const OWN_CLUSTER = '-'

export const controllerLeaseKey = (cluster: string): string => joinKeyParts('controller-leases', cluster || OWN_CLUSTER)

export const controllerLeasesTable: TableDeclaration<ControllerLease> = {
  name: 'controller-leases',
  schema: ControllerLease,
  matchesKey: ({ Cluster }, key) => (Cluster || OWN_CLUSTER) === key,
  indexes: {},
}
