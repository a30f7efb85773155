/**
 * Removes what Multi-Cluster Services leave behind after a release: its ServiceImports, and the forwarding of
 * `clusterset.local`.
 */
import { messageOf } from '#base'
import { CLUSTER_SET_DOMAIN, clusterIdOf } from '#mesh'
import type { ControllerSettings } from '../controller/settings.ts'
import { IMPORTED_BY_LABEL, SERVICE_IMPORTS } from '../multi-cluster/objects.ts'
import { removeDomainForwarding } from './cluster-dns.ts'
import type { ClusterTools } from './cluster-tools.ts'

/**
 * Never throws, because the release is already gone.
 *
 * @param others - the other releases in the cluster
 * @param address - IP of the release's DNS Service, if known
 * @returns the lines to print
 */
export async function removeMultiClusterServices(
  { datacenter, multiClusterServices }: ControllerSettings,
  others: readonly ControllerSettings[],
  address: string | undefined,
  tools: Pick<ClusterTools, 'get' | 'kubectl'>,
): Promise<readonly string[]> {
  if (!multiClusterServices.enabled) return []
  const lines: string[] = []
  const serving = others.filter((other) => other.multiClusterServices.enabled)
  try {
    if (serving.length === 0 && (await removeDomainForwarding(CLUSTER_SET_DOMAIN, tools, address)))
      lines.push(`Cluster DNS no longer forwards "${CLUSTER_SET_DOMAIN}"`)
  } catch (error) {
    lines.push(`Failed to check whether cluster DNS forwards "${CLUSTER_SET_DOMAIN}": ${messageOf(error)}`)
  }
  const crd = `${SERVICE_IMPORTS.plural}.${SERVICE_IMPORTS.group}`
  try {
    if (serving.some((other) => other.datacenter === datacenter)) return lines
    if ((await tools.get(['customresourcedefinition', crd])) === undefined) return lines
    // Kubernetes deletes the EndpointSlices with their ServiceImports.
    const selector = `${IMPORTED_BY_LABEL}=${clusterIdOf(datacenter)}`
    await tools.kubectl(['delete', crd, '--all-namespaces', '--selector', selector, '--wait=false'])
    return [...lines, 'Deleted the ServiceImports']
  } catch (error) {
    return [...lines, `Failed to delete the ServiceImports: ${messageOf(error)}`]
  }
}
