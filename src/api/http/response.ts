/**
 * An HTTP response as a plain value: status, flat header list and body. The server writes every such response the same
 * way.
 */
import { errorMessageOf, HanseError } from '#base'
import { encodeJsonBytes } from './json-bytes.ts'

/** Alternating names and values, which node:http accepts without conversion. */
export type HeaderList = readonly string[]

export interface ApiResponse {
  readonly status: number
  readonly headers: HeaderList
  readonly body: Buffer
  wire?: SerializedResponseHead
}

/** A response's serialized headers, memoized on the first write. */
export interface SerializedResponseHead {
  readonly by: object
  readonly defaultPolicy: string | undefined
  /** The full header list, including Content-Length. */
  readonly headers: string[]
  /** The status line and headers as text, set once the response has been written without node:http. */
  head: string | undefined
}

export const NO_BODY = Buffer.alloc(0)
const JSON_TYPE: HeaderList = ['Content-Type', 'application/json']
export const TEXT_CONTENT_TYPE_HEADER: HeaderList = ['Content-Type', 'text/plain; charset=utf-8']
/** For a request over a limit. Nobody knows when a full queue will have room, so this is only the shortest pause. */
export const RETRY_AFTER_HEADER: HeaderList = ['Retry-After', '1']

/**
 * The header that reports the default ACL policy. If ACLs are enabled, the HTTP server replaces its value with the
 * configured policy.
 */
export const DEFAULT_ACL_POLICY_HEADER = 'X-Consul-Default-Acl-Policy'
/** Headers on every response from a known endpoint. */
export const COMMON_RESPONSE_HEADERS: HeaderList = ['Vary', 'Accept-Encoding', DEFAULT_ACL_POLICY_HEADER, 'allow']

const NO_HEADERS: HeaderList = []

export function jsonResponse(value: unknown, pretty: boolean, headers = NO_HEADERS): ApiResponse {
  return value === true && !pretty && headers === NO_HEADERS ? TRUE_RESPONSE : buildJsonResponse(value, pretty, headers)
}

function buildJsonResponse(value: unknown, pretty: boolean, headers: HeaderList): ApiResponse {
  return {
    status: 200,
    headers: [...COMMON_RESPONSE_HEADERS, ...JSON_TYPE, ...headers],
    body: encodeJsonBytes(value, pretty),
  }
}

/** The JSON `true` response, which most writes return. It is a singleton, so that its head is serialized once. */
const TRUE_RESPONSE = buildJsonResponse(true, false, NO_HEADERS)

/** A 200 response without a body, returned by the write routes under /v1/agent. */
export const EMPTY_RESPONSE: ApiResponse = {
  status: 200,
  headers: [...COMMON_RESPONSE_HEADERS, ...JSON_TYPE],
  body: NO_BODY,
}

export function textResponse(status: number, text: string, headers: HeaderList = []): ApiResponse {
  return {
    status,
    headers: [...COMMON_RESPONSE_HEADERS, ...TEXT_CONTENT_TYPE_HEADER, ...headers],
    body: Buffer.from(text),
  }
}

export function bodylessResponse(status: number, headers: HeaderList = []): ApiResponse {
  return { status, headers: [...COMMON_RESPONSE_HEADERS, ...headers], body: NO_BODY }
}

export function errorResponse(thrown: unknown, headers: HeaderList = []): ApiResponse {
  const status = thrown instanceof HanseError ? thrown.status : 500
  return textResponse(status, errorMessageOf(thrown), status === 429 ? [...headers, ...RETRY_AFTER_HEADER] : headers)
}
