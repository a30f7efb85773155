/**
 * /v1/connect/intentions: intentions by source and destination, or by ID for legacy clients.
 */

import {
  type IndexedIntentions,
  Intention,
  IntentionCheckResponse,
  IntentionListRequest,
  IntentionQueryRequest,
  IntentionRequest,
  list,
  pointer,
} from '#codec'
import { intention as intentions } from '#endpoints'
import { entryAfterIntention, matchBlocks, withBlockDenies } from '#mesh'
import { apiError } from '../errors.ts'
import { lazyJsonContent, lazyJsonListContent } from '../http/read-plan.ts'
import { type ApiRequest, decodeJsonBody, MAX_JSON_BODY_BYTES } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'
import { accessWriteHandler, type CheckBody } from './access-writes.ts'
import { withCasParameter } from './cas-parameter.ts'
import { findUndoWarnings } from './entry-ownership.ts'
import { intentionBlocksRoute } from './intention-blocks.ts'
import { createReadHandler, type RouteContext, requireNameInPath } from './read-route.ts'

const BODY = { type: 'structs.Intention', path: 'Intention' }
const Shown = list(pointer(Intention))

export function intentionRoutes(context: RouteContext): Route[] {
  const exact = { GET: getExact(context), PUT: putExact(context), DELETE: deleteExact(context) }
  const byId = { GET: getById(context), PUT: putById(context), DELETE: deleteById(context) }
  return [
    { pattern: '/v1/connect/intentions', methods: { GET: listHandler(context), POST: postHandler(context) } },
    { pattern: '/v1/connect/intentions/exact', methods: exact },
    { pattern: '/v1/connect/intentions/match', methods: { GET: matchHandler(context) } },
    { pattern: '/v1/connect/intentions/check', methods: { GET: checkHandler(context) } },
    intentionBlocksRoute(context),
    { pattern: '/v1/connect/intentions/', methods: byId },
  ]
}

/** Returns the value of a required query parameter. @throws HanseError PARAMETER_REQUIRED */
function required(query: URLSearchParams, name: string): string {
  const value = query.get(name) ?? ''
  if (value === '') throw apiError('PARAMETER_REQUIRED', { name })
  return value
}

/** Reads a service name parameter. Namespace-aware clients send `default/web` for `web`. */
function serviceIn(query: URLSearchParams, name: string): string {
  return required(query, name).replace(/^(?:default\/){1,2}(?=.)/, '')
}

/** Reads the source, which may be `peer:<peer>/<service>`, the destination and the optional `source-datacenter`. */
function pairOf({ query }: { readonly query: URLSearchParams }) {
  const source = serviceIn(query, 'source')
  const [, SourcePeer = '', SourceName = source] = /^peer:([^/]+)\/(?:default\/)?(.+)$/.exec(source) ?? []
  return {
    SourcePeer,
    SourceName,
    SourceDatacenter: (query.get('source-datacenter') ?? '').toLowerCase(),
    DestinationName: serviceIn(query, 'destination'),
  }
}

async function bodyOf(request: ApiRequest, check: CheckBody): Promise<Intention> {
  const body = await request.body(MAX_JSON_BODY_BYTES)
  const intention = decodeJsonBody(Intention, body, BODY)
  await check(body, Intention)
  return intention
}

function apply(context: RouteContext, request: ApiRequest, Op: string, given: Intention, CAS = false): Promise<string> {
  const args = IntentionRequest.of({ Datacenter: request.datacenter, Op, Intention: given, CAS })
  return context.endpoints.call(intentions.apply, args, request)
}

/**
 * Writes an intention. With `?cas=`, the write succeeds only if the intention's index in the primary equals that value.
 */
async function write(context: RouteContext, request: ApiRequest, Op: string, given: Intention): Promise<string> {
  const { ID: IntentionID, SourceName, SourcePeer, SourceDatacenter, DestinationName } = given
  const { CAS, object } = await withCasParameter(request, given, {
    what: `intention "${SourceName}" to "${DestinationName}"`,
    stored: async () => {
      const which =
        IntentionID === ''
          ? { Exact: exactOf({ SourceName, SourcePeer, SourceDatacenter, DestinationName }) }
          : { IntentionID }
      const where = { Datacenter: context.endpoints.primaryDatacenter, RequireConsistent: true }
      const args = IntentionQueryRequest.of({ ...where, ...which })
      return (await context.endpoints.call(intentions.get, args, request)).Intentions?.[0] ?? null
    },
  })
  return apply(context, request, Op, object, CAS)
}

function listHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    operation: intentions.list,
    format: 'intentions',
    args: (_, target) => IntentionListRequest.of(target),
    present: ({ Intentions }) =>
      lazyJsonListContent(
        () => Intentions,
        (each) => each && Intention.toJson(each),
      ),
  })
}

function postHandler(context: RouteContext): RouteHandler {
  return accessWriteHandler(context, 'Intention', async (request, check) => {
    const id = await apply(context, request, 'create', await bodyOf(request, check))
    return jsonResponse({ ID: id }, request.pretty)
  })
}

