/**
 * The gRPC handlers for Envoy (xDS) and consul-dataplane, loaded lazily on the first request (on-demand.ts).
 */
export { createDataplaneHandlers } from './dataplane/services.ts'
export { ResourceEncoder } from './delta/encoder.ts'
export { serveDeltaXds } from './delta/serve-delta.ts'
export { DenialCollector } from './denials/denial-collector.ts'
export { LoginTokenRenewer } from './login-renewal.ts'
export { BACKGROUND_DELAY_MS } from './sharing/background-renders.ts'
export { readBuildId } from './sharing/build-id.ts'
export { EnvoyTrafficCollector } from './traffic/collector.ts'
export { createGatewayStatsForwarder } from './traffic/gateway-report.ts'
export { TrafficReportServer } from './traffic/report-streams.ts'
