/**
 * Who may do what with this agent: its own facts, pools, services and checks are not in the tables of the servers, so
 * the rights are asked here.
 */
import type { ServerResponse } from 'node:http'
import { type CallOptions, type Rights, recoveryRights, requireServiceWrite } from '#endpoints'
import type { AgentPort } from '../agent-port.ts'
import type { HeaderList } from '../http/answer.ts'
import { FILTERED_HEADER } from '../http/read-plan.ts'
import type { ApiRequest } from '../http/request.ts'
import { type CallHandler, call, type Handler, type StreamHandler } from '../http/route.ts'
import type { RouteContext } from './read-route.ts'

/** Refuses a request whose token lacks a right. @throws HanseError PERMISSION_DENIED */
export type Need = (rights: Rights, request: ApiRequest) => void

/** The rights of who asks this agent, also by its recovery token. @throws HanseError ACL_NOT_FOUND */
export function rightsOf({ endpoints }: RouteContext, request: ApiRequest): Rights | Promise<Rights> {
  return recoveryRights(endpoints.acl, request.token) ?? endpoints.rightsOf(request.token, request.remoteAddress)
}

/**
 * As who a request asks the endpoints for what a recovery token of this agent opens there: as the server itself. The token is sent
 * nowhere, and is none for another datacenter.
 *
 * @param among - which recovery tokens count
 */
export function recovering({ endpoints }: RouteContext, request: ApiRequest, among?: 'ofFiles'): CallOptions {
  const { datacenter, token, signal, remoteAddress } = request
  const isHere = datacenter === '' || datacenter === endpoints.datacenter
  if (!isHere || recoveryRights(endpoints.acl, token, among) === undefined) return request
  return { signal, remoteAddress, internal: true }
}

/**
 * A handler that asks for rights first, where there is access control.
 *
 * Nothing can change between the check and the handler: both find the same service behind the path, or both find none, and then
 * the handler refuses it.
 */
export function guarded(context: RouteContext, need: Need, handler: Handler): Handler {
  if (!context.endpoints.acl.enabled || handler.kind === 'read') return handler
  if (handler.kind === 'stream') {
    const run: StreamHandler['run'] = async (request, response) => {
      need(await rightsOf(context, request), request)
      // Its reader may have left while the primary was asked, and then nothing would ever end it.
      if (response.closed) return
      endWithRights(context, need, request, response)
      await handler.run(request, response)
    }
    return { kind: 'stream', run }
  }
  const run: CallHandler['run'] = async (request) => {
    need(await rightsOf(context, request), request)
    return handler.run(request)
  }
  return { kind: 'call', run }
}

/** As `guarded()`, for what changes the agent or its pools, by the latest rights: no transaction checks the token there. */
export function guardedDeed(context: RouteContext, need: Need, handler: CallHandler): Handler {
  const done = call(async (request) => {
    const { acl } = context.endpoints
    const isRecovery = recoveryRights(acl, request.token) !== undefined
    if (acl.enabled && !isRecovery) need(await context.endpoints.latestRightsOf(request.token), request)
    return handler.run(request)
  })
  return guarded(context, need, done)
}

/** Ends a stream as soon as its reader has lost the right to it. */
function endWithRights(context: RouteContext, need: Need, request: ApiRequest, response: ServerResponse): void {
  let unwatch = () => {}
  const lookAgain = async () => {
    try {
      need(await rightsOf(context, request), request)
      if (!response.closed) watch()
    } catch {
      response.destroy()
    }
  }
  const watch = () => {
    unwatch = context.endpoints.onRightsChange(request.token, () => void lookAgain())
  }
  watch()
  response.once('close', () => unwatch())
}

/** As `guarded()`, for blocking reads: the right is checked again after the wait. */
export function guardedWait(context: RouteContext, need: Need, handler: CallHandler): Handler {
  const answered = call(async (request) => {
    const answer = await handler.run(request)
    need(await rightsOf(context, request), request)
    return answer
  })
  return guarded(context, need, answered)
}

export interface AgentNeeds {
  readonly agentRead: Need
  readonly agentWrite: Need
  readonly nodeWrite: Need
  readonly operatorRead: Need
  readonly operatorWrite: Need
  /** For the service that the path names by its ID; nothing is needed for one that does not exist. */
  readonly serviceWrite: Need
  readonly serviceRead: Need
  readonly serviceReadByName: Need
  /** For the check that the path names: to write its service, or the node. */
  readonly checkWrite: Need
}

export function agentNeeds(agent: AgentPort): AgentNeeds {
  const node = agent.nodeName
  const nodeWrite: Need = (rights) => rights.need(rights.allows.nodeWrite(node), 'node:write', node)
  return {
    agentRead: (rights) => rights.need(rights.allows.agentRead(node), 'agent:read', node),
    agentWrite: (rights) => rights.need(rights.allows.agentWrite(node), 'agent:write', node),
    nodeWrite,
    operatorRead: (rights) => rights.need(rights.allows.operatorRead(), 'operator:read'),
    operatorWrite: (rights) => rights.need(rights.allows.operatorWrite(), 'operator:write'),
    serviceWrite: (rights, { rest }) => {
      const service = agent.local.service(rest)
      if (service !== undefined) requireServiceWrite(rights, service.Service)
    },
    serviceRead: (rights, { rest }) => {
      const name = agent.local.service(rest)?.Service
      if (name !== undefined) rights.need(rights.allows.serviceRead(name), 'service:read', name)
    },
    serviceReadByName: (rights, { rest }) => rights.need(rights.allows.serviceRead(rest), 'service:read', rest),
    checkWrite: (rights, request) => {
      const check = agent.local.check(request.rest)
      if (check === undefined) return
      if (check.ServiceName === '') nodeWrite(rights, request)
      else requireServiceWrite(rights, check.ServiceName)
    },
  }
}

/** The header that says that something was left out; the anonymous are not told. */
export function leftOut(rights: Rights, all: number, shown: number): HeaderList {
  return rights.authenticated && shown < all ? FILTERED_HEADER : []
}
