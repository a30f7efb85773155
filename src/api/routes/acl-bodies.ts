/**
 * Decodes the JSON request bodies of the ACL routes, with Consul's error texts.
 */
import { aclError } from '#acl'
import { goJsonError, type Kind, parseGoJson } from '#codec'
import { apiError } from '../errors.ts'
import { type ApiRequest, MAX_JSON_BODY_BYTES } from '../http/request.ts'

/**
 * Reads a JSON body. Errors are prefixed with `what`, such as `Policy decoding failed`.
 *
 * @throws HanseError BAD_PARAMETER
 */
export async function readJsonBody<T>(request: ApiRequest, kind: Kind<T>, what: string): Promise<T> {
  const body = await request.body(MAX_JSON_BODY_BYTES)
  try {
    return kind.fromJson(parseGoJson(body.toString()), 'Body', { unknownKeys: 'skip' })
  } catch (thrown) {
    if (!goJsonError.is(thrown, 'JSON_DECODE')) throw thrown
    throw apiError('BAD_PARAMETER', { text: `${what}: ${thrown.message}` }, thrown)
  }
}

const EMPTY_OBJECT_JSON = Buffer.from(JSON.stringify({}))

/** Reads an ACL object. With `optional`, a missing body counts as an empty object. */
export async function readAclBody<T>(
  request: ApiRequest,
  kind: Kind<T>,
  name: string,
  { optional = false }: { optional?: boolean } = {},
): Promise<T> {
  const body = await request.body(MAX_JSON_BODY_BYTES)
  const given = optional && body.length === 0 ? EMPTY_OBJECT_JSON : body
  return readJsonBody({ ...request, body: async () => given }, kind, `${name} decoding failed`)
}

/**
 * Returns the object ID from the URL path, or an empty string for a new object. If the body also has an ID, the two IDs
 * must match.
 *
 * @throws HanseError BAD_PARAMETER, CREATE_WITH_ID
 */
export function requireMatchingPathAndBodyId(request: ApiRequest, given: string, field: string, kind: string): string {
  const { rest } = request
  if (rest === '') {
    if (given !== '') throw aclError('CREATE_WITH_ID', { kind })
    return ''
  }
  if (given !== '' && given !== rest) {
    throw apiError('BAD_PARAMETER', { text: `${field} in URL and payload do not match` })
  }
  return rest
}
