/**
 * Reads and writes the attached Kubernetes clusters, and the leases of controllers.
 */
import type { ControllerLease, KubernetesCluster } from '#codec'
import type { WritePlan } from '../plan.ts'
import { rowValues } from '../table.ts'
import type { ReadSource } from '../tables.ts'
import { controllerLeaseKey, kubernetesClusterKey } from './cluster-declarations.ts'

export interface KubernetesClusterReaders {
  readonly controllerLeases: {
    get(cluster: string): ControllerLease | undefined
    all(): readonly ControllerLease[]
  }
  readonly kubernetesClusters: {
    get(name: string): KubernetesCluster | undefined
    all(): readonly KubernetesCluster[]
  }
}

export interface KubernetesClusterWriters {
  putControllerLease(lease: ControllerLease): boolean
  deleteControllerLease(cluster: string): boolean
  putKubernetesCluster(cluster: KubernetesCluster): boolean
  deleteKubernetesCluster(name: string): boolean
}

export function createKubernetesClusterReaders(source: ReadSource): KubernetesClusterReaders {
  return {
    controllerLeases: {
      get(cluster) {
        const { controllerLeases } = source.tables()
        source.see(controllerLeases.recordTopic(controllerLeaseKey(cluster)))
        return controllerLeases.get(controllerLeaseKey(cluster))?.value
      },
      all() {
        const { controllerLeases } = source.tables()
        source.see(controllerLeases.allTopic())
        return rowValues(controllerLeases.rows)
      },
    },
    kubernetesClusters: {
      get(name) {
        const { kubernetesClusters } = source.tables()
        source.see(kubernetesClusters.recordTopic(kubernetesClusterKey(name)))
        return kubernetesClusters.get(kubernetesClusterKey(name))?.value
      },
      all() {
        const { kubernetesClusters } = source.tables()
        source.see(kubernetesClusters.allTopic())
        return rowValues(kubernetesClusters.rows)
      },
    },
  }
}

export function createKubernetesClusterWriters(plan: WritePlan): KubernetesClusterWriters {
  return {
    putControllerLease: (lease) => plan.put(plan.tables().controllerLeases, controllerLeaseKey(lease.Cluster), lease),
    deleteControllerLease: (cluster) => plan.delete(plan.tables().controllerLeases, controllerLeaseKey(cluster)),
    putKubernetesCluster: (cluster) =>
      plan.put(plan.tables().kubernetesClusters, kubernetesClusterKey(cluster.Name), cluster),
    deleteKubernetesCluster: (name) => plan.delete(plan.tables().kubernetesClusters, kubernetesClusterKey(name)),
  }
}
