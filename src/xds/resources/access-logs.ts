/**
 * Envoy access logs, as configured in the `AccessLogs` of `proxy-defaults`.
 */
import type { AccessLogs } from '#codec'
import { type AnyMessage, type Message, packAny } from '../messages.ts'
import type { Listener } from './kinds.ts'

type AccessLog = Message<'envoy.config.accesslog.v3.AccessLog'>
type Format = Message<'envoy.config.core.v3.SubstitutionFormatString'>
type JsonFormat = Readonly<Record<string, string>>

/** The default log format: Envoy's default fields, as JSON. */
const DEFAULT_JSON_FORMAT: JsonFormat = {
  authority: '%REQ(:AUTHORITY)%',
  bytes_received: '%BYTES_RECEIVED%',
  bytes_sent: '%BYTES_SENT%',
  connection_termination_details: '%CONNECTION_TERMINATION_DETAILS%',
  downstream_local_address: '%DOWNSTREAM_LOCAL_ADDRESS%',
  downstream_remote_address: '%DOWNSTREAM_REMOTE_ADDRESS%',
  duration: '%DURATION%',
  method: '%REQ(:METHOD)%',
  path: '%REQ(X-ENVOY-ORIGINAL-PATH?:PATH)%',
  protocol: '%PROTOCOL%',
  request_id: '%REQ(X-REQUEST-ID)%',
  requested_server_name: '%REQUESTED_SERVER_NAME%',
  response_code: '%RESPONSE_CODE%',
  response_code_details: '%RESPONSE_CODE_DETAILS%',
  response_flags: '%RESPONSE_FLAGS%',
  route_name: '%ROUTE_NAME%',
  start_time: '%START_TIME%',
  upstream_cluster: '%UPSTREAM_CLUSTER%',
  upstream_host: '%UPSTREAM_HOST%',
  upstream_local_address: '%UPSTREAM_LOCAL_ADDRESS%',
  upstream_service_time: '%RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)%',
  upstream_transport_failure_reason: '%UPSTREAM_TRANSPORT_FAILURE_REASON%',
  user_agent: '%REQ(USER-AGENT)%',
  x_forwarded_for: '%REQ(X-FORWARDED-FOR)%',
}

/** A request's path without its query. Any parameter may be a token, and only the last hop could know which. */
export const PATH_WITHOUT_QUERY = '%PATH(NQ:ORIG_OR_PATH)%'
/** TCP proxies have no path, and keep the other format, because a change would close their connections. */
const REQUEST_JSON_FORMAT = { ...DEFAULT_JSON_FORMAT, path: PATH_WITHOUT_QUERY }

/** Returns the access log for TCP connections, or for the admin interface; empty if logging is disabled. */
export const networkFilterAccessLogs = (logs: AccessLogs, fields = DEFAULT_JSON_FORMAT): readonly AccessLog[] =>
  logs.Enabled ? [{ name: 'Consul Listener Filter Log', typed_config: loggerOf(logs, fields) }] : []

/** Returns the access log for HTTP requests; empty if logging is disabled. */
export const requestAccessLogs = (logs: AccessLogs): readonly AccessLog[] =>
  networkFilterAccessLogs(logs, REQUEST_JSON_FORMAT)

/** The name of the log from listenerAccessLogs(). */
export const LISTENER_LOG_NAME = 'Consul Listener Log'

/** Returns the listener's access log, for connections that match no filter chain. */
export const listenerAccessLogs = (logs: AccessLogs): Pick<Listener, 'access_log'> =>
  logs.Enabled && !logs.DisableListenerLogs
    ? {
        access_log: [
          {
            name: LISTENER_LOG_NAME,
            filter: { response_flag_filter: { flags: ['NR'] } },
            typed_config: loggerOf(logs, DEFAULT_JSON_FORMAT),
          },
        ],
      }
    : {}

function loggerOf(logs: AccessLogs, defaultFields: JsonFormat): AnyMessage {
  const log_format = formatOf(logs, defaultFields)
  if (logs.Type === 'file') {
    return packAny('envoy.extensions.access_loggers.file.v3.FileAccessLog', { path: logs.Path, log_format })
  }
  return logs.Type === 'stderr'
    ? packAny('envoy.extensions.access_loggers.stream.v3.StderrAccessLog', { log_format })
    : packAny('envoy.extensions.access_loggers.stream.v3.StdoutAccessLog', { log_format })
}

function formatOf({ JSONFormat, TextFormat }: AccessLogs, defaultFields: JsonFormat): Format {
  // End the format with a newline, because Envoy does not append one.
  if (TextFormat !== '') return { text_format_source: { inline_string: TextFormat.replace(/\n?$/, '\n') } }
  return { json_format: tryParseJsonObject(JSONFormat) ?? defaultFields }
}

/** Parses a JSON object; returns undefined for anything else. */
export function tryParseJsonObject(text: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'object' && value !== null && !Array.isArray(value) ? { ...value } : undefined
  } catch {
    return undefined
  }
}
