/**
 * RPC operations for the Kubernetes clusters that use this datacenter's servers as external servers.
 *
 * A cluster's name decides which instances and records its controller may delete, so only one cluster can hold it.
 */
import { isCidr } from '#base'
import { findActiveFederationMember } from '#ca'
import {
  bool,
  IndexedAttachedClusters,
  type KubernetesCluster,
  KubernetesClusterRequest,
  KubernetesClustersQuery,
} from '#codec'
import {
  CLUSTER_LIMITS,
  clusterOfInstance,
  isAgentNode,
  isClusterName,
  isSameInstallation,
  POD_CONTENT_HASH_META_KEY,
  POD_UID_META_KEY,
  parseVirtualNodeName,
} from '#mesh'
import type { ReadTx, WriteTx } from '#state'
import type { StateAccess } from '../acl-preconditions.ts'
import { endpointError } from '../errors.ts'
import { defineReadOperation, defineWriteOperation } from '../operation.ts'
import { deleteClusterRecords } from './cluster-records.ts'

/** Deletions in one transaction. */
const BATCH_SIZE = 16

/** Lists the attached clusters, sorted by name. */
export const listKubernetesClusters = defineReadOperation({
  name: 'Hanse.KubernetesClusterList',
  args: KubernetesClustersQuery,
  reply: IndexedAttachedClusters,
  scope: 'datacenter',
  authorize({ WithPods }, permissions) {
    permissions.need(permissions.allows.operatorRead(), 'operator:read')
    if (WithPods) permissions.need(permissions.allows.serviceReadAll(), 'service:read', '*')
  },
  // No watch covers the name of the primary.
  isVolatile: () => true,
  query: (tx, { WithPods }, { datacenter, primaryDatacenter }) =>
    IndexedAttachedClusters.of({
      Clusters: tx.kubernetesClusters.all(),
      Pods: WithPods ? listPods(tx) : null,
      Datacenter: datacenter,
      PrimaryDatacenter: primaryDatacenter,
      IsInvited: findActiveFederationMember(tx.federationTrust(), datacenter)?.JoinedBy === 'invitation',
    }),
})

/** Omits the pods that Consul's controller registered: after a takeover, nothing tells which cluster they are in. */
function listPods(tx: ReadTx) {
  const pods = tx.services.ofKind('connect-proxy').flatMap(({ node, service: { Meta, Address } }) => {
    const [Cluster, UID] = [parseVirtualNodeName(node.Node)?.cluster, Meta?.[POD_UID_META_KEY]]
    return Cluster !== undefined && UID && Meta?.[POD_CONTENT_HASH_META_KEY] ? [{ Cluster, UID, Address }] : []
  })
  return [...new Map(pods.map((pod) => [pod.UID, pod])).values()]
}

/** Claims a name, or updates the pod ranges of its holder. @returns true */
export const attachKubernetesCluster = defineWriteOperation({
  name: 'Hanse.KubernetesClusterAttach',
  args: KubernetesClusterRequest,
  reply: bool,
  scope: 'datacenter',
  authorize: (_, permissions) => permissions.need(permissions.allows.operatorWrite(), 'operator:write'),
  async run({ state, metrics }, { Cluster }) {
    validate(Cluster)
    await state.write((tx) => {
      if (!holdsName(tx, Cluster) && tx.kubernetesClusters.all().length >= CLUSTER_LIMITS.clusters) {
        metrics.count('hanse.catalog.limit_reached', 1, { limit: 'kubernetes_clusters' })
        throw invalidCluster(`the datacenter has reached the limit of ${CLUSTER_LIMITS.clusters} clusters`)
      }
      tx.putKubernetesCluster(Cluster)
    })
    return true
  },
})

/**
 * Removes a cluster's instances, nodes and records. The name is released last, so that an interrupted removal can be
 * repeated. For an empty claim, only forgets the controller of the cluster that used to run the servers.
 * @returns whether the cluster was attached
 */
