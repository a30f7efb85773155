/**
 * proxy/: the built-in data plane. The mesh gateway forwards TLS connections by SNI without terminating them. The
 * sidecar proxies one service's connections over mTLS and enforces intentions.
 */

export { startDeadPeerChecks } from './dead-peers.ts'
export { createGatewayConfigSource } from './gateway/gateway-feed.ts'
export {
  buildGatewayServiceDefinition,
  GatewayRegistration,
  markGatewayStopping,
} from './gateway/gateway-registration.ts'
export { MeshGateway } from './gateway/mesh-gateway.ts'
export { SniGateway } from './gateway/sni-passthrough.ts'
export { reportTraffic } from './gateway/traffic-report.ts'
export { EXPIRY_INTERVAL_MS, PassthroughClient, PassthroughClients } from './passthrough-clients.ts'
export { ConnectionRelay } from './relay.ts'
export { readPeerIdentity, type TlsPeerIdentity } from './sidecar/caller.ts'
export { CONFIG_GRACE_PERIODS_MS, type ConfigGracePeriods } from './sidecar/config-expiry.ts'
export { checkPeerIssuer, revocationReason } from './sidecar/issuers.ts'
export { Sidecar } from './sidecar/sidecar.ts'
export {
  fetchSidecarConfig,
  notifyAgentOfShutdown,
  type SidecarConfigConsumer,
  watchSidecarConfig,
} from './sidecar/sidecar-feed.ts'
export { reportSidecarTraffic } from './sidecar/traffic-report.ts'
export { unsupportedSettings } from './sidecar/unsupported.ts'