/** Route options for reading one intention. As in Consul, the response has no index and last-contact headers. */
const SINGLE_INTENTION_ROUTE = { showsMeta: false, format: 'intention', operation: intentions.get, present: presentOne }

function presentOne({ Intentions }: IndexedIntentions) {
  return lazyJsonContent(() => Intention.toJson(Intentions?.[0] ?? Intention.of()))
}

function getExact(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    ...SINGLE_INTENTION_ROUTE,
    args: ({ query }, target) => IntentionQueryRequest.of({ ...target, Exact: exactOf(pairOf({ query })) }),
  })
}

function exactOf(pair: ReturnType<typeof pairOf>) {
  const empty = { SourceNS: '', DestinationNS: '', SourcePartition: '', DestinationPartition: '' }
  return { ...empty, SourceSamenessGroup: '', ...pair }
}

/** An entry from a resource has no intention with an ID, so only the routes by name can change one. */
function undoWarningsOf(context: RouteContext, request: ApiRequest, intention: Intention, isDeletion: boolean) {
  const named = { Kind: 'service-intentions', Name: intention.DestinationName }
  return findUndoWarnings(context, request, named, (stored) => entryAfterIntention(stored, intention, isDeletion))
}

function putExact(context: RouteContext): RouteHandler {
  return accessWriteHandler(context, 'Intention', async (request, check, warn) => {
    const pair = pairOf(request)
    const given = await bodyOf(request, check)
    // Reject the request if the body and the query parameter specify different source datacenters. Using either value
    // could affect different source services than the client intended.
    if (given.SourceDatacenter !== '' && given.SourceDatacenter.toLowerCase() !== pair.SourceDatacenter) {
      throw apiError('BAD_PARAMETER', {
        text: 'SourceDatacenter in the body and the ?source-datacenter parameter must be the same',
      })
    }
    const SourcePeer = pair.SourcePeer || given.SourcePeer
    if (given.SourcePeer !== '' && given.SourcePeer !== SourcePeer) {
      throw apiError('BAD_PARAMETER', { text: 'SourcePeer in the body and the peer in ?source must be the same' })
    }
    const intention = { ...given, ...pair, SourcePeer }
    warn(await undoWarningsOf(context, request, intention, false))
    await write(context, request, 'upsert', intention)
    return jsonResponse(true, request.pretty)
  })
}

function deleteExact(context: RouteContext): RouteHandler {
  return accessWriteHandler(context, 'Intention', async (request, _, warn) => {
    const intention = Intention.of(pairOf(request))
    warn(await undoWarningsOf(context, request, intention, true))
    await apply(context, request, 'delete', intention)
    return jsonResponse(true, request.pretty)
  })
}

const idOf = (request: { readonly rest: string }): string => requireNameInPath(request, 'Missing intention ID')

function getById(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    ...SINGLE_INTENTION_ROUTE,
    args: (request, target) => IntentionQueryRequest.of({ ...target, IntentionID: idOf(request) }),
  })
}

function putById(context: RouteContext): RouteHandler {
  return accessWriteHandler(context, 'Intention', async (request, check) => {
    const id = await write(context, request, 'update', { ...(await bodyOf(request, check)), ID: idOf(request) })
    return jsonResponse({ ID: id }, request.pretty)
  })
}

function deleteById(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    await apply(context, request, 'delete', Intention.of({ ID: idOf(request) }))
    return jsonResponse(true, request.pretty)
  })
}

function matchHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    operation: intentions.match,
    showsConsistency: true,
    format: ({ query }) => `intentions matched ${JSON.stringify(query.getAll('name'))}`,
    args: ({ query }, target) => {
      const Type = required(query, 'by')
      if (Type !== 'source' && Type !== 'destination') throw apiError('INTENTION_MATCH_BY', {})
      required(query, 'name')
      const Entries = query.getAll('name').map((Name) => ({ Name, Namespace: 'default', Partition: 'default' }))
      return IntentionQueryRequest.of({ ...target, Match: { Type, Entries, WithSamenessGroups: false } })
    },
    present: ({ Matches, Blocks }, { query }) =>
      lazyJsonContent(() => {
        const by = query.get('by') === 'source' ? 'source' : 'destination'
        const matching = (name: string, at: number) =>
          withBlockDenies(matchBlocks(Blocks ?? [], { by, name }), Matches?.[at] ?? [])
        return Object.fromEntries(query.getAll('name').map((name, at) => [name, Shown.toJson(matching(name, at))]))
      }),
  })
}

function checkHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const { datacenter, query, pretty } = request
    const spaces = {
      AllowsRequests: false,
      SourceNS: '',
      DestinationNS: '',
      SourcePartition: '',
      DestinationPartition: '',
    }
    const Check = { ...spaces, ...pairOf(request), SourceType: query.get('source-type') || 'consul' }
    const args = IntentionQueryRequest.of({ Datacenter: datacenter, Check })
    const decision = await context.endpoints.call(intentions.check, args, request)
    return jsonResponse(IntentionCheckResponse.toJson(decision), pretty)
  })
}