export const removeKubernetesCluster = defineWriteOperation({
  name: 'Hanse.KubernetesClusterRemove',
  args: KubernetesClusterRequest,
  reply: bool,
  scope: 'datacenter',
  authorize(_, permissions) {
    permissions.need(permissions.allows.operatorWrite(), 'operator:write')
    // No narrower permission implies the right to deregister any node and service.
    permissions.need(permissions.allows.aclWrite(), 'acl:write')
  },
  async run({ state, ports }, { Cluster }) {
    if (!Cluster.Name && !Cluster.UID && !Cluster.Release)
      return (await state.write((tx) => tx.deleteControllerLease(''))).value
    validate(Cluster)
    await state.consistent()
    if (!state.read((tx) => holdsName(tx, Cluster)).value) return false
    await deleteInstances(state, Cluster.Name)
    await deleteServiceRecords(state, Cluster.Name)
    await deleteClusterRecords(state, Cluster.Name)
    await state.write((tx) => {
      if (!holdsName(tx, Cluster)) return
      tx.deleteControllerLease(Cluster.Name)
      tx.deleteKubernetesCluster(Cluster.Name)
    })
    ports.controllers?.()?.forget(Cluster.Name)
    return true
  },
})

/** @throws KUBERNETES_CLUSTER_NAME_TAKEN if another installation holds the name */
export function holdsName(tx: ReadTx, cluster: KubernetesCluster): boolean {
  const holder = tx.kubernetesClusters.get(cluster.Name)
  if (holder === undefined) return false
  if (isSameInstallation(holder, cluster)) return true
  throw endpointError('KUBERNETES_CLUSTER_NAME_TAKEN', { name: cluster.Name })
}

/** Synced instances, and those inherited from Consul, are on nodes that other clusters may use too. */
async function deleteInstances(state: StateAccess, cluster: string): Promise<void> {
  for (const { Node, ID } of state.read((tx) => tx.nodes.all()).value) {
    if (isAgentNode({ ID })) continue
    const owner = parseVirtualNodeName(Node)?.cluster ?? ''
    if (owner === cluster) await state.write((tx) => tx.deleteNode(Node))
    if (owner !== '') continue
    const own = state.read((tx) => tx.services.ofNode(Node)).value.filter((each) => clusterOfInstance(each) === cluster)
    await inBatches(state, own, (tx, instance) => tx.deleteService(Node, instance.ID))
    if (own.length > 0) await state.write((tx) => tx.services.ofNode(Node).length === 0 && tx.deleteNode(Node))
  }
}

async function deleteServiceRecords(state: StateAccess, cluster: string): Promise<void> {
  const records = state.read((tx) => tx.kubernetesServices.all()).value.filter(({ Cluster }) => Cluster === cluster)
  await inBatches(state, records, (tx, { ID }) => tx.deleteKubernetesService(ID, cluster))
}

async function inBatches<T>(state: StateAccess, items: readonly T[], remove: (tx: WriteTx, item: T) => void) {
  for (let at = 0; at < items.length; at += BATCH_SIZE) {
    await state.write((tx) => {
      for (const item of items.slice(at, at + BATCH_SIZE)) remove(tx, item)
    })
  }
}

export const invalidCluster = (problem: string) => endpointError('KUBERNETES_CLUSTER_INVALID', { problem })

function validate({ Name, UID, Release, PodRanges }: KubernetesCluster): void {
  if (!isClusterName(Name)) throw invalidCluster('Name must be a DNS label of at most 40 characters')
  if (![UID, Release].every((text) => /^[\w./-]{1,128}$/.test(text)))
    throw invalidCluster('UID and Release must each have 1 to 128 letters, digits or characters of "_./-"')
  const ranges = PodRanges ?? []
  if (ranges.length > CLUSTER_LIMITS.podRanges || !ranges.every((range) => isCidr(range) && !range.includes('%')))
    throw invalidCluster(`PodRanges must be at most ${CLUSTER_LIMITS.podRanges} CIDRs`)
}
