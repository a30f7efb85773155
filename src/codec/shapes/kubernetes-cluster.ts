/**
 * Schemas of the Kubernetes clusters that use a datacenter's servers as external servers.
 */
import { bool, list, string, struct } from '../schema/schema.ts'
import { queryMeta, queryOptions } from './common.ts'

/** A cluster's claim to its name. */
export const KubernetesCluster = struct('KubernetesCluster', {
  Name: string,
  /** The UID of the namespace kube-system, which outlives a reinstallation. */
  UID: string,
  /** The Helm release, as `namespace/name`. */
  Release: string,
  /** The CIDRs from which pods get their addresses; empty if they are unknown. */
  PodRanges: list(string),
})
export type KubernetesCluster = ReturnType<typeof KubernetesCluster.of>

/** Attaches or removes a cluster. */
export const KubernetesClusterRequest = struct('KubernetesClusterRequest', {
  Datacenter: string,
  Cluster: KubernetesCluster,
  /** Without it, a server of 0.6.0 deletes the cluster's lease. */
  UsesLease: bool,
  ...queryOptions,
})

/** Lists the clusters. */
export const KubernetesClustersQuery = struct('KubernetesClustersQuery', {
  Datacenter: string,
  WithPods: bool,
  ...queryOptions,
})

const attachedClusters = {
  Clusters: list(KubernetesCluster),
  /** The registered pods, including those of the cluster that runs the servers. Only listed on request. */
  Pods: list(struct('ClusterPod', { Cluster: string, UID: string, Address: string })),
  Datacenter: string,
  PrimaryDatacenter: string,
  /** Whether the datacenter joined its federation by invitation. */
  IsInvited: bool,
}

/** The clusters of a datacenter, and what they must know about it. */
export const AttachedClusters = struct('AttachedClusters', attachedClusters)
export type AttachedClusters = ReturnType<typeof AttachedClusters.of>

/** The RPC response with `AttachedClusters`. */
export const IndexedAttachedClusters = struct('IndexedAttachedClusters', { ...attachedClusters, ...queryMeta })
