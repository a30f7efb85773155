/**
 * Reads and writes the exports of Multi-Cluster Services. The exports of other datacenters are in their federation
 * states.
 */
import type { AbsentExports, MultiClusterSettings, ServiceExport } from '#codec'
import { absentExportsKey, multiClusterSettingsKey, serviceExportKey } from './multi-cluster-declarations.ts'
import type { WritePlan } from './plan.ts'
import { type Table, values } from './table.ts'
import type { ReadSource } from './tables.ts'

/** Reads ServiceExports and the multi-cluster settings. An export's ID is `namespace/name`. Lists are sorted by key. */
export interface MultiClusterReads {
  isMultiClusterEnabled(): boolean
  readonly serviceExports: {
    get(id: string): ServiceExport | undefined
    all(): readonly ServiceExport[]
  }
  absentExports(): readonly AbsentExports[]
}

export interface MultiClusterWrites {
  putMultiClusterSettings(settings: MultiClusterSettings): boolean
  putServiceExport(record: ServiceExport): boolean
  deleteServiceExport(id: string): boolean
  putAbsentExports(record: AbsentExports): boolean
  deleteAbsentExports(datacenter: string): boolean
}

export function multiClusterReads(source: ReadSource): MultiClusterReads {
  const one = <T extends object>(table: Table<T>, key: string) => {
    source.see(table.recordTopic(key))
    return table.get(key)?.value
  }
  const all = <T extends object>(table: Table<T>) => {
    source.see(table.allTopic())
    return values(table.rows)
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

export function multiClusterWrites(plan: WritePlan): MultiClusterWrites {
  return {
    putMultiClusterSettings: (settings) =>
      plan.put(plan.tables().multiClusterSettings, multiClusterSettingsKey, settings),
    putServiceExport: (record) =>
      plan.put(plan.tables().serviceExports, serviceExportKey(`${record.Namespace}/${record.Name}`), record),
    deleteServiceExport: (id) => plan.delete(plan.tables().serviceExports, serviceExportKey(id)),
    putAbsentExports: (record) => plan.put(plan.tables().absentExports, absentExportsKey(record.Datacenter), record),
    deleteAbsentExports: (datacenter) => plan.delete(plan.tables().absentExports, absentExportsKey(datacenter)),
  }
}
