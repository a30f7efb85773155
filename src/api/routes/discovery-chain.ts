/**
 * /v1/discovery-chain: a service's compiled discovery chain. POST also applies the overrides in the request body.
 */
import { HanseError, parseDuration } from '#base'
import { CompiledDiscoveryChain, DiscoveryChainRequest, parseGoJson, pointer } from '#codec'
import { discoveryChain } from '#endpoints'
import { apiError } from '../errors.ts'
import { parseReadOptions } from '../http/read-options.ts'
import { lazyJsonContent, queryMetaAndConsistencyHeaders } from '../http/read-plan.ts'
import { MAX_JSON_BODY_BYTES } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'
import { createReadHandler, type RouteContext, requireNameInPath } from './read-route.ts'

const Chain = pointer(CompiledDiscoveryChain)
const NO_NAME = 'Missing chain name'
const GATEWAY_MODES: ReadonlySet<string> = new Set(['', 'none', 'local', 'remote'])

export function discoveryChainRoutes(context: RouteContext): Route[] {
  return [
    {
      pattern: '/v1/discovery-chain/',
      methods: { GET: getHandler(context), POST: postHandler(context) },
      rejectsParams: 'partition',
    },
  ]
}

function getHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    operation: discoveryChain.get,
    showsConsistency: true,
    metaOnError: true,
    format: 'discovery chain',
    args: (request, target) =>
      DiscoveryChainRequest.of({
        ...target,
        Name: requireNameInPath(request, NO_NAME),
        EvaluateInDatacenter: request.query.get('compile-dc') ?? '',
      }),
    present: (reply) => lazyJsonContent(() => ({ Chain: Chain.toJson(reply.Chain) })),
  })
}

/**
 * Compiles a discovery chain with the overrides in the request body. This request is rarely used, so the response is
 * not cached.
 */
function postHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const { query, pretty } = request
    const Name = requireNameInPath(request, NO_NAME)
    const args = DiscoveryChainRequest.of({
      ...parseReadOptions(query),
      Datacenter: request.datacenter,
      Name,
      EvaluateInDatacenter: query.get('compile-dc') ?? '',
      ...overridesIn((await request.body(MAX_JSON_BODY_BYTES)).toString()),
    })
    const reply = await context.endpoints.call(discoveryChain.get, args, request)
    return jsonResponse({ Chain: Chain.toJson(reply.Chain) }, pretty, queryMetaAndConsistencyHeaders(reply, args))
  })
}

type Overrides = Pick<DiscoveryChainRequest, 'OverrideConnectTimeout' | 'OverrideProtocol' | 'OverrideMeshGateway'>

/** Parses the overrides in a POST body. @throws HanseError BAD_OVERRIDES, OVERRIDE_GATEWAY_MODE */
function overridesIn(text: string): Overrides {
  const body = fieldsOf(text.trim() === '' ? {} : parsed(text))
  const Mode = String(fieldsOf(body.get('overridemeshgateway')).get('mode') ?? '')
  if (!GATEWAY_MODES.has(Mode)) throw apiError('OVERRIDE_GATEWAY_MODE', {})
  return {
    OverrideMeshGateway: { Mode },
    OverrideProtocol: String(body.get('overrideprotocol') ?? ''),
    OverrideConnectTimeout: timeoutOf(body.get('overrideconnecttimeout')),
  }
}

function parsed(text: string): unknown {
  try {
    return parseGoJson(text)
  } catch (thrown) {
    if (thrown instanceof HanseError) throw apiError('BAD_OVERRIDES', { problem: thrown.message }, thrown)
    throw thrown
  }
}

/**
 * Returns an object's fields keyed by lower-case name without underscores, so that both CamelCase and snake_case are
 * accepted.
 */
function fieldsOf(value: unknown): ReadonlyMap<string, unknown> {
  if (typeof value !== 'object' || value === null) return new Map()
  return new Map(Object.entries(value).map(([key, member]) => [key.replaceAll('_', '').toLowerCase(), member]))
}

/** Parses a timeout given as nanoseconds or as a duration such as "5s". */
function timeoutOf(value: unknown): number {
  if (value === undefined || value === null) return 0
  if (typeof value === 'number' && Number.isSafeInteger(value)) return value
  const ns = typeof value === 'string' ? parseDuration(value) : undefined
  if (ns !== undefined) return ns
  const shown = JSON.stringify(typeof value === 'string' ? value : String(value))
  const problem = `1 error(s) decoding:\n\n* error decoding 'OverrideConnectTimeout': time: invalid duration ${shown}`
  throw apiError('BAD_OVERRIDES', { problem })
}
