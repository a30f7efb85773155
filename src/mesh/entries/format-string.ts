/**
 * Validates Envoy format strings. Envoy parses the value of every added header as a format string: `%%` is a percent
 * sign, and `%NAME(argument):length%` is a variable (command operator). A single unknown variable or stray `%` makes
 * Envoy reject the whole route configuration.
 *
 * The variables and their syntax are the ones that Envoy 1.40 accepts.
 */
import { lazy } from '#base'

/** The syntax of a variable. */
interface VariableForm {
  /** Matches the variable's valid arguments, including the empty string if the argument is optional. */
  readonly argument: RegExp
  /** Whether `:length` may follow. */
  readonly truncates?: true
}

const NONE = /^$/
const HEADER = /^:?[\w!#$&'*+.^`|~-]+(?:\?:?[\w!#$&'*+.^`|~-]+)?$/
/** A `strftime` format without the specifier for a newline. */
const TIME = /^(?!.*%[-_0^#]*[1-9]*[EO]?n)/

const WITHOUT_ARGUMENT = `
  ACCESS_LOG_TYPE BYTES_RECEIVED BYTES_RETRANSMITTED BYTES_SENT CONNECTION_ID CONNECTION_TERMINATION_DETAILS
  CUSTOM_FLAGS DOWNSTREAM_CX_RTT DOWNSTREAM_DECOMPRESSED_HEADER_BYTES_RECEIVED
  DOWNSTREAM_DECOMPRESSED_HEADER_BYTES_SENT DOWNSTREAM_DETECTED_CLOSE_TYPE DOWNSTREAM_DIRECT_LOCAL_ADDRESS
  DOWNSTREAM_DIRECT_LOCAL_ADDRESS_ENDPOINT_ID DOWNSTREAM_DIRECT_LOCAL_PORT DOWNSTREAM_DIRECT_REMOTE_ADDRESS
  DOWNSTREAM_DIRECT_REMOTE_PORT DOWNSTREAM_HANDSHAKE_DURATION DOWNSTREAM_HEADER_BYTES_RECEIVED
  DOWNSTREAM_HEADER_BYTES_SENT DOWNSTREAM_LOCAL_ADDRESS DOWNSTREAM_LOCAL_ADDRESS_ENDPOINT_ID
  DOWNSTREAM_LOCAL_CLOSE_REASON DOWNSTREAM_LOCAL_DNS_SAN DOWNSTREAM_LOCAL_EMAIL_SAN DOWNSTREAM_LOCAL_IP_SAN
  DOWNSTREAM_LOCAL_OTHERNAME_SAN DOWNSTREAM_LOCAL_PORT DOWNSTREAM_LOCAL_SUBJECT DOWNSTREAM_LOCAL_URI_SAN
  DOWNSTREAM_PEER_CERT DOWNSTREAM_PEER_CHAIN_FINGERPRINTS_1 DOWNSTREAM_PEER_CHAIN_FINGERPRINTS_256
  DOWNSTREAM_PEER_CHAIN_SERIALS DOWNSTREAM_PEER_DNS_SAN DOWNSTREAM_PEER_EMAIL_SAN DOWNSTREAM_PEER_FINGERPRINT_1
  DOWNSTREAM_PEER_FINGERPRINT_256 DOWNSTREAM_PEER_IP_SAN DOWNSTREAM_PEER_ISSUER DOWNSTREAM_PEER_ISSUER_FINGERPRINT_256
  DOWNSTREAM_PEER_ISSUER_SERIAL DOWNSTREAM_PEER_OTHERNAME_SAN DOWNSTREAM_PEER_SERIAL DOWNSTREAM_PEER_SUBJECT
  DOWNSTREAM_PEER_URI_SAN DOWNSTREAM_REMOTE_ADDRESS DOWNSTREAM_REMOTE_PORT DOWNSTREAM_TLS_CIPHER DOWNSTREAM_TLS_GROUP
  DOWNSTREAM_TLS_SESSION_ID DOWNSTREAM_TLS_VERSION DOWNSTREAM_TRANSPORT_FAILURE_REASON DOWNSTREAM_WIRE_BYTES_RECEIVED
  DOWNSTREAM_WIRE_BYTES_SENT DURATION FILTER_CHAIN_NAME GRPC_STATUS GRPC_STATUS_NUMBER HOSTNAME LOCAL_REPLY_BODY
  PROTOCOL REQUESTED_SERVER_NAME REQUEST_DURATION REQUEST_HEADERS_BYTES REQUEST_TX_DURATION RESPONSE_CODE
  RESPONSE_DURATION RESPONSE_FLAGS RESPONSE_FLAGS_LONG RESPONSE_HEADERS_BYTES RESPONSE_TRAILERS_BYTES
  RESPONSE_TX_DURATION ROUNDTRIP_DURATION ROUTE_NAME ROUTE_RESOLUTION_COUNT ROUTE_RESOLUTION_TIME_US SPAN_ID STREAM_ID
  TLS_JA3_FINGERPRINT TLS_JA4_FINGERPRINT TRACE_ID UNIQUE_ID UPSTREAM_CLUSTER UPSTREAM_CLUSTER_RAW
  UPSTREAM_CONNECTION_ID UPSTREAM_CONNECTION_IDS_ATTEMPTED UPSTREAM_CONNECTION_POOL_READY_DURATION
  UPSTREAM_DECOMPRESSED_HEADER_BYTES_RECEIVED UPSTREAM_DECOMPRESSED_HEADER_BYTES_SENT UPSTREAM_DETECTED_CLOSE_TYPE
  UPSTREAM_HEADER_BYTES_RECEIVED UPSTREAM_HEADER_BYTES_SENT UPSTREAM_HOST UPSTREAM_HOSTS_ATTEMPTED
  UPSTREAM_HOSTS_ATTEMPTED_WITHOUT_PORT UPSTREAM_HOST_NAME UPSTREAM_HOST_NAMES_ATTEMPTED
  UPSTREAM_HOST_NAMES_ATTEMPTED_WITHOUT_PORT UPSTREAM_HOST_NAME_WITHOUT_PORT UPSTREAM_LOCAL_ADDRESS
  UPSTREAM_LOCAL_CLOSE_REASON UPSTREAM_LOCAL_DNS_SAN UPSTREAM_LOCAL_IP_SAN UPSTREAM_LOCAL_PORT UPSTREAM_LOCAL_URI_SAN
  UPSTREAM_PEER_CERT UPSTREAM_PEER_DNS_SAN UPSTREAM_PEER_IP_SAN UPSTREAM_PEER_ISSUER UPSTREAM_PEER_SUBJECT
  UPSTREAM_PEER_URI_SAN UPSTREAM_PROTOCOL UPSTREAM_REMOTE_ADDRESS UPSTREAM_REMOTE_ADDRESS_ENDPOINT_ID
  UPSTREAM_REMOTE_PORT UPSTREAM_REQUEST_ATTEMPT_COUNT UPSTREAM_SERVER_NAME UPSTREAM_TLS_CIPHER UPSTREAM_TLS_GROUP
  UPSTREAM_TLS_SESSION_ID UPSTREAM_TLS_VERSION UPSTREAM_TRANSPORT_FAILURE_REASON UPSTREAM_WIRE_BYTES_RECEIVED
  UPSTREAM_WIRE_BYTES_SENT VIRTUAL_CLUSTER_NAME`

const FORMS: readonly (readonly [names: string, form: VariableForm])[] = [
  [WITHOUT_ARGUMENT, { argument: NONE }],
  [
    'REQ RESP TRAILER STREAM_INFO_REQ REQUEST_HEADER RESPONSE_HEADER RESPONSE_TRAILER',
    { argument: HEADER, truncates: true },
  ],
  [
    `START_TIME START_TIME_LOCAL EMIT_TIME EMIT_TIME_LOCAL DOWNSTREAM_PEER_CERT_V_START DOWNSTREAM_PEER_CERT_V_END
    UPSTREAM_PEER_CERT_V_START UPSTREAM_PEER_CERT_V_END`,
    { argument: TIME },
  ],
  [
    `DOWNSTREAM_DIRECT_LOCAL_ADDRESS_WITHOUT_PORT DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT
    DOWNSTREAM_LOCAL_ADDRESS_WITHOUT_PORT DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT UPSTREAM_LOCAL_ADDRESS_WITHOUT_PORT
    UPSTREAM_REMOTE_ADDRESS_WITHOUT_PORT`,
    { argument: /^\d{0,3}$/ },
  ],
  ['CLUSTER_METADATA UPSTREAM_METADATA', { argument: /./ }],
  ['DYNAMIC_METADATA ENVIRONMENT QUERY_PARAM', { argument: /./, truncates: true }],
  ['METADATA', { argument: /^(?:DYNAMIC|ROUTE|CLUSTER|UPSTREAM_HOST|LISTENER|VIRTUAL_HOST):./, truncates: true }],
  ['FILTER_STATE UPSTREAM_FILTER_STATE', { argument: /^[^:]+(?::PLAIN|:TYPED|:FIELD:[^:]+)?$/, truncates: true }],
  ['PER_REQUEST_STATE', { argument: /^[^:]+$/ }],
  // Only Envoy can parse these arguments. If Envoy rejects an argument, the xDS server omits the route or access log
  // that contains it.
  ['CEL TYPED_CEL COALESCE', { argument: /./, truncates: true }],
  ['PATH', { argument: /^(?:[WN]Q(?::(?:ORIG|PATH|ORIG_OR_PATH))?)?$/, truncates: true }],
  ['QUERY_PARAMS', { argument: /^(?:ORIG|DECODED)?$/, truncates: true }],
  ['GRPC_STATUS', { argument: /^(?:CAMEL_STRING|SNAKE_STRING|NUMBER)?$/ }],
  ['RESPONSE_CODE_DETAILS', { argument: /^(?:ALLOW_WHITESPACES)?$/ }],
  ['REQUESTED_SERVER_NAME', { argument: /^(?:(?:SNI_ONLY|SNI_FIRST|HOST_FIRST)(?::(?:ORIG|HOST|ORIG_OR_HOST))?)?$/ }],
  ['COMMON_DURATION', { argument: /^\w+:\w+(?::[mun]s)?$/ }],
]

/** The syntax of each Envoy format variable (command operator), keyed by variable name. */
export const envoyFormatVariableSyntax = lazy(
  (): ReadonlyMap<string, VariableForm> =>
    new Map(FORMS.flatMap(([names, form]) => (names.match(/\w+/g) ?? []).map((name) => [name, form] as const))),
)

/**
 * An escaped percent sign, a variable, or a stray percent sign. Recognizing a stray one can take a scan to the end of the
 * text, so a caller must stop at the first.
 */
const PERCENT = /%%|%([A-Z0-9_]+)(?:\((.*?)\))?(:\d{1,9})?%|%/g

/** Returns why Envoy would reject a format string, as a reason to append to the field name. */
export const findEnvoyFormatStringProblem = (value: string): string | undefined => findProblem(value, 'header')

/** Like findEnvoyFormatStringProblem(), for an access log. */
export const findAccessLogFormatProblem = (value: string): string | undefined => findProblem(value, 'log')

function findProblem(value: string, use: 'header' | 'log'): string | undefined {
  for (const [text, name, argument = '', length] of value.matchAll(PERCENT)) {
    if (text === '%%') continue
    if (name === undefined) return 'has a "%" that does not start an Envoy variable: write "%%" for a percent sign'
    if (use === 'log' && name === 'PER_REQUEST_STATE')
      return 'has the Envoy variable PER_REQUEST_STATE, which works only in headers: use "%FILTER_STATE(key:PLAIN)%"'
    const form = envoyFormatVariableSyntax().get(name)
    if (!form) return `has the unknown Envoy variable ${JSON.stringify(text)}: write "%%" for a percent sign`
    if (!form.argument.test(argument) || (length !== undefined && !form.truncates)) {
      return `has an Envoy variable with an invalid argument or length: ${JSON.stringify(text)}`
    }
  }
  return undefined
}

/**
 * Variables that read the proxy's environment, files or secrets. `COALESCE` is included because its JSON argument can
 * name any other variable.
 */
const SECRET_READING_VARIABLE = /%(?:ENVIRONMENT|FILE_CONTENT|SECRET|COALESCE)\(/
/**
 * Matches metadata variables, whose argument can hide another variable. Envoy decodes the JSON argument of
 * `%UPSTREAM_METADATA(["a", "b"])%` before parsing the format string, even between `%%` escapes. A JSON escape such as
 * `\u0025` (`%`) can therefore start any variable.
 */
const METADATA_VARIABLE = /%(?:UPSTREAM|DYNAMIC)_METADATA\(/

/**
 * Returns why a header value could leak a proxy's secrets, such as its ACL token, to a service. The risk exists because
 * a service's owner writes its routes, but those routes run in the proxies of all downstream services.
 *
 * Searches the string instead of parsing it, so that the result does not depend on how a given Envoy version splits the
 * string into variables.
 */
export function findHeaderSecretLeak(value: string): string | undefined {
  if (value.includes('\\') && METADATA_VARIABLE.test(value))
    return 'must not contain both a backslash and a metadata variable'
  const isLiteral = !value.replaceAll('%%', '').includes('%')
  const variable = isLiteral ? undefined : SECRET_READING_VARIABLE.exec(value)?.[0]
  return variable && `must not use ${variable}…)%, which can read the secrets of the proxy`
}

/**
 * Makes a stored header value safe to send to Envoy. If the value could leak the proxy's secrets (see
 * findHeaderSecretLeak()), all `%` characters are removed so that Envoy treats the value as plain text.
 */
export const escapeUnsafeFormatVariables = (value: string): string =>
  findHeaderSecretLeak(value) === undefined ? value : value.replaceAll('%', '')
