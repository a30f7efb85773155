/**
 * Declares the table of Kubernetes Services.
 *
 * This table does not require a higher schema version, because servers of earlier releases ignore records of unknown
 * tables and preserve those records in snapshots.
 */
import { foldCase } from '#base'
import { KubernetesService } from '#codec'
import { joinKeyParts } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

export const kubernetesServiceKey = (id: string): string => joinKeyParts('kubernetes-services', id)

export const kubernetesServicesTable: TableDeclaration<KubernetesService> = {
  name: 'kubernetes-services',
  schema: KubernetesService,
  matchesKey: ({ ID }, key) => ID === key,
  indexes: {
    service: { of: ({ Service }) => [foldCase(Service)] },
    vacant: { of: ({ IsVacant }) => (IsVacant ? ['true'] : []) },
  },
}
