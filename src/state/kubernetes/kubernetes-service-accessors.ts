/**
 * Read (ReadTx) and write (WriteTx) accessors for the Kubernetes Services that the controller publishes.
 */
import { foldCase } from '#base'
import type { KubernetesService } from '#codec'
import type { WritePlan } from '../plan.ts'
import { rowValues } from '../table.ts'
import type { ReadSource } from '../tables.ts'
import { kubernetesServiceKey } from './kubernetes-service-declarations.ts'

/** Looks up Kubernetes Services. Lists are sorted by ID. */
export interface KubernetesServicesReader {
  /** Returns the Kubernetes Services that map to a mesh service. The service name is case-insensitive. */
  ofService(service: string): readonly KubernetesService[]
  all(): readonly KubernetesService[]
  /** The records that have `IsVacant`. */
  vacant(): readonly KubernetesService[]
}

export interface KubernetesServiceReaders {
  readonly kubernetesServices: KubernetesServicesReader
}

export interface KubernetesServiceWriters {
  putKubernetesService(record: KubernetesService): boolean
  deleteKubernetesService(id: string): boolean
}

export function createKubernetesServiceReaders(source: ReadSource): KubernetesServiceReaders {
  return {
    kubernetesServices: {
      ofService(service) {
        const { kubernetesServices } = source.tables()
        source.see(kubernetesServices.bucketTopic('service', foldCase(service)))
        return rowValues(kubernetesServices.bucket('service', foldCase(service)))
      },
      vacant() {
        const { kubernetesServices } = source.tables()
        source.see(kubernetesServices.bucketTopic('vacant', 'true'))
        return rowValues(kubernetesServices.bucket('vacant', 'true'))
      },
      all() {
        const { kubernetesServices } = source.tables()
        source.see(kubernetesServices.allTopic())
        return rowValues(kubernetesServices.rows)
      },
    },
  }
}

export function createKubernetesServiceWriters(plan: WritePlan): KubernetesServiceWriters {
  return {
    putKubernetesService: (record) =>
      plan.put(plan.tables().kubernetesServices, kubernetesServiceKey(record.ID), record),
    deleteKubernetesService: (id) => plan.delete(plan.tables().kubernetesServices, kubernetesServiceKey(id)),
  }
}
