/**
 * Hanse.PortProtocols: the protocol of each port of a datacenter's Kubernetes Services, and the reason for it.
 */
import { IndexedPortProtocols, ServiceSpecificRequest } from '#codec'
import { effectivePortProtocols } from '#mesh'
import { configEntrySourceForReads } from '../config/entry-source.ts'
import { defineReadOperation } from '../operation.ts'
import { filterVisibleItems } from '../permissions.ts'

/** Lists the ports of one service or, without `ServiceName`, of all services that the token may read. */
export const listPortProtocols = defineReadOperation({
  name: 'Hanse.PortProtocols',
  args: ServiceSpecificRequest,
  reply: IndexedPortProtocols,
  scope: 'datacenter',
  authorize({ ServiceName: name }, permissions) {
    if (name !== '') permissions.needServiceConfig(name)
  },
  query(tx, { ServiceName }) {
    const records = ServiceName === '' ? tx.kubernetesServices.all() : tx.kubernetesServices.inAllClusters(ServiceName)
    const entries = configEntrySourceForReads(tx)
    // Clusters that agree about a port of a Service list it once.
    const ports = records.flatMap((record) =>
      effectivePortProtocols(entries, record).map((port) => [JSON.stringify([record.ID, port]), port] as const),
    )
    return IndexedPortProtocols.of({ Ports: [...new Map(ports).values()] })
  },
  filter(reply, { allows }) {
    const { items, filtered } = filterVisibleItems(reply.Ports, ({ Service }) => allows.serviceConfigRead(Service))
    return { reply: { ...reply, Ports: items }, filtered }
  },
})
