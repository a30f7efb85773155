/**
 * Declares the table of Kubernetes Services.
 *
 * The table needs no schema version: servers of earlier releases ignore the keys of a table that they do not know, and
 * keep them in their snapshots.
 */
import { foldCase } from '#base'
import { KubernetesService } from '#codec'
import { joinKey } from './keys.ts'
import type { TableDeclaration } from './table.ts'

export const kubernetesServiceKey = (id: string): string => joinKey('kubernetes-services', id)

export const kubernetesServicesTable: TableDeclaration<KubernetesService> = {
  name: 'kubernetes-services',
  schema: KubernetesService,
  matchesKey: ({ ID }, key) => ID === key,
  indexes: {
    service: { of: ({ Service }) => [foldCase(Service)] },
  },
}
