/**
 * Decodes the JSON request bodies of the ACL routes, with Consul's error texts.
 */

import { aclError } from '#acl'
import { ACLToken, goJsonError, type Kind, parseGoJson } from '#codec'
import { apiError } from '../errors.ts'
import { type ApiRequest, MAX_JSON_BODY_BYTES } from '../http/request.ts'
import type { ApiResponse } from '../http/response.ts'
import type { UncachedHandler } from '../http/route.ts'
import { accessWriteHandler } from './access-writes.ts'
import { ignoredFields, ignoredRules, type UnknownField } from './acl-unknown-fields.ts'
import type { RouteContext } from './read-route.ts'

const EMPTY_OBJECT_JSON = Buffer.from(JSON.stringify({}))
const BODY_PATH = 'Body'

/**
 * Reads the JSON body of a request that stores nothing. Errors are prefixed with `what`.
 *
 * @throws HanseError BAD_PARAMETER
 */
export async function readJsonBody<T>(request: ApiRequest, kind: Kind<T>, what: string): Promise<T> {
  return decodeBody(await request.body(MAX_JSON_BODY_BYTES), kind, what).value
}

function decodeBody<T>(body: Buffer, kind: Kind<T>, what: string) {
  const unknown: UnknownField[] = []
  const onSkipped = (parent: string, name: string, value: unknown) =>
    void unknown.push({ path: `${parent}.${name}`.slice(BODY_PATH.length + 1), name, value })
  try {
    return {
      value: kind.fromJson(parseGoJson(body.toString()), BODY_PATH, { unknownKeys: 'skip', onSkipped }),
      unknown,
    }
  } catch (thrown) {
    if (!goJsonError.is(thrown, 'JSON_DECODE')) throw thrown
    throw apiError('BAD_PARAMETER', { text: `${what}: ${thrown.message}` }, thrown)
  }
}

/** The body of an ACL write. */
export interface AclBody<T> {
  readonly kind: Kind<T>
  /** The object's name in errors, such as `Policy`. */
  readonly name: string
  /** Whether a missing body counts as an empty object. */
  readonly isOptional?: boolean
  /** Returns the ACL rules that the object contains. */
  readonly rulesOf?: (body: T) => string
}

/**
 * Builds the handler of an ACL write. It rejects the unknown fields that `acl.reject_unknown_fields` says to, and
 * reports the others in the log and in a response header.
 */
export function aclWriteHandler<T>(
  context: RouteContext,
  { kind, name, isOptional = false, rulesOf }: AclBody<T>,
  write: (request: ApiRequest, body: T) => Promise<ApiResponse>,
): UncachedHandler {
  const what = `${name} decoding failed`
  return accessWriteHandler(context, name, async (request, check) => {
    const given = await request.body(MAX_JSON_BODY_BYTES)
    const bytes = isOptional && given.length === 0 ? EMPTY_OBJECT_JSON : given
    const { value, unknown } = decodeBody(bytes, kind, what)
    const fields = ignoredFields(unknown, kind.kindName === ACLToken.kindName)
    const rules = ignoredRules(rulesOf?.(value) ?? '')
    await check(bytes, kind, { ...rules, unknown: [...fields, ...rules.unknown] })
    return write(request, value)
  })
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
