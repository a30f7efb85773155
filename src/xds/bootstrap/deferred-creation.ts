/**
 * Bootstrap settings that reduce the memory of a sidecar that may call many services, but calls only a few.
 */
import { ADDITIONAL_PROXIES_CONFIG } from '#mesh'
import type { Message } from '../messages.ts'

type Fields = Pick<Message<'envoy.config.bootstrap.v3.Bootstrap'>, 'deferred_stat_options' | 'cluster_manager'>

/**
 * Makes Envoy create a cluster's traffic statistics, and each worker's load balancer, on first use. Envoy already has
 * the cluster's configuration by then, so no call depends on a server.
 */
export const DEFERRED_CREATION: Fields = {
  deferred_stat_options: { enable_deferred_creation_stats: true },
  cluster_manager: { enable_deferred_cluster_creation: true },
}

/** Whether a proxy's `Config` is that of a namespaced pod's sidecar. */
export const isNamespacedSidecar = (config: Readonly<Record<string, unknown>>): boolean =>
  Array.isArray(config[ADDITIONAL_PROXIES_CONFIG])

/**
 * Only the sidecars of namespaced pods defer creation. Alerts on other proxies may rely on the statistics of unused
 * clusters.
 */
export const deferredCreation = (config: Readonly<Record<string, unknown>>): Fields =>
  isNamespacedSidecar(config) ? DEFERRED_CREATION : {}
