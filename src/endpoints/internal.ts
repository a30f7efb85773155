/**
 * Re-exports all operations of the Internal.* RPC service.
 */
export { catalogOverview } from './catalog/catalog-overview.ts'
export { nodeDump, nodeInfo, serviceDump } from './catalog/dumps.ts'
export {
  gatewayIntentions,
  gatewayServiceDump,
  intentionUpstreamsDestination,
  serviceGateways,
} from './catalog/gateway-services.ts'
export { assignManualServiceVips } from './catalog/manual-virtual-ips.ts'
export { intentionUpstreams, serviceTopology } from './catalog/service-topology.ts'
export { keyringOperation } from './operator/keyring.ts'
export { exportedPeeredServices, exportedServicesForPeer, peeredUpstreams } from './operator/peers.ts'
export { eventFire } from './operator/user-events.ts'
