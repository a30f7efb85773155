/**
 * Reads the Services, ServiceIntentions and TerminatingGateways of a cluster, for `hanse intention suggest`.
 */
import { canonicalHost } from '#base'
import {
  type ClusterIntentions,
  CONSUL_API_GROUP,
  type CustomResourceObject,
  type KubeObject,
  serviceNamingFromSettings,
} from '#kubernetes'
import type { KnownService } from '#mesh'
import type { ClusterTools } from './cluster-tools.ts'
import { ALL_NAMESPACES_ARGS, listObjects, listObjectsIfAllowed } from './mesh-pods.ts'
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

type Service = KubeObject & { readonly spec?: { readonly clusterIPs?: readonly string[] } }

/** Returns all Services or, if the user may not list those, the ones of `namespace`. @throws TOOL_FAILED, TOOL_MISSING */
export async function readKnownServices(tools: ClusterTools, namespace: string): Promise<readonly KnownService[]> {
  const all = await listObjectsIfAllowed<Service>(tools, 'services', ...ALL_NAMESPACES_ARGS)
  const found =
    all.length > 0 || namespace === ''
      ? all
      : await listObjectsIfAllowed<Service>(tools, 'services', '--namespace', namespace)
  return found.map(({ metadata: { namespace = '', name }, spec }) => ({
    namespace,
    name,
    clusterIps: (spec?.clusterIPs ?? []).map(canonicalHost),
  }))
}
