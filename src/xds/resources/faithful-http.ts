/**
 * Replaces those of Envoy's defaults that change what HTTP clients and applications see. The differences that remain are
 * in docs/reference/protocol-differences.md, and the reasons in docs/decisions/0052-http-fidelity.md.
 */
import { packAny } from '../messages.ts'
import type { Hop } from './hops.ts'
import type { HttpConnectionManagerConfig, ProxyTelemetry } from './listener-settings.ts'
import type { RenderContext } from './render-context.ts'

/** These hops carry no call of an application. */
const OWN_HOPS: readonly Hop[] = ['kubelet', 'admin', 'revocation', 'auxiliary', 'xdsServer']
/** Their clients are other proxies. */
const DESTINATION_HOPS: readonly Hop[] = ['application', 'externalService', 'internal']

const PRESERVED_CASE = {
  header_key_format: {
    stateful_formatter: {
      name: 'preserve_case',
      typed_config: packAny('envoy.extensions.http.header_formatters.preserve_case.v3.PreserveCaseFormatterConfig', {
        forward_reason_phrase: true,
      }),
    },
  },
}

const QUIET_ROUTER = packAny('envoy.extensions.filters.http.router.v3.Router', { suppress_envoy_headers: true })
const EVERY_REPLY = {
  status_code_filter: { comparison: { op: 'GE', value: { default_value: 0, runtime_key: '-' } } },
} as const

/** Returns the HTTP/1.1 options of a hop's cluster. */
export const faithfulHttp1 = (hop: Hop): object => (OWN_HOPS.includes(hop) ? {} : PRESERVED_CASE)

/** Returns the fields to replace in a hop's connection manager. They change the listener, so they need a new proxy. */
export function faithfulManagerFields(
  hop: Hop,
  own: HttpConnectionManagerConfig,
  { telemetry }: RenderContext & { readonly telemetry?: ProxyTelemetry },
): HttpConnectionManagerConfig {
  if (OWN_HOPS.includes(hop)) return {}
  const isDestination = DESTINATION_HOPS.includes(hop)
  return {
    // The timer discards what a slow client has not read. A calling proxy needs it, or would miss an early response.
    ...(!isDestination && { delayed_close_timeout: '0s' }),
    proxy_100_continue: true,
    server_header_transformation: 'PASS_THROUGH',
    local_reply_config: namingServer(own, isDestination ? 'envoy-destination' : 'envoy'),
    http_protocol_options: { ...PRESERVED_CASE, allow_custom_methods: true, ...own.http_protocol_options },
    // An internal listener has neither logs nor traces.
    ...((hop === 'internal' || !readsEnvoyHeaders(telemetry)) && {
      generate_request_id: false,
      http_filters: own.http_filters?.with(-1, { ...own.http_filters.at(-1), typed_config: QUIET_ROUTER }),
    }),
  }
}

/** Tracers sample by `x-request-id`, and the default log format has that and two `x-envoy-` headers. */
const readsEnvoyHeaders = (telemetry: ProxyTelemetry | undefined) =>
  telemetry?.accessLogs.Enabled || telemetry?.tracing || telemetry?.meshTracing || telemetry?.hasBootstrapTracer

/** Gives Envoy's own responses a `server` header, by which people and `troubleshoot` tell them from the application's. */
function namingServer({ local_reply_config }: HttpConnectionManagerConfig, value: string) {
  const server = { header: { key: 'server', value }, append_action: 'OVERWRITE_IF_EXISTS_OR_ADD' } as const
  // Envoy applies only the first mapper that matches.
  const mappers = [...(local_reply_config?.mappers ?? []), { filter: EVERY_REPLY, headers_to_add: [] }]
  return { mappers: mappers.map((each) => ({ ...each, headers_to_add: [...(each.headers_to_add ?? []), server] })) }
}
