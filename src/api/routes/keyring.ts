/**
 * /v1/operator/keyring: the gossip encryption keys of the WAN pool and of every datacenter's LAN pool.
 *
 * Listing the keys succeeds even if some pools are unreachable. An unreachable pool appears as an entry that has an
 * `Error` field and no keys or nodes, so clients that ignore `Error` can still read the other entries. Installing,
 * using or removing a key must succeed everywhere, so any failure fails the request. The error lists each failed pool
 * and node.
 */
import { KeyringRequest, KeyringResponse, string, struct } from '#codec'
import { internal } from '#endpoints'
import { formatErrorList } from '../error-list.ts'
import { apiError } from '../errors.ts'
import { type ApiRequest, decodeJsonBody, MAX_JSON_BODY_BYTES, parseBool } from '../http/request.ts'
import { EMPTY_RESPONSE, jsonResponse } from '../http/response.ts'
import { type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'
import type { RouteContext } from './read-route.ts'

const MAX_RELAY_FACTOR = 5
const KeyBody = struct('keyringArgs', { Key: string })
const names = { type: 'agent.keyringArgs', path: 'keyringArgs' }

export function keyringRoutes(context: RouteContext): Route[] {
  const methods = {
    GET: listHandler(context),
    POST: changeHandler(context, 'install'),
    PUT: changeHandler(context, 'use'),
    DELETE: changeHandler(context, 'remove'),
  }
  return [{ pattern: '/v1/operator/keyring', methods, rejectsParams: 'nothing' }]
}

function relayFactor(request: ApiRequest): number {
  const text = request.query.get('relay-factor')
  if (text === null || text === '') return 0
  const value = /^-?\d{1,9}$/.test(text) ? Number(text) : undefined
  if (value === undefined) {
    const problem = `strconv.Atoi: parsing ${JSON.stringify(text)}: invalid syntax`
    throw apiError('BAD_PARAMETER', { text: `Error parsing relay factor: ${problem}` })
  }
  if (value >= 0 && value <= MAX_RELAY_FACTOR) return value
  throw apiError('BAD_PARAMETER', { text: 'Invalid relay-factor: Relay factor must be in range: [0, 5]' })
}

function localOnly(request: ApiRequest): boolean {
  const text = request.query.get('local-only')
  if (text === null || text === '') return false
  const value = parseBool(text)
  if (value !== undefined) return value
  throw apiError('BAD_PARAMETER', { text: `Error parsing local-only: invalid value ${JSON.stringify(text)}` })
}

async function runOperation(context: RouteContext, request: ApiRequest, Operation: string, Key: string) {
  const args = KeyringRequest.of({
    Operation,
    Key,
    RelayFactor: relayFactor(request),
    LocalOnly: localOnly(request),
  })
  const reply = await context.endpoints.call(internal.keyringOperation, args, request)
  return reply.Responses ?? []
}

function listHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const responses = await runOperation(context, request, 'list', '')
    if (responses.length > 0 && responses.every((response) => response.Error !== '')) throw keyringError(responses)
    const shown = responses.map((response) =>
      KeyringResponse.toJson({ ...response, Keys: response.Keys ?? {}, PrimaryKeys: response.PrimaryKeys ?? {} }),
    )
    return jsonResponse(shown, request.pretty)
  })
}

function changeHandler(context: RouteContext, operation: string): RouteHandler {
  return uncachedHandler(async (request) => {
    const { Key } = decodeJsonBody(KeyBody, await request.body(MAX_JSON_BODY_BYTES), names)
    const responses = await runOperation(context, request, operation, Key)
    if (responses.some((response) => response.Error !== '')) throw keyringError(responses)
    return EMPTY_RESPONSE
  })
}

/** Returns an error that lists every failed pool and node, in Consul's multi-error format. */
function keyringError(responses: readonly KeyringResponse[]): Error {
  const lines: string[] = []
  for (const { WAN, Datacenter, Error: error, Messages } of responses) {
    if (error === '') continue
    lines.push(`${WAN ? 'WAN' : `${Datacenter} (LAN)`} error: ${error}`)
    for (const [node, message] of Object.entries(Messages ?? {})) lines.push(`${node}: ${message}`)
  }
  return apiError('KEYRING_REFUSED', { text: formatErrorList(lines) })
}
