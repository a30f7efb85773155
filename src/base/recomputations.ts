/**
 * Counts the work that a change causes on its way to the proxies, so that tests and operators can see it grow.
 */
import type { Metrics } from './metrics.ts'

/** A step between the state and a proxy's resources. */
export type RecomputationStage =
  /** Who may call one service. */
  | 'callers'
  /** The pod and Service addresses of one service. */
  | 'addresses'
  /** The virtual IPs of all services. */
  | 'virtual_ips'
  /** The SNIs and endpoints of one service in the mesh gateways. */
  | 'gateway_service'
  /** One discovery chain. */
  | 'chain'
  /** The implicit upstreams of one service, with their endpoints. */
  | 'upstream'
  /** The routing rules of one upstream set. */
  | 'upstream_set'
  /** The proxy config of one sidecar. */
  | 'sidecar'
  /** The xDS resources of one upstream cluster, with its endpoints. */
  | 'cluster'
  /** The table of all clusters of one upstream set. */
  | 'cluster_table'
  /** The outbound listeners of one upstream set. */
  | 'listeners'
  /** Those listeners with one history of retained filter chains. */
  | 'listener_table'
  /** The xDS resources that one proxy shares with no other. */
  | 'proxy_resources'
  /** All tables of one xDS stream. A change of endpoints usually skips this. */
  | 'stream'

/** Counts one run of a stage. */
export const countRecomputation = (metrics: Pick<Metrics, 'count'> | undefined, stage: RecomputationStage): void =>
  metrics?.count('hanse.xds.recomputations', 1, { stage })
