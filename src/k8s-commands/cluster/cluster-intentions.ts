/**
 * Reads the ServiceIntentions and TerminatingGateway resources of a cluster, for `hanse intention suggest`.
 */
import {
  type ClusterIntentions,
  CONSUL_API_GROUP,
  type CustomResourceObject,
  serviceNamingFromSettings,
} from '#kubernetes'
import type { ClusterTools } from './cluster-tools.ts'
import { ALL_NAMESPACES_ARGS, listObjects } from './mesh-pods.ts'
import { readReleaseSettings } from './releases.ts'

/**
 * Returns all ServiceIntentions resources, and the controller's naming mode for mesh services.
 * @throws RELEASE_UNKNOWN, TOOL_FAILED, TOOL_MISSING
 */
export async function readClusterIntentions(
  release: string | undefined,
  tools: ClusterTools,
): Promise<ClusterIntentions> {
  const [settings, objects] = await Promise.all([
    readReleaseSettings(release, tools),
    listObjects<CustomResourceObject>(tools, `serviceintentions.${CONSUL_API_GROUP}`, ...ALL_NAMESPACES_ARGS),
  ])
  return { naming: serviceNamingFromSettings(settings), objects }
}

/** Returns all TerminatingGateway resources. @throws TOOL_FAILED, TOOL_MISSING */
export const readTerminatingGateways = (tools: ClusterTools): Promise<readonly CustomResourceObject[]> =>
  listObjects<CustomResourceObject>(tools, `terminatinggateways.${CONSUL_API_GROUP}`, ...ALL_NAMESPACES_ARGS)
