/**
 * Decodes the JSON request bodies of the ACL routes, with Consul's error texts.
 */
import { aclError } from '#acl'
import { clientNetworkKey, redactSecrets } from '#base'
import { ACLToken, goJsonError, type Kind, parseGoJson } from '#codec'
import { apiError } from '../errors.ts'
import { type ApiRequest, MAX_JSON_BODY_BYTES } from '../http/request.ts'
import type { ApiResponse } from '../http/response.ts'
import { type UncachedHandler, uncachedHandler } from '../http/route.ts'
import { ignoredFields, ignoredRules, type UnknownField } from './acl-unknown-fields.ts'
import type { RouteContext } from './read-route.ts'

/** The response header that lists the parts of a write that had no effect. */
const IGNORED_FIELDS_HEADER = 'X-Hanse-Ignored-Fields'
const MAX_REPORTED_FIELDS = 10
const MAX_REPORTED_CHARACTERS = 100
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
  { endpoints, failures }: RouteContext,
  { kind, name, isOptional = false, rulesOf }: AclBody<T>,
  write: (request: ApiRequest, body: T) => Promise<ApiResponse>,
): UncachedHandler {
  const what = `${name} decoding failed`
  return uncachedHandler(async (request) => {
    const bytes = await request.body(MAX_JSON_BODY_BYTES)
    const { value, unknown } = decodeBody(isOptional && bytes.length === 0 ? EMPTY_OBJECT_JSON : bytes, kind, what)
    const isToken = kind.kindName === ACLToken.kindName
    const ignored = [...ignoredFields(unknown, isToken), ...(rulesOf ? ignoredRules(rulesOf(value)) : [])]
    if (ignored.length === 0) return write(request, value)
    // A client agent that has just started learns its servers' settings when it first resolves a token.
    if (endpoints.isClientAgent) await endpoints.permissionsOf('', request.remoteAddress)
    const rejected = ignored.find((part) => part.looksLikeRestriction || endpoints.acl.rejectsUnknownFields)
    if (rejected) throw apiError('BAD_PARAMETER', { text: `${what}: ${rejected.problem}` })
    const { status, headers, body } = await write(request, value)
    const fields = ignored
      .slice(0, MAX_REPORTED_FIELDS)
      .map(({ path }) => redactSecrets(path.slice(0, MAX_REPORTED_CHARACTERS)).replace(/[^ -~]/g, '?'))
      .join(', ')
    const [from, accessor] = [request.remoteAddress, endpoints.accessorOf(request.token)]
    failures.write({
      source: clientNetworkKey(from),
      caller: accessor ?? '',
      subject: `${name} ${fields}`,
      level: 'warn',
      message: 'ignored unknown fields in an ACL write',
      fields: () => ({ object: name, fields, from, accessor }),
    })
    return { status, headers: [...headers, IGNORED_FIELDS_HEADER, fields], body }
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
