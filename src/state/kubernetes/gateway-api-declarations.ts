/**
 * Declares the tables of Gateway API gateways and routes.
 *
 * These tables do not require a higher schema version, because servers of earlier releases ignore records of unknown
 * tables and preserve those records in snapshots.
 */
import { foldCase } from '#base'
import { KubernetesGateway, KubernetesRoute } from '#codec'
import { joinKeyParts } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

export const kubernetesGatewayKey = (service: string): string => joinKeyParts('kubernetes-gateways', foldCase(service))
export const kubernetesRouteKey = (id: string): string => joinKeyParts('kubernetes-routes', id)

export const kubernetesGatewaysTable: TableDeclaration<KubernetesGateway> = {
  name: 'kubernetes-gateways',
  schema: KubernetesGateway,
  matchesKey: ({ Service }, key) => foldCase(Service) === key,
  indexes: {
    service: { of: ({ Service }) => [foldCase(Service)] },
  },
}

const distinct = (names: readonly string[]): string[] => [...new Set(names.map(foldCase))]

export const kubernetesRoutesTable: TableDeclaration<KubernetesRoute> = {
  name: 'kubernetes-routes',
  schema: KubernetesRoute,
  matchesKey: ({ ID }, key) => ID === key,
  indexes: {
    gateway: { of: ({ Gateways }) => distinct((Gateways ?? []).map(({ Gateway }) => Gateway)) },
    service: { of: ({ Services }) => distinct((Services ?? []).map(({ Service }) => Service)) },
  },
}
