/**
 * Reads the ServiceIntentions resources of a cluster, for `hanse intention suggest`.
 */
import { type CustomObject, GROUP } from '../definitions/custom-resources.ts'
import { serviceNamingOf } from '../definitions/naming.ts'
import type { ClusterIntentions } from '../definitions/suggested-resources.ts'
import type { ClusterTools } from './cluster-tools.ts'
import { ALL_NAMESPACES, listObjects } from './mesh-pods.ts'
import { installedRelease } from './releases.ts'

/**
 * Returns all ServiceIntentions resources, and the controller's naming mode for mesh services.
 * @throws RELEASE_UNKNOWN, TOOL_FAILED, TOOL_MISSING
 */
export async function clusterIntentions(release: string | undefined, tools: ClusterTools): Promise<ClusterIntentions> {
  const [settings, objects] = await Promise.all([
    installedRelease(release, tools),
    listObjects<CustomObject>(tools, `serviceintentions.${GROUP}`, ...ALL_NAMESPACES),
  ])
  return { naming: serviceNamingOf(settings), objects }
}
