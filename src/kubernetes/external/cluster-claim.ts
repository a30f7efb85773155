/**
 * A release's claim to its cluster name, and the servers' list of such claims.
 */
import { type HttpClient, KUBERNETES_CLUSTERS_RESOURCE } from '#client'
import { type AttachedClusters, KubernetesCluster } from '#codec'
import { isSameInstallation } from '#mesh'
import type { KubeObject } from '../api/kube-api.ts'
import type { ControllerSettings } from '../controller/settings.ts'

/** The namespace whose UID identifies a cluster. Kubernetes does not allow its deletion. */
export const IDENTITY_NAMESPACE = 'kube-system'

/** Returns a release's claim, without pod ranges. @param identity - the namespace `IDENTITY_NAMESPACE` */
export const claimOf = (
  { cluster, namespace, release }: ControllerSettings,
  identity?: KubeObject,
): KubernetesCluster =>
  KubernetesCluster.of({ Name: cluster, UID: identity?.metadata.uid ?? '', Release: `${namespace}/${release}` })

/** Whether the servers have accepted a claim. */
export const isAttached = (claim: KubernetesCluster, { Clusters }: AttachedClusters): boolean =>
  Clusters?.some((each) => each.Name === claim.Name && isSameInstallation(each, claim)) === true

/**
 * Lists the attached clusters.
 * @returns undefined if the server runs Consul
 * @throws the client's errors
 */
export async function readAttachedClusters(
  client: HttpClient,
  { pods = false } = {},
): Promise<AttachedClusters | undefined> {
  const query = { consistent: true, pods }
  const response = await client.getAllowingNotFound(KUBERNETES_CLUSTERS_RESOURCE.path, { query })
  return response.status === 404 ? undefined : client.decode(KUBERNETES_CLUSTERS_RESOURCE, response)
}
