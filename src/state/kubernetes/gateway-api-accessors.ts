/**
 * Reads and writes the Gateway API gateways and routes that the controller publishes.
 */
import { foldCase } from '#base'
import type { KubernetesGateway, KubernetesRoute } from '#codec'
import type { WritePlan } from '../plan.ts'
import { readAll, rowValues, type Table } from '../table.ts'
import type { ReadSource } from '../tables.ts'
import { kubernetesGatewayKey, kubernetesRouteKey } from './gateway-api-declarations.ts'

/**
 * Reads Gateway API gateways and routes. Lists are sorted by key. Names of gateways and services are case-insensitive.
 */
export interface GatewayApiReaders {
  readonly kubernetesGateways: {
    get(service: string, cluster: string): KubernetesGateway | undefined
    all(): readonly KubernetesGateway[]
  }
  readonly kubernetesRoutes: {
    /** Returns all clusters' routes that are attached to a listener of a gateway. */
    ofGateway(service: string): readonly KubernetesRoute[]
    /** Returns all clusters' routes attached to any Kubernetes Service or ServiceImport that maps to this mesh service. */
    ofService(service: string): readonly KubernetesRoute[]
    all(): readonly KubernetesRoute[]
  }
}

export interface GatewayApiWriters {
  putKubernetesGateway(record: KubernetesGateway): boolean
  deleteKubernetesGateway(service: string, cluster?: string): boolean
  putKubernetesRoute(record: KubernetesRoute): boolean
  deleteKubernetesRoute(id: string, cluster?: string): boolean
}

export function createGatewayApiReaders(source: ReadSource): GatewayApiReaders {
  const bucket = <T extends object>(table: Table<T>, index: string, name: string) => {
    source.see(table.bucketTopic(index, foldCase(name)))
    return rowValues(table.bucket(index, foldCase(name)))
  }
  return {
    kubernetesGateways: {
      get: (service, cluster) =>
        bucket(source.tables().kubernetesGateways, 'service', service).find(({ Cluster }) => Cluster === cluster),
      all: () => readAll(source, source.tables().kubernetesGateways),
    },
    kubernetesRoutes: {
      ofGateway: (service) => bucket(source.tables().kubernetesRoutes, 'gateway', service),
      ofService: (service) => bucket(source.tables().kubernetesRoutes, 'service', service),
      all: () => readAll(source, source.tables().kubernetesRoutes),
    },
  }
}

export function createGatewayApiWriters(plan: WritePlan): GatewayApiWriters {
  return {
    putKubernetesGateway: (record) =>
      plan.put(plan.tables().kubernetesGateways, kubernetesGatewayKey(record.Service, record.Cluster), record),
    deleteKubernetesGateway: (service, cluster = '') =>
      plan.delete(plan.tables().kubernetesGateways, kubernetesGatewayKey(service, cluster)),
    putKubernetesRoute: (record) =>
      plan.put(plan.tables().kubernetesRoutes, kubernetesRouteKey(record.ID, record.Cluster), record),
    deleteKubernetesRoute: (id, cluster = '') =>
      plan.delete(plan.tables().kubernetesRoutes, kubernetesRouteKey(id, cluster)),
  }
}
