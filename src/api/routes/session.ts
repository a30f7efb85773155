/**
 * /v1/session: creating, destroying, renewing and reading sessions.
 */
import { type IndexedSessions, NodeSpecificRequest, Session, SessionRequest, SessionSpecificRequest } from '#codec'
import { session } from '#endpoints'
import { DEFAULT_LOCK_DELAY_NS } from '#state'
import { lazyJsonListContent, type ReadResponseContent } from '../http/read-plan.ts'
import { type ApiRequest, decodeJsonBody, MAX_JSON_BODY_BYTES } from '../http/request.ts'
import { jsonResponse, textResponse } from '../http/response.ts'
import { type ReadPlanRequest, type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'
import { type CommonReadArgs, createReadHandler, type RouteContext, requireNameInPath } from './read-route.ts'

/** The check that a session depends on by default. */
const SERF_HEALTH = 'serfHealth'

export function sessionRoutes(context: RouteContext): Route[] {
  return [
    { pattern: '/v1/session/create', methods: { PUT: createHandler(context) } },
    { pattern: '/v1/session/destroy/', methods: { PUT: destroyHandler(context) } },
    { pattern: '/v1/session/renew/', methods: { PUT: renewHandler(context) } },
    { pattern: '/v1/session/info/', methods: { GET: infoHandler(context) } },
    { pattern: '/v1/session/node/', methods: { GET: nodeHandler(context) } },
    { pattern: '/v1/session/list', methods: { GET: listHandler(context) } },
  ]
}

const idOf = (request: { readonly rest: string }): string => requireNameInPath(request, 'Missing session')

function createHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const args = SessionRequest.of({
      Datacenter: request.datacenter,
      Op: 'create',
      Session: decodeSessionWithDefaults(context, await request.body(MAX_JSON_BODY_BYTES)),
    })
    return jsonResponse({ ID: await context.endpoints.call(session.apply, args, request) }, request.pretty)
  })
}

/** Decodes a session from the body and fills in the agent's defaults. */
function decodeSessionWithDefaults(context: RouteContext, body: Buffer): Session {
  const defaults = Session.of({
    Node: context.agentNode,
    LockDelay: DEFAULT_LOCK_DELAY_NS,
    Behavior: 'release',
    NodeChecks: [SERF_HEALTH],
  })
  if (body.length === 0) return defaults
  const provided = new Set<string>()
  const note = (json: unknown) => {
    for (const [name, value] of Object.entries(Object(json))) if (value !== null) provided.add(name.toLowerCase())
    return json
  }
  const given = decodeJsonBody(Session, body, { type: 'api.SessionEntry', path: 'SessionEntry' }, note)
  const named = provided.has('nodechecks')
    ? given.NodeChecks
    : provided.has('checks')
      ? given.Checks
      : defaults.NodeChecks
  return Session.of({
    Name: given.Name,
    Node: given.Node || defaults.Node,
    LockDelay: provided.has('lockdelay') ? given.LockDelay : defaults.LockDelay,
    Behavior: given.Behavior || defaults.Behavior,
    TTL: given.TTL,
    NodeChecks: named,
    ServiceChecks: given.ServiceChecks,
  })
}

const target = (request: ApiRequest) => ({ Datacenter: request.datacenter, ...both(idOf(request)) })
/** Sets the session ID in both `SessionID` and `Session`, because the receiving server may read either field. */
const both = (id: string) => ({ SessionID: id, Session: id })

function destroyHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const args = { Datacenter: request.datacenter, Op: 'destroy', Session: Session.of({ ID: idOf(request) }) }
    await context.endpoints.call(session.apply, SessionRequest.of(args), request)
    return jsonResponse(true, request.pretty)
  })
}

function renewHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const id = idOf(request)
    const args = SessionSpecificRequest.of(target(request))
    const { Sessions } = await context.endpoints.call(session.renew, args, request)
    if (Sessions === null || Sessions.length === 0) return textResponse(404, `Session id '${id}' not found`)
    return jsonResponse(Sessions.map(Session.toJson), request.pretty)
  })
}

const presented = ({ Sessions }: IndexedSessions): ReadResponseContent =>
  lazyJsonListContent(() => Sessions, Session.toJson)

function infoHandler(context: RouteContext): RouteHandler {
  const args = (request: ReadPlanRequest, how: CommonReadArgs) =>
    SessionSpecificRequest.of({ ...how, ...both(idOf(request)) })
  return createReadHandler(context, { operation: session.get, format: 'session info', args, present: presented })
}

function nodeHandler(context: RouteContext): RouteHandler {
  const args = (request: ReadPlanRequest, how: CommonReadArgs) =>
    NodeSpecificRequest.of({ ...how, Node: requireNameInPath(request, 'Missing node name') })
  return createReadHandler(context, {
    operation: session.nodeSessions,
    format: 'session node',
    args,
    present: presented,
  })
}

function listHandler(context: RouteContext): RouteHandler {
  const args = (_: ReadPlanRequest, how: CommonReadArgs) => SessionSpecificRequest.of(how)
  return createReadHandler(context, { operation: session.list, format: 'session list', args, present: presented })
}
