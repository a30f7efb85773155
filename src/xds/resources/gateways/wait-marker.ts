/**
 * The empty cluster by which a gateway's preStop hook sees that it may wait for its connections
 * (charts/hanse/templates/_termination.tpl).
 */
import { type ProxyConfig, podFactsIn } from '#mesh'
import { buildCluster } from '../cluster.ts'
import type { ProxyResources } from '../kinds.ts'

/** The hooks of running pods know this name. */
export const WAIT_MARKER_CLUSTER = 'gateway_waits'

/** Adds the cluster if the gateway's registration allows it to wait. */
export function withWaitMarker(config: ProxyConfig, resources: ProxyResources): ProxyResources {
  if (config.Kind === 'connect-proxy' || !podFactsIn(config.Config).waitsForConnections) return resources
  const marker = buildCluster('internal', { name: WAIT_MARKER_CLUSTER, endpoints: [] })
  return { ...resources, clusters: [...resources.clusters, marker] }
}
