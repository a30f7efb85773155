/**
 * Bootstrap settings that reduce the memory use of a sidecar that has clusters for many services but calls only a few
 * of them.
 */
import { ADDITIONAL_PROXIES_CONFIG_KEY } from '#mesh'
import type { Message } from '../messages.ts'

type Fields = Pick<Message<'envoy.config.bootstrap.v3.Bootstrap'>, 'deferred_stat_options' | 'cluster_manager'>

/**
 * Makes Envoy create a cluster's traffic statistics, and each worker's load balancer, on first use. Envoy already has
 * the cluster's configuration by then, so the first call does not wait for the xDS server.
 */
export const DEFERRED_CLUSTER_CREATION: Fields = {
  deferred_stat_options: { enable_deferred_creation_stats: true },
  cluster_manager: { enable_deferred_cluster_creation: true },
}

/** Whether a proxy's `Config` belongs to the sidecar of a pod with this option of `WorkloadOptions`. */
export const hasSharedListener = (config: Readonly<Record<string, unknown>>): boolean =>
  Array.isArray(config[ADDITIONAL_PROXIES_CONFIG_KEY])

/**
 * Enables deferred creation of clusters and stats, but only for the sidecars of pods with a shared listener. It
 * stays off for other proxies, because existing alerts may rely on the stats of unused clusters.
 */
export const deferredClusterCreationOptions = (config: Readonly<Record<string, unknown>>): Fields =>
  hasSharedListener(config) ? DEFERRED_CLUSTER_CREATION : {}
