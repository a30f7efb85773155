/**
 * The gRPC handlers for Envoy (xDS) and consul-dataplane, loaded lazily on the first request (on-demand.ts).
 */
export { dataplaneServices } from './dataplane/services.ts'
export { ResourceEncoder } from './delta/encoder.ts'
export { serveDelta } from './delta/serve-delta.ts'
export { DenialCollector } from './denials/denial-collector.ts'
export { LoginRenewal } from './login-renewal.ts'
export { EnvoyTrafficCollector } from './traffic/collector.ts'
export { gatewayReporter } from './traffic/gateway-report.ts'
export { ReportStreams } from './traffic/report-streams.ts'
