/**
 * Errors of the HTTP API and DNS: invalid requests that are rejected before they reach an operation.
 *
 * Texts that Consul's clients match on are identical to Consul's, byte for byte.
 */
import { errorTable } from '#base'

export const apiError = errorTable({
  AGENT_TOKEN_UNKNOWN: {
    status: 404,
    message: ({ kind }: { kind: string }) => `Token ${JSON.stringify(kind)} is unknown`,
  },
  BAD_PARAMETER: { status: 400, message: ({ text }: { text: string }) => text },
  BAD_NUMBER: {
    status: 500,
    message: ({ value }: { value: string }) => `strconv.ParseUint: parsing ${JSON.stringify(value)}: invalid syntax`,
  },
  EVENT_INVALID: { status: 500, message: ({ text }: { text: string }) => text },
  BAD_BODY: { status: 400, message: ({ problem }: { problem: string }) => `Request decode failed: ${problem}` },
  TOO_MANY_CHUNKS: {
    status: 400,
    message: ({ limit }: { limit: number }) => `Request body has too many chunks: the limit is ${limit}`,
    hint: () => 'Send the body with a Content-Length, or buffer the writes',
  },
  BODY_TOO_LARGE: {
    status: 413,
    message: ({ limit }: { limit: number }) => `Request body too large, max size: ${limit} bytes`,
  },
  KV_BODY_TOO_LARGE: {
    status: 413,
    message: ({ size, limit }: { size: number; limit: number }) =>
      `Request body(${size} bytes) too large, max size: ${limit} bytes. See https://www.consul.io/docs/agent/config/config-files#kv_max_value_size.`,
  },
  TXN_BODY: { status: 400, message: ({ problem }: { problem: string }) => `Failed to parse body: ${problem}` },
  TXN_BODY_TOO_LARGE: {
    status: 413,
    message: ({ size, limit }: { size: number; limit: number }) =>
      `Request body(${size} bytes) too large, max size: ${limit} bytes. See https://www.consul.io/docs/agent/config/config-files#txn_max_req_len.`,
    hint: () => 'Split the transaction, or raise "limits.txn_max_req_len"',
  },
  ENTERPRISE_PARAMETER: {
    status: 400,
    message: ({ where, name, feature }: { where: string; name: string; feature: string }) =>
      `Invalid ${where}: "${name}" - ${feature} are a Consul Enterprise feature`,
  },
  ENDPOINT_BLOCKED: { status: 403, message: () => 'Endpoint is blocked by agent configuration' },
  WRITE_REFUSED: {
    status: 403,
    message: () => 'Access is restricted',
    hint: () => 'The client address is not in "http_config.allow_write_http_from"',
  },
  TOO_MANY_CONNECTIONS: {
    status: 429,
    message: () => 'Your IP is issuing too many concurrent connections, please rate limit your calls',
    hint: () => 'Raise "limits.http_max_conns_per_client"',
  },
  INVALID_DEFINITION: { status: 400, message: ({ text }: { text: string }) => text },
  SCRIPTS_DISABLED: {
    status: 500,
    message: () =>
      "Scripts are disabled on this agent from remote calls; to enable, configure 'enable_script_checks' to true",
  },
  CONFIG_ENTRY_UNNAMED: { status: 404, message: () => 'Must provide both a kind and name to delete' },
  PARAMETER_REQUIRED: {
    status: 500,
    message: ({ name }: { name: string }) => `required query parameter '${name}' not set`,
  },
  INTENTION_MATCH_BY: { status: 500, message: () => "'by' parameter must be one of 'source' or 'destination'" },
  BAD_OVERRIDES: { status: 400, message: ({ problem }: { problem: string }) => `Request decoding failed: ${problem}` },
  OVERRIDE_GATEWAY_MODE: { status: 400, message: () => 'Invalid OverrideMeshGateway.Mode parameter' },
  AGENT_SERVICE_UNKNOWN: { status: 404, message: ({ id }: { id: string }) => `unknown service ID: ${id}` },
  CLIENT_IDENTITY_INVALID: { status: 400, message: () => 'ClientCertURI not a valid Connect identifier' },
  PEERING_UNKNOWN: {
    status: 404,
    message: ({ name }: { name: string }) => `Peering not found for ${JSON.stringify(name)}`,
  },
  SEGMENTS_UNSUPPORTED: {
    status: 500,
    message: () => 'Network segments are not supported in this version of Consul',
  },
  SAMENESS_UNSUPPORTED: { status: 500, message: () => 'sameness groups are not supported in consul CE' },
  KEYRING_REFUSED: { status: 500, message: ({ text }: { text: string }) => text },
  DNS_MESSAGE: {
    status: 400,
    message: ({ problem }: { problem: string }) => `Failed to decode DNS message: ${problem}`,
  },
  NOT_READY: {
    status: 503,
    message: () => 'This server has no known leader yet',
  },
})
