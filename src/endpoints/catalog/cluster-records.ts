/**
 * What the Gateway API records, namespace policies, ServiceExports and local entries of a cluster have in common.
 */
import { isClusterName, serviceExportId } from '#mesh'
import type { WriteTx } from '#state'
import type { StateAccess } from '../acl-preconditions.ts'
import { endpointError } from '../errors.ts'

/** Stands for the name of a cluster in a read of all clusters' records. */
export const ALL_CLUSTERS = '*'

const DELETIONS_PER_TRANSACTION = 32

/** Checks the cluster that a request names, which may be the empty one. @throws INVALID_REQUEST */
export function requireClusterName(cluster: string): void {
  if (cluster !== '' && !isClusterName(cluster))
    throw endpointError('INVALID_REQUEST', { text: 'Invalid cluster: it must be a DNS label of at most 40 characters' })
}

/** Returns a cluster's records as it wrote them, so that its controller can compare them; or those of `ALL_CLUSTERS`. */
export const recordsWrittenBy = <T extends { readonly Cluster: string }>(
  records: readonly T[] | null,
  cluster: string,
): readonly T[] =>
  cluster === ALL_CLUSTERS
    ? (records ?? [])
    : (records ?? []).filter(({ Cluster }) => Cluster === cluster).map((each) => ({ ...each, Cluster: '' }))

/** Deletes these records of a cluster, in several transactions. It can be repeated after a failure. */
export async function deleteClusterRecords(state: StateAccess, cluster: string): Promise<void> {
  const deletions = state.read((read) => [
    ...recordsWrittenBy(read.namespacePolicies.all(), cluster).map(
      ({ Namespace }) =>
        (tx: WriteTx) =>
          tx.deleteNamespacePolicy(Namespace, cluster),
    ),
    ...recordsWrittenBy(read.kubernetesGateways.all(), cluster).map(
      ({ Service }) =>
        (tx: WriteTx) =>
          tx.deleteKubernetesGateway(Service, cluster),
    ),
    ...recordsWrittenBy(read.kubernetesRoutes.all(), cluster).map(
      ({ ID }) =>
        (tx: WriteTx) =>
          tx.deleteKubernetesRoute(ID, cluster),
    ),
    ...recordsWrittenBy(read.serviceExports.all(), cluster).map(
      (each) => (tx: WriteTx) => tx.deleteServiceExport(serviceExportId(each), cluster),
    ),
    ...read.localEntries
      .all()
      .filter(({ Cluster }) => Cluster === cluster)
      .map((each) => (tx: WriteTx) => tx.deleteLocalEntry(each)),
    (tx: WriteTx) => tx.deleteMultiClusterSettings(cluster),
  ]).value
  for (let at = 0; at < deletions.length; at += DELETIONS_PER_TRANSACTION) {
    await state.write((tx) => {
      for (const remove of deletions.slice(at, at + DELETIONS_PER_TRANSACTION)) remove(tx)
    })
  }
}
