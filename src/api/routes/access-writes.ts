/**
 * Handles the writes that grant access, so that no part of a body is lost silently: the agent either rejects the write,
 * or names the part in its log and in a response header. This parses a body again, so frequent writes do without it.
 */
import { clientNetworkKey, redactSecrets } from '#base'
import { findRepeatedKeys, type Kind, parseJson } from '#codec'
import { apiError } from '../errors.ts'
import type { ApiRequest } from '../http/request.ts'
import type { ApiResponse } from '../http/response.ts'
import { type UncachedHandler, uncachedHandler } from '../http/route.ts'
import type { IgnoredPart } from './acl-unknown-fields.ts'
import type { RouteContext } from './read-route.ts'

const MAX_REPORTED_FIELDS = 10
const MAX_REPORTED_CHARACTERS = 100
/** Bounds the second parse, which is slow and precedes authorization. It leaves room for 10,000 intention sources. */
const MAX_CHECKED_VALUES = 65_536
const UNKNOWN = { header: 'X-Hanse-Ignored-Fields', message: 'ignored unknown fields in an ACL write' }
const DOUBTFUL = { header: 'X-Hanse-Warnings', message: 'a written config entry may not work as intended' }
const MAX_WARNING_CHARACTERS = 400

/** The parts of a body that have no effect. */
export interface LostParts {
  readonly unknown: readonly IgnoredPart[]
  readonly repeated: readonly string[]
}

/**
 * Checks a body that has been decoded, and is thus within the parser's limits.
 *
 * @param lost - what the decoder has found
 * @throws HanseError BAD_PARAMETER
 */
export type CheckBody = (body: Buffer, kind: Kind<unknown>, lost?: LostParts) => Promise<void>

const listed = (paths: readonly string[], maxCharacters = MAX_REPORTED_CHARACTERS, separator = ', '): string =>
  paths
    .slice(0, MAX_REPORTED_FIELDS)
    .map((path) => redactSecrets(path.slice(0, maxCharacters)).replace(/[^ -~]/g, '?'))
    .join(separator)

/** Counts the characters that precede a value. Those in strings count too, because escape hatches are parsed. */
function hasTooManyValues(json: string): boolean {
  const start = /[,[{]|\\u00(?:2c|5b|7b)/gi
  for (let count = 0; count <= MAX_CHECKED_VALUES; count++) if (!start.test(json)) return false
  return true
}

/** A body that is too large to check counts as a repetition. */
const repeatedKeysIn = (json: string, kind: Kind<unknown>): readonly string[] =>
  hasTooManyValues(json)
    ? [`(unknown: cannot check a body with more than ${MAX_CHECKED_VALUES} values)`]
    : findRepeatedKeys(parseJson(json, { file: 'request body' }), kind)

/**
 * Builds the handler of a write, which must call `check` before it changes anything. It may pass sentences to `warn`,
 * which are reported like lost parts.
 *
 * @param name - the object's name in errors, such as `Policy`
 */
export function accessWriteHandler(
  { endpoints, failures }: RouteContext,
  name: string,
  write: (request: ApiRequest, check: CheckBody, warn: (texts: readonly string[]) => void) => Promise<ApiResponse>,
): UncachedHandler {
  const rejection = (problem: string) => apiError('BAD_PARAMETER', { text: `${name} decoding failed: ${problem}` })
  return uncachedHandler(async (request) => {
    const warnings: (typeof UNKNOWN & { readonly fields: string })[] = []
    const warn = (texts: readonly string[]) => {
      if (texts.length > 0) warnings.push({ ...DOUBTFUL, fields: listed(texts, MAX_WARNING_CHARACTERS, ' | ') })
    }
    const check: CheckBody = async (body, kind, lost) => {
      const unknown = lost?.unknown ?? []
      const inBody = repeatedKeysIn(body.toString(), kind)
      // The CLI converts files to JSON, which loses their repetitions.
      const inFile = request.query.getAll('repeated-key')
      const repeated = [...(inFile.length > 0 ? inFile : inBody), ...(lost?.repeated ?? [])]
      // A client agent that has just started learns its servers' settings when it first resolves a token.
      if (unknown.length > 0 && endpoints.isClientAgent) await endpoints.permissionsOf('', request.remoteAddress)
      const rejected = unknown.find((part) => part.looksLikeRestriction || endpoints.acl.rejectsUnknownFields)
      if (rejected) throw rejection(rejected.problem)
      if (repeated.length > 0) throw rejection(`a repeated key would lose a value: ${listed(repeated)}`)
      if (unknown.length > 0) warnings.push({ ...UNKNOWN, fields: listed(unknown.map(({ path }) => path)) })
    }
    const response = await write(request, check, warn)
    if (warnings.length === 0) return response
    const [from, accessor] = [request.remoteAddress, endpoints.accessorOf(request.token)]
    for (const { message, fields } of warnings) {
      failures.write({
        source: clientNetworkKey(from),
        caller: accessor ?? '',
        subject: `${name} ${fields}`,
        level: 'warn',
        message,
        fields: () => ({ object: name, fields, from, accessor }),
      })
    }
    const { status, headers, body } = response
    return { status, headers: [...headers, ...warnings.flatMap(({ header, fields }) => [header, fields])], body }
  })
}
