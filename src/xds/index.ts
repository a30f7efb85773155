/**
 * xds/: the xDS control plane for Envoy: generates each proxy's resources and serves them.
 */

export { ENVOY_VERSIONS } from '#mesh'
export { type Bootstrap, type BootstrapOptions, buildBootstrap, type XdsServer } from './bootstrap/bootstrap.ts'
export type { ProxyLoginSettings } from './bootstrap/credentials.ts'
export { DEFERRED_CLUSTER_CREATION } from './bootstrap/deferred-cluster-creation.ts'
export { isIpv6OnlyHost } from './bootstrap/ipv6-only.ts'
export { ANY_LINUX, linuxVersion } from './bootstrap/linux-version.ts'
export { podRulesOf, withPodRules } from './bootstrap/pod-rules.ts'
export { shortStatsMatcher } from './bootstrap/short-stats.ts'
export { StreamAdmission } from './capacity/admission.ts'
export { deriveStreamLimits, type StreamLimits } from './capacity/limits.ts'
export { ProxyLoadMonitor } from './capacity/load-monitor.ts'
export { MemoryGuard } from './capacity/memory-guard.ts'
export { ConnectedProxies, type ConnectedProxy } from './connected-proxies.ts'
export type { DeltaXdsDependencies } from './delta/dependencies.ts'
export { DELTA_ADS_METHOD_PATH, loadXdsHandlers } from './on-demand.ts'
export type { TelemetryDefaults } from './resources/telemetry.ts'
export { STREAM_ACCESS_LOGS_METHOD_PATH, STREAM_METRICS_METHOD_PATH } from './traffic/protocol.ts'
