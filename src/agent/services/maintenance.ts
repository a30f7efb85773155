/**
 * Maintenance mode for the node or a service: a critical check that an operator creates, with the reason in its notes.
 */
import { HealthCheck, type NodeService } from '#codec'

const NODE_CHECK = '_node_maintenance'
const SERVICE_CHECK = '_service_maintenance:'

/** Returns the ID of the maintenance check. @param serviceId - "" for the node */
export function maintenanceCheckId(serviceId: string): string {
  return serviceId === '' ? NODE_CHECK : SERVICE_CHECK + serviceId
}

/**
 * Returns the critical check that marks a service or the node as being in maintenance.
 *
 * @param service - undefined for the node
 */
export function buildMaintenanceCheck(node: string, service: NodeService | undefined, reason: string): HealthCheck {
  const what = service ? 'service' : 'node'
  return HealthCheck.of({
    Node: node,
    CheckID: maintenanceCheckId(service?.ID ?? ''),
    Name: service ? 'Service Maintenance Mode' : 'Node Maintenance Mode',
    Status: 'critical',
    Notes:
      reason || `Maintenance mode is enabled for this ${what}, but no reason was provided. This is a default message.`,
    ServiceID: service?.ID ?? '',
    ServiceName: service?.Service ?? '',
    ServiceTags: service?.Tags ?? null,
    Type: 'maintenance',
  })
}
