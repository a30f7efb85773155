/**
 * Decides what a sidecar does with connections that leave the mesh: the stricter of the mesh's and its namespace's rule.
 */
import type { NodeService } from '#codec'
import { clusterOfInstance, type EgressMode, NAME_SERVERS_NAMESPACE, sidecarPodNamespace } from '#mesh'
import type { ReadTx } from '#state'

/** Whether the mesh-wide switch is on. */
const isMeshOnly = (tx: ReadTx): boolean =>
  tx.federationEntries.get('mesh', 'mesh')?.TransparentProxy.MeshDestinationsOnly ?? false

/** Unlike audit mode for intentions, this applies to flat names too, because it opens nothing. */
export function readEgressMode(tx: ReadTx, proxy: NodeService): EgressMode {
  if (isMeshOnly(tx)) return 'enforce'
  const mode = tx.namespacePolicies.get(sidecarPodNamespace(proxy), clusterOfInstance(proxy))?.Egress ?? ''
  return mode === '' || mode === 'audit' ? mode : 'enforce'
}

/** Returns the addresses of cluster DNS for a pod's sidecar, which neither blocks nor reports their port 53. */
export const readNameServers = (tx: ReadTx, proxy: NodeService): readonly string[] =>
  (sidecarPodNamespace(proxy) !== '' &&
    tx.namespacePolicies.get(NAME_SERVERS_NAMESPACE, clusterOfInstance(proxy))?.NameServers) ||
  []
