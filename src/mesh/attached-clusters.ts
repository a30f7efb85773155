/**
 * What servers and controllers agree on about the Kubernetes clusters that use external servers.
 */
import { SECOND_MS } from '#base'
import type { KubernetesCluster } from '#codec'

/** The most clusters in a datacenter, and the most pod ranges that are stored for one. */
export const CLUSTER_LIMITS = { clusters: 256, podRanges: 4_096 } as const

/** Whether two claims come from the same Helm release in the same cluster. */
export const isSameInstallation = (one: KubernetesCluster, other: KubernetesCluster): boolean =>
  one.UID === other.UID && one.Release === other.Release

/** The timings and limits of a controller's lease at its servers. */
export const CONTROLLER_LEASE = {
  /** The next leader of the same cluster takes over after this. Its Kubernetes Lease makes it wait longer. */
  silentMs: 10 * SECOND_MS,
  /** The lease expires after this, and a restored cluster takes over. */
  expiryMs: 45 * SECOND_MS,
  maxItems: 32,
  maxText: 512,
} as const

/** What to do about two copies of a cluster. */
export const COPY_HINT = `stop the copy, or cut it off from the servers; a restored cluster takes over once the original has been silent for ${CONTROLLER_LEASE.expiryMs / SECOND_MS} seconds`
