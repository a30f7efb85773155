/**
 * xds/: the xDS control plane for Envoy: generates each proxy's resources and serves them.
 */

export { type Bootstrap, type BootstrapOptions, buildBootstrap, type XdsServer } from './bootstrap/bootstrap.ts'
export { DEFERRED_CLUSTER_CREATION } from './bootstrap/deferred-creation.ts'
export { isInjectableToken, loginSecret, type ProxyLogin } from './bootstrap/login.ts'
export { ConnectedProxies, type ConnectedProxy } from './connected-proxies.ts'
export type { DeltaDependencies } from './delta/serve-delta.ts'
export { DELTA_PATH, loadXdsHandlers } from './on-demand.ts'
export type { TelemetryDefaults } from './resources/telemetry.ts'
export { ACCESS_LOG_PATH, METRICS_PATH } from './traffic/protocol.ts'
export { ENVOY_VERSIONS } from './versions.ts'
