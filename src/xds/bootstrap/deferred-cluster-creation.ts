/**
 * Bootstrap settings that reduce the memory use of a proxy that has clusters for many services but calls only a few
 * of them.
 */
import { podFactsIn } from '#mesh'
import type { Message } from '../messages.ts'

type Fields = Pick<Message<'envoy.config.bootstrap.v3.Bootstrap'>, 'deferred_stat_options' | 'cluster_manager'>

const DEFERRED_STATS: Fields = { deferred_stat_options: { enable_deferred_creation_stats: true } }

/**
 * Makes Envoy create a cluster's traffic statistics, and each worker's load balancer, on first use. Envoy already has
 * the cluster's configuration by then, so the first call does not wait for the xDS server.
 */
export const DEFERRED_CLUSTER_CREATION: Fields = {
  ...DEFERRED_STATS,
  cluster_manager: { enable_deferred_cluster_creation: true },
}

/** Whether a proxy's `Config` belongs to the sidecar of a pod whose services share one listener. */
export const hasSharedListener = (config: Readonly<Record<string, unknown>>): boolean =>
  podFactsIn(config).additionalProxyIds !== undefined

/**
 * Enables deferred creation of clusters and stats for the sidecars of pods with a shared listener, and for mesh gateways
 * with the short list. Other proxies with that list defer only stats. It stays off for the rest, because existing alerts
 * may rely on the stats of unused clusters.
 */
export function deferredClusterCreationOptions(
  { config, isMeshGateway }: { readonly config: Readonly<Record<string, unknown>>; readonly isMeshGateway?: boolean },
  hasShortStats: boolean,
): Fields {
  if (hasSharedListener(config) || (isMeshGateway && hasShortStats)) return DEFERRED_CLUSTER_CREATION
  return hasShortStats ? DEFERRED_STATS : {}
}
