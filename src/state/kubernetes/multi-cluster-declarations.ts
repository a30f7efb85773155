/**
 * Declares the tables of Multi-Cluster Services.
 *
 * These tables do not require a higher schema version, because servers of earlier releases ignore records of unknown
 * tables and preserve those records in snapshots.
 */
import { AbsentDatacenterExports, MultiClusterSettings, ServiceExport } from '#codec'
import { joinKeyParts } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

const SINGLETON_KEY = 'only'

export const multiClusterSettingsKey: string = joinKeyParts('multi-cluster-settings', SINGLETON_KEY)
export const serviceExportKey = (id: string): string => joinKeyParts('service-exports', id)
export const absentDatacenterExportsKey = (datacenter: string): string => joinKeyParts('absent-exports', datacenter)

export const multiClusterSettingsTable: TableDeclaration<MultiClusterSettings> = {
  name: 'multi-cluster-settings',
  schema: MultiClusterSettings,
  matchesKey: (_, key) => key === SINGLETON_KEY,
  indexes: {},
}

export const serviceExportsTable: TableDeclaration<ServiceExport> = {
  name: 'service-exports',
  schema: ServiceExport,
  matchesKey: ({ Namespace, Name }, key) => `${Namespace}/${Name}` === key,
  indexes: {},
}

export const absentDatacenterExportsTable: TableDeclaration<AbsentDatacenterExports> = {
  name: 'absent-exports',
  schema: AbsentDatacenterExports,
  matchesKey: ({ Datacenter }, key) => Datacenter === key,
  indexes: {},
}
