/**
 * Reads and writes the exports of Multi-Cluster Services. The exports of other datacenters are in their service
 * records.
 */
import type { AbsentDatacenterExports, MultiClusterSettings, ServiceExport } from '#codec'
import type { WritePlan } from '../plan.ts'
import { rowValues, type Table } from '../table.ts'
import type { ReadSource } from '../tables.ts'
import { absentDatacenterExportsKey, multiClusterSettingsKey, serviceExportKey } from './multi-cluster-declarations.ts'

/** Reads ServiceExports and the multi-cluster settings. An export's ID is `namespace/name`. Lists are sorted by key. */
export interface MultiClusterReaders {
  isMultiClusterEnabled(): boolean
  readonly serviceExports: {
    get(id: string): ServiceExport | undefined
    all(): readonly ServiceExport[]
  }
  absentExports(): readonly AbsentDatacenterExports[]
}

export interface MultiClusterWriters {
  putMultiClusterSettings(settings: MultiClusterSettings): boolean
  putServiceExport(record: ServiceExport): boolean
  deleteServiceExport(id: string): boolean
  putAbsentExports(record: AbsentDatacenterExports): boolean
  deleteAbsentExports(datacenter: string): boolean
}

export function createMultiClusterReaders(source: ReadSource): MultiClusterReaders {
  const one = <T extends object>(table: Table<T>, key: string) => {
    source.see(table.recordTopic(key))
    return table.get(key)?.value
  }
  const all = <T extends object>(table: Table<T>) => {
    source.see(table.allTopic())
    return rowValues(table.rows)
  }
  return {
    isMultiClusterEnabled: () => one(source.tables().multiClusterSettings, multiClusterSettingsKey)?.Enabled ?? false,
    serviceExports: {
      get: (id) => one(source.tables().serviceExports, serviceExportKey(id)),
      all: () => all(source.tables().serviceExports),
    },
    absentExports: () => all(source.tables().absentExports),
  }
}

export function createMultiClusterWriters(plan: WritePlan): MultiClusterWriters {
  return {
    putMultiClusterSettings: (settings) =>
      plan.put(plan.tables().multiClusterSettings, multiClusterSettingsKey, settings),
    putServiceExport: (record) =>
      plan.put(plan.tables().serviceExports, serviceExportKey(`${record.Namespace}/${record.Name}`), record),
    deleteServiceExport: (id) => plan.delete(plan.tables().serviceExports, serviceExportKey(id)),
    putAbsentExports: (record) =>
      plan.put(plan.tables().absentExports, absentDatacenterExportsKey(record.Datacenter), record),
    deleteAbsentExports: (datacenter) =>
      plan.delete(plan.tables().absentExports, absentDatacenterExportsKey(datacenter)),
  }
}
