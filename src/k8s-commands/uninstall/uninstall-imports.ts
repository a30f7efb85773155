/**
 * Cleans up Multi-Cluster Services after a Helm release is uninstalled: deletes the release's ServiceImports and
 * removes DNS forwarding for `clusterset.local`.
 */
import { errorMessageOf } from '#base'
import { type ControllerSettings, IMPORTED_BY_LABEL, SERVICE_IMPORTS } from '#kubernetes'
import { CLUSTER_SET_DOMAIN, datacenterToClusterId } from '#mesh'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { removeClusterSetDnsForwarding, removeDomainForwarding } from '../dns/cluster-dns.ts'

type Tools = Pick<ClusterTools, 'get' | 'kubectl'>

/**
 * Deletes the ServiceImports and the DNS forwarding. Runs even if Multi-Cluster Services are disabled, because they may
 * have been enabled earlier. Never throws, because the release is already uninstalled.
 *
 * @param others - the other releases in the cluster
 * @param address - IP of the release's DNS Service, if known
 * @returns the lines to print
 */
export async function removeMultiClusterServices(
  { datacenter, multiClusterServices }: ControllerSettings,
  others: readonly ControllerSettings[],
  address: string | undefined,
  tools: Tools,
): Promise<readonly string[]> {
  const { enabled } = multiClusterServices
  const lines: string[] = []
  const serving = others.filter((other) => other.multiClusterServices.enabled)
  try {
    if (enabled && serving.length === 0) {
      if (await removeDomainForwarding(CLUSTER_SET_DOMAIN, tools, address))
        lines.push(`Cluster DNS no longer forwards "${CLUSTER_SET_DOMAIN}"`)
    } else if (address !== undefined) lines.push(...(await removeClusterSetDnsForwarding(address, tools)))
  } catch (error) {
    lines.push(`Failed to check whether cluster DNS forwards "${CLUSTER_SET_DOMAIN}": ${errorMessageOf(error)}`)
  }
  try {
    if (serving.some((other) => other.datacenter === datacenter)) return lines
    return [...lines, ...(await deleteImports(`${IMPORTED_BY_LABEL}=${datacenterToClusterId(datacenter)}`, tools))]
  } catch (error) {
    return enabled ? [...lines, `Failed to delete the ServiceImports: ${errorMessageOf(error)}`] : lines
  }
}

/**
 * Deletes the ServiceImports of datacenters that no longer have a release in the cluster.
 *
 * @returns the lines to print
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export function removeOrphanedImports(others: readonly ControllerSettings[], tools: Tools): Promise<readonly string[]> {
  const kept = others.map(({ datacenter }) => `${IMPORTED_BY_LABEL}!=${datacenterToClusterId(datacenter)}`)
  return deleteImports([IMPORTED_BY_LABEL, ...kept].join(), tools)
}

/** Kubernetes garbage-collects the imports' EndpointSlices. */
async function deleteImports(selector: string, tools: Tools): Promise<readonly string[]> {
  const crd = `${SERVICE_IMPORTS.plural}.${SERVICE_IMPORTS.group}`
  if ((await tools.get(['customresourcedefinition', crd])) === undefined) return []
  const all = ['--all-namespaces', '--selector', selector]
  const deleted = await tools.kubectl(['delete', crd, ...all, '--wait=false', '--output=name'])
  return deleted.trim() === '' ? [] : ['Deleted the ServiceImports']
}
