/**
 * Finds the pods, clusters and datacenters that depend on a Helm release, so that the user can be warned before
 * uninstalling the release or disabling sidecar injection.
 */
import { errorMessageOf } from '#base'
import { FEDERATION_STATUS_RESOURCE, type FederationStatus, KUBERNETES_CLUSTERS_RESOURCE } from '#client'
import {
  type ControllerSettings,
  hasExternalServers,
  isInstalledAsSecondary,
  joinsByInvitation,
  namespacedNameOf,
} from '#kubernetes'
import type { ClusterConnection } from './cluster-connection.ts'
import type { ClusterTools } from './cluster-tools.ts'
import { listInjectedPods } from './mesh-pods.ts'

const MAX_NAMED_PODS = 20

/** Hint for injected pods that lose their control plane. */
export const RECREATE_PODS_HINT =
  'recreate all injected pods at the same time with kubectl rollout restart, because a pod without a sidecar cannot call a pod that still has one'

/**
 * Returns the count and the names of a release's injected pods; undefined if there are none.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function injectedPodsSummary(
  settings: ControllerSettings,
  tools: ClusterTools,
  listPods = () => listInjectedPods(settings, tools),
) {
  const all = (await listPods()).map(namespacedNameOf).sort()
  if (all.length === 0) return undefined
  const more = all.length > MAX_NAMED_PODS ? [`and ${all.length - MAX_NAMED_PODS} more`] : []
  const count = all.length === 1 ? '1 pod has a sidecar' : `${all.length} pods have a sidecar`
  return { count, names: [...all.slice(0, MAX_NAMED_PODS), ...more] }
}

/**
 * Describes what an uninstallation would break; empty if nothing depends on the release. A failed lookup is reported
 * and not thrown, because a broken release must remain removable.
 */
export async function uninstallWarnings(connection: ClusterConnection): Promise<readonly string[]> {
  const settings = await connection.settings()
  const failed = (what: string) => (error: unknown) => [`Failed to check for ${what}: ${errorMessageOf(error)}`]
  const warnings = await Promise.all([
    podWarnings(settings, connection.tools).catch(failed('pods with a sidecar')),
    secondaryWarnings(settings, connection).catch(failed('secondary datacenters')),
  ])
  return warnings.flat()
}

async function podWarnings(settings: ControllerSettings, tools: ClusterTools): Promise<readonly string[]> {
  const pods = await injectedPodsSummary(settings, tools)
  if (pods === undefined) return []
  return [
    `${pods.count} that will no longer get configuration or certificates:`,
    ...pods.names.map((name) => `  ${name}`),
    `After uninstalling, ${RECREATE_PODS_HINT}.`,
  ]
}

async function secondaryWarnings(
  settings: ControllerSettings,
  { client }: ClusterConnection,
): Promise<readonly string[]> {
  // The datacenter outlives a release without servers.
  if (hasExternalServers(settings)) return []
  let status: FederationStatus
  try {
    status = await client.get(FEDERATION_STATUS_RESOURCE)
  } catch (error) {
    if (settings.meshGateway.enabled && !isInstalledAsSecondary(settings)) throw error
    return []
  }
  const { Datacenters, PrimaryDatacenter } = status
  // Use the primary that the servers report: after a secondary has been promoted, the Helm values are out of date.
  if (![settings.datacenter, ''].includes(PrimaryDatacenter)) {
    const evict = `hanse federation evict ${settings.datacenter}`
    const text = `${settings.datacenter} stays a member of the federation, so CA and key rotations will wait for it. Unless you plan to reinstall it with its data, run this in the primary: ${evict}`
    return joinsByInvitation(settings) ? [text] : []
  }
  const others = Datacenters.map(({ Name }) => Name).filter((name) => name !== settings.datacenter)
  if (others.length === 0) return []
  return [
    `${settings.datacenter} is the primary of ${others.sort().join(', ')}. Without the primary, a secondary cannot change intentions, config entries or ACLs, or renew its CA certificate.`,
    'Uninstall the secondaries first, or keep the data and install the primary again.',
  ]
}

/**
 * Returns the names of the clusters that use a release's servers as external servers.
 * @throws errors from ClusterConnection
 */
export async function listAttachedClusters(connection: ClusterConnection): Promise<readonly string[]> {
  const settings = await connection.settings()
  if (hasExternalServers(settings)) return []
  const { Clusters } = await connection.client.get(KUBERNETES_CLUSTERS_RESOURCE)
  return (Clusters ?? []).map(({ Name }) => Name)
}
