/**
 * `builtin/otel-access-logging`: sends access logs to an OpenTelemetry collector.
 */
import type { OtelAccessLoggingArguments } from '#codec'
import type { EnvoyFeatures } from '#mesh'
import { type AnyMessage, packAny } from '../messages.ts'
import { typedStruct } from '../resources/authorization/issuer-rbac.ts'
import { mapFilterChains, mapTerminalFilters, withAccessLog } from '../resources/listener-settings.ts'
import { msToProtoDuration } from '../resources/values.ts'
import {
  buildGrpcServiceConfig,
  createListenerExtension,
  type Extension,
  type ExtensionContext,
  nanosToMillis,
  resolveTargetCluster,
} from './extension.ts'
import { buildExtensionRetryPolicy } from './wasm.ts'

const LOCAL_CLUSTER = 'local_otel_collector'
const LOG_NAME = 'otel-logs'
const LOGGER = 'envoy.extensions.access_loggers.open_telemetry.v3.OpenTelemetryAccessLogConfig'

export function createOtelAccessLogExtension(
  { ListenerType, Config: config }: OtelAccessLoggingArguments,
  proxy: ExtensionContext,
  envoy: EnvoyFeatures,
): Extension {
  if (!config.GrpcService) throw new Error('no collector is configured')
  const collector = resolveTargetCluster(config.GrpcService.Target, proxy, { local: LOCAL_CLUSTER, protocol: 'grpc' })
  const flushMs = nanosToMillis(config.BufferFlushInterval)
  const log_name = config.LogName || LOG_NAME
  const grpc_service = buildGrpcServiceConfig(config.GrpcService, collector)
  const state = config.FilterStateObjectsToLog?.length
    ? { filter_state_objects_to_log: config.FilterStateObjectsToLog }
    : {}
  const buffer = {
    ...(flushMs > 0 && { buffer_flush_interval: msToProtoDuration(flushMs) }),
    ...(config.BufferSizeBytes > 0 && { buffer_size_bytes: config.BufferSizeBytes }),
  }
  const retry = config.RetryPolicy && { grpc_stream_retry_policy: buildExtensionRetryPolicy(config.RetryPolicy) }
  // Envoy's gRPC logger reads these only from the deprecated `common_config`.
  const isTuned = retry || Object.keys(buffer).length > 0
  const log = {
    name: 'envoy.access_loggers.open_telemetry',
    typed_config:
      envoy.flatOtelConfig && !isTuned
        ? // After a rollback, a server of 0.6.0 must encode this in a retained chain, and lacks these fields.
          typedStruct(LOGGER, { log_name, grpc_service, ...state })
        : packAny(LOGGER, {
            common_config: { log_name, grpc_service, transport_api_version: 'V3', ...buffer, ...state, ...retry },
          }),
  }
  const logging = (filterConfig: AnyMessage) => withAccessLog(filterConfig, log)
  const change = createListenerExtension(ListenerType, (listener) =>
    mapFilterChains(listener, (chain) => mapTerminalFilters(chain, logging, logging)),
  )
  return { ...change, clusters: collector.clusters }
}
