/**
 * Reports the mesh gateways of a datacenter whose servers dial none, such as one that has only peers.
 */
import { formatHostPort } from '#base'
import { listLocalMeshGateways } from '#endpoints'
import { instancesToEndpoints } from '#mesh'
import type { ReadTx } from '#state'
import type { GatewayConnectionStatus } from './status.ts'

export const readLocalGatewayStatuses = (tx: ReadTx): readonly GatewayConnectionStatus[] =>
  instancesToEndpoints(listLocalMeshGateways(tx), 'lan', false).map(({ Address, Port, Healthy }) => ({
    Address: formatHostPort(Address, Port),
    Healthy,
    Source: 'local',
    LastError: Healthy ? '' : 'a health check is critical',
    Unknown: [],
  }))
