/**
 * One request as handlers see it: decoded path parts, parameters, body, the end of its caller.
 */
import type { HanseError } from '#base'
import { goJsonError, type Kind, parseGoJson } from '#codec'
import { apiError } from '../errors.ts'

export interface ApiRequest {
  readonly method: string
  /** The decoded path behind the route's prefix: the key, service, node or datacenter. Empty for exact routes. */
  readonly rest: string
  readonly query: URLSearchParams
  /** The datacenter that `?dc=` or `?datacenter=` names; empty for this one. */
  readonly datacenter: string
  readonly pretty: boolean
  readonly remoteAddress: string
  /** The token of the request, or the agent's default token where it brings none. */
  readonly token: string
  /** Whether `token` came with the request. */
  readonly bringsToken: boolean
  header(name: string): string | undefined
  /** Reads the body. @throws HanseError BODY_TOO_LARGE, or what `tooLarge` makes */
  body(limitBytes: number, tooLarge?: (size: number) => HanseError): Promise<Buffer>
  /** The body as it comes, for routes that take any length. */
  stream(): AsyncIterable<Uint8Array>
  /** Aborted when the caller is gone. */
  readonly signal: AbortSignal
}

export const MAX_JSON_BODY_BYTES = 2 * 1024 * 1024

/** `?dc=`, or `?datacenter=`, which wins. */
export function datacenterOf(query: URLSearchParams): string {
  return query.get('datacenter') || query.get('dc') || ''
}

/** Returns the token that a request brings: `?token=`, `X-Consul-Token`, or a bearer token; empty without one. */
export function tokenOf(query: URLSearchParams, request: Pick<ApiRequest, 'header'>): string {
  const named = query.get('token') || request.header('x-consul-token')
  return named || (/^bearer +(\S+) *$/i.exec(request.header('authorization') ?? '')?.[1] ?? '')
}

/** A flag is set by being there, whatever its value. */
export function isSet(query: URLSearchParams, name: string): boolean {
  return query.has(name)
}

const TRUE = new Set(['1', 't', 'T', 'TRUE', 'true', 'True'])
const FALSE = new Set(['0', 'f', 'F', 'FALSE', 'false', 'False'])

/** A boolean as Go reads it; undefined when it is none. */
export function parseBool(text: string): boolean | undefined {
  if (TRUE.has(text)) return true
  return FALSE.has(text) ? false : undefined
}

/** An unsigned parameter of up to 64 bits, 0 when absent. @throws HanseError BAD_NUMBER */
export function uintParameter(query: URLSearchParams, name: string): number | bigint {
  const text = query.get(name)
  if (text === null || text === '') return 0
  if (!/^\d{1,20}$/.test(text)) throw apiError('BAD_NUMBER', { value: text })
  const value = BigInt(text)
  if (value >= 1n << 64n) throw apiError('BAD_NUMBER', { value: text })
  return value <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(value) : value
}

/**
 * Reads a JSON body as a shape.
 *
 * @param names.type - Go's name of the type in errors about the body itself (`structs.RegisterRequest`)
 * @param names.path - the first part of paths in errors about a field
 * @param names.refusal - how errors begin, where that is not `Request decode failed`
 * @throws HanseError 400 `Request decode failed: …` in Go's words
 */
export function decodeBody<T>(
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
