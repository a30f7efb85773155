/**
 * `builtin/otel-access-logging`: sends access logs to an OpenTelemetry collector.
 */
import type { OtelAccessLoggingArguments } from '#codec'
import { type AnyMessage, packAny } from '../messages.ts'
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

export function createOtelAccessLogExtension(
  { ListenerType, Config: config }: OtelAccessLoggingArguments,
  proxy: ExtensionContext,
): Extension {
  if (!config.GrpcService) throw new Error('no collector is configured')
  const collector = resolveTargetCluster(config.GrpcService.Target, proxy, { local: LOCAL_CLUSTER, protocol: 'grpc' })
  const flushMs = nanosToMillis(config.BufferFlushInterval)
  const log = {
    name: 'envoy.access_loggers.open_telemetry',
    typed_config: packAny('envoy.extensions.access_loggers.open_telemetry.v3.OpenTelemetryAccessLogConfig', {
      common_config: {
        log_name: config.LogName || LOG_NAME,
        grpc_service: buildGrpcServiceConfig(config.GrpcService, collector),
        transport_api_version: 'V3',
        ...(flushMs > 0 ? { buffer_flush_interval: msToProtoDuration(flushMs) } : {}),
        ...(config.BufferSizeBytes > 0 ? { buffer_size_bytes: config.BufferSizeBytes } : {}),
        ...(config.FilterStateObjectsToLog?.length
          ? { filter_state_objects_to_log: config.FilterStateObjectsToLog }
          : {}),
        ...(config.RetryPolicy ? { grpc_stream_retry_policy: buildExtensionRetryPolicy(config.RetryPolicy) } : {}),
      },
    }),
  }
  const logging = (filterConfig: AnyMessage) => withAccessLog(filterConfig, log)
  const change = createListenerExtension(ListenerType, (listener) =>
    mapFilterChains(listener, (chain) => mapTerminalFilters(chain, logging, logging)),
  )
  return { ...change, clusters: collector.clusters }
}
