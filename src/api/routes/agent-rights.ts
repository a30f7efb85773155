/**
 * ACL checks for the /v1/agent routes. The agent's own data, pools, services and checks are not in the servers' state,
 * so they are authorized here instead of in an RPC operation.
 */
import type { ServerResponse } from 'node:http'
import { type CallOptions, type Rights, recoveryRights, requireServiceWrite } from '#endpoints'
import type { AgentPort } from '../agent-port.ts'
import type { HeaderList } from '../http/answer.ts'
import { FILTERED_HEADER } from '../http/read-plan.ts'
import type { ApiRequest } from '../http/request.ts'
import { type CallHandler, call, type Handler, type StreamHandler } from '../http/route.ts'
import type { RouteContext } from './read-route.ts'

/** An ACL check for a request. @throws HanseError PERMISSION_DENIED */
export type Need = (rights: Rights, request: ApiRequest) => void

/** Resolves a request's permissions, accepting this agent's recovery token. @throws HanseError ACL_NOT_FOUND */
export function rightsOf({ endpoints }: RouteContext, request: ApiRequest): Rights | Promise<Rights> {
  return recoveryRights(endpoints.acl, request.token) ?? endpoints.rightsOf(request.token, request.remoteAddress)
}

/**
 * Returns the call options for an operation that the recovery token may use. With that token the call runs as the
 * server's own. The token is never forwarded, and is invalid for other datacenters.
 *
 * @param among - the set of recovery tokens to accept
 */
export function recovering({ endpoints }: RouteContext, request: ApiRequest, among?: 'ofFiles'): CallOptions {
  const { datacenter, token, signal, remoteAddress } = request
  const isHere = datacenter === '' || datacenter === endpoints.datacenter
  if (!isHere || recoveryRights(endpoints.acl, token, among) === undefined) return request
  return { signal, remoteAddress, internal: true }
}

/**
 * Wraps a handler in an ACL check, if ACLs are enabled.
 *
 * Nothing can change between the check and the handler: both find the same service for the path, or both find none, in
 * which case the handler rejects the request.
 */
export function guarded(context: RouteContext, need: Need, handler: Handler): Handler {
  if (!context.endpoints.acl.enabled || handler.kind === 'read') return handler
  if (handler.kind === 'stream') {
    const run: StreamHandler['run'] = async (request, response) => {
      need(await rightsOf(context, request), request)
      // The client may have disconnected while the primary resolved the token, and then nothing would ever close the
      // stream.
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

/**
 * Like `guarded()`, but with the latest permissions, for changes to the agent or its pools, where no transaction checks
 * the token.
 */
export function guardedDeed(context: RouteContext, need: Need, handler: CallHandler): Handler {
  const done = call(async (request) => {
    const { acl } = context.endpoints
    const isRecovery = recoveryRights(acl, request.token) !== undefined
    if (acl.enabled && !isRecovery) need(await context.endpoints.latestRightsOf(request.token), request)
    return handler.run(request)
  })
  return guarded(context, need, done)
}

/** Closes a stream as soon as its token loses the permission. */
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

/** Like `guarded()`, for blocking queries: the permission is checked again after the wait. */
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
  /** Checks the service whose ID is in the path. A missing service requires no permission. */
  readonly serviceWrite: Need
  readonly serviceRead: Need
  readonly serviceReadByName: Need
  /** Requires write permission on the service of the check in the path, or on the node for a node check. */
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

/** Returns the header that marks results as filtered by ACLs. Anonymous requests do not get it. */
export function leftOut(rights: Rights, all: number, shown: number): HeaderList {
  return rights.authenticated && shown < all ? FILTERED_HEADER : []
}
