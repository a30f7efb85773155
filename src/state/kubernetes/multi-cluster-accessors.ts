/**
 * Reads and writes the exports of Multi-Cluster Services. The exports of other datacenters are in their service
 * records.
 */
import type { AbsentDatacenterExports, MultiClusterSettings, ServiceExport } from '#codec'
import type { WritePlan } from '../plan.ts'
import { readAll, readRecord, rowValues } from '../table.ts'
import type { ReadSource } from '../tables.ts'
import { absentDatacenterExportsKey, multiClusterSettingsKey, serviceExportKey } from './multi-cluster-declarations.ts'

/** Reads ServiceExports and the multi-cluster settings. An export's ID is `namespace/name`. Lists are sorted by key. */
export interface MultiClusterReaders {
  /** Whether the cluster, or by default any cluster, has turned it on. */
  isMultiClusterEnabled(cluster?: string): boolean
  readonly serviceExports: {
    inAllClusters(id: string): readonly ServiceExport[]
    all(): readonly ServiceExport[]
  }
  absentExports(): readonly AbsentDatacenterExports[]
}

export interface MultiClusterWriters {
  putMultiClusterSettings(settings: MultiClusterSettings, cluster?: string): boolean
  deleteMultiClusterSettings(cluster: string): boolean
  putServiceExport(record: ServiceExport): boolean
  deleteServiceExport(id: string, cluster?: string): boolean
  putAbsentExports(record: AbsentDatacenterExports): boolean
  deleteAbsentExports(datacenter: string): boolean
}

export function createMultiClusterReaders(source: ReadSource): MultiClusterReaders {
  return {
    isMultiClusterEnabled: (cluster) =>
      cluster === undefined
        ? readAll(source, source.tables().multiClusterSettings).some(({ Enabled }) => Enabled)
        : readRecord(source, source.tables().multiClusterSettings, multiClusterSettingsKey(cluster))?.Enabled === true,
    serviceExports: {
      inAllClusters(id) {
        const { serviceExports } = source.tables()
        source.see(serviceExports.bucketTopic('id', id))
        return rowValues(serviceExports.bucket('id', id))
      },
      all: () => readAll(source, source.tables().serviceExports),
    },
    absentExports: () => readAll(source, source.tables().absentExports),
  }
}

export function createMultiClusterWriters(plan: WritePlan): MultiClusterWriters {
  return {
    putMultiClusterSettings: (settings, cluster = '') =>
      plan.put(plan.tables().multiClusterSettings, multiClusterSettingsKey(cluster), settings),
    deleteMultiClusterSettings: (cluster) =>
      plan.delete(plan.tables().multiClusterSettings, multiClusterSettingsKey(cluster)),
    putServiceExport: (record) =>
      plan.put(
        plan.tables().serviceExports,
        serviceExportKey(`${record.Namespace}/${record.Name}`, record.Cluster),
        record,
      ),
    deleteServiceExport: (id, cluster = '') => plan.delete(plan.tables().serviceExports, serviceExportKey(id, cluster)),
    putAbsentExports: (record) =>
      plan.put(plan.tables().absentExports, absentDatacenterExportsKey(record.Datacenter), record),
    deleteAbsentExports: (datacenter) =>
      plan.delete(plan.tables().absentExports, absentDatacenterExportsKey(datacenter)),
  }
}
