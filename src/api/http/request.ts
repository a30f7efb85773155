/**
 * The request interface for handlers, with helpers that parse the token, query parameters and JSON body.
 */
import type { HanseError } from '#base'
import { goJsonError, type Kind, parseGoJson } from '#codec'
import { apiError } from '../errors.ts'

export interface ApiRequest {
  readonly method: string
  /** The decoded path after the route's prefix: the key, service, node or datacenter. Empty for exact routes. */
  readonly rest: string
  readonly query: URLSearchParams
  /** The datacenter named by `?dc=` or `?datacenter=`; empty for the local datacenter. */
  readonly datacenter: string
  readonly pretty: boolean
  readonly remoteAddress: string
  /** The request's token, or the agent's default token if it has none. */
  readonly token: string
  /** True if the client sent `token`; false if `token` is the agent's default token. */
  readonly bringsToken: boolean
  header(name: string): string | undefined
  /** Reads the body. @throws HanseError BODY_TOO_LARGE, or the error from `tooLarge` */
  body(limitBytes: number, tooLarge?: (size: number) => HanseError): Promise<Buffer>
  /** Streams the body, for routes without a size limit. */
  stream(): AsyncIterable<Uint8Array>
  /** Aborts when the client disconnects. */
  readonly signal: AbortSignal
}

export const MAX_JSON_BODY_BYTES = 2 * 1024 * 1024

/** Returns the requested datacenter. `?datacenter=` takes precedence over `?dc=`. */
export function parseDatacenterParam(query: URLSearchParams): string {
  return query.get('datacenter') || query.get('dc') || ''
}

/** Returns the request's token from `?token=`, `X-Consul-Token` or a bearer token, or an empty string. */
export function extractRequestToken(query: URLSearchParams, request: Pick<ApiRequest, 'header'>): string {
  const named = query.get('token') || request.header('x-consul-token')
  return named || (/^bearer +(\S+) *$/i.exec(request.header('authorization') ?? '')?.[1] ?? '')
}

/** Returns whether a flag is present, regardless of its value. */
export function hasQueryFlag(query: URLSearchParams, name: string): boolean {
  return query.has(name)
}

const TRUE = new Set(['1', 't', 'T', 'TRUE', 'true', 'True'])
const FALSE = new Set(['0', 'f', 'F', 'FALSE', 'false', 'False'])

/** Parses a boolean as Go does. Returns undefined for invalid text. */
export function parseBool(text: string): boolean | undefined {
  if (TRUE.has(text)) return true
  return FALSE.has(text) ? false : undefined
}

/** Parses an unsigned 64-bit parameter; 0 if absent. @throws HanseError BAD_NUMBER */
export function parseUintParam(query: URLSearchParams, name: string): number | bigint {
  const text = query.get(name)
  if (text === null || text === '') return 0
  if (!/^\d{1,20}$/.test(text)) throw apiError('BAD_NUMBER', { value: text })
  const value = BigInt(text)
  if (value >= 1n << 64n) throw apiError('BAD_NUMBER', { value: text })
  return value <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(value) : value
}

/**
 * Decodes a JSON body against a schema.
 *
 * @param names.type - the Go type name used in errors about the whole body (`structs.RegisterRequest`)
 * @param names.path - the path prefix used in errors about a field
 * @param names.refusal - the error prefix, if it is not `Request decode failed`
 * @throws HanseError 400 `Request decode failed: …` with Go's wording
 */
export function decodeJsonBody<T>(
  kind: Kind<T>,
  body: Buffer,
  names: { readonly type: string; readonly path: string; readonly refusal?: string },
  prepare = asIs,
): T {
  try {
    const json = parseGoJson(body.toString())
    if (json !== null && (typeof json !== 'object' || Array.isArray(json))) {
      const got = Array.isArray(json) ? 'array' : typeof json === 'boolean' ? 'bool' : typeof json
      const problem = `json: cannot unmarshal ${got === 'bigint' ? 'number' : got} into Go value of type ${names.type}`
      throw goJsonError('JSON_DECODE', { problem })
    }
    return kind.fromJson(prepare(json), names.path, { unknownKeys: 'refuse' })
  } catch (thrown) {
    if (!goJsonError.is(thrown, 'JSON_DECODE')) throw thrown
    const problem = thrown.message
    if (names.refusal === undefined) throw apiError('BAD_BODY', { problem }, thrown)
    throw apiError('BAD_PARAMETER', { text: `${names.refusal}: ${problem}` }, thrown)
  }
}

function asIs(json: unknown): unknown {
  return json
}
