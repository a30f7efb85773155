/**
 * ACL checks for the /v1/agent routes. The agent's own data, pools, services and checks are not in the servers' state,
 * so they are authorized here instead of in an RPC operation.
 */
import { type AclPermissions, type CallOptions, recoveryTokenPermissions, requireServiceWrite } from '#endpoints'
import type { AgentBackend } from '../agent-backend.ts'
import { ACL_FILTERED_HEADER } from '../http/read-plan.ts'
import type { ApiRequest } from '../http/request.ts'
import type { HeaderList } from '../http/response.ts'
import {
  type RouteHandler,
  type StreamHandler,
  type StreamingResponse,
  type UncachedHandler,
  uncachedHandler,
} from '../http/route.ts'
import type { RouteContext } from './read-route.ts'

/** An ACL check for a request. @throws HanseError PERMISSION_DENIED */
export type AclCheck = (permissions: AclPermissions, request: ApiRequest) => void

/** Resolves a request's permissions, accepting this agent's recovery token. @throws HanseError ACL_NOT_FOUND */
export function resolveRequestPermissions(
  { endpoints }: RouteContext,
  request: Pick<ApiRequest, 'token' | 'remoteAddress'>,
): AclPermissions | Promise<AclPermissions> {
  return (
    recoveryTokenPermissions(endpoints.acl, request.token) ??
    endpoints.permissionsOf(request.token, request.remoteAddress)
  )
}

/**
 * Returns the call options for an operation that accepts the agent recovery token. If the request has the recovery
 * token and targets the local datacenter, the token is removed and the call runs as an internal call, which bypasses
 * ACLs. The recovery token is not valid in other datacenters, and a client agent's is not valid on servers.
 *
 * @param among - `ofFiles` accepts only recovery tokens from the configuration or the data directory, not a token set
 *   through the HTTP API
 */
export function recoveryTokenAwareCallOptions(
  { endpoints }: RouteContext,
  request: ApiRequest,
  among?: 'ofFiles',
): CallOptions {
  const { datacenter, token, signal, remoteAddress } = request
  const isHere = !endpoints.isClientAgent && (datacenter === '' || datacenter === endpoints.datacenter)
  if (!isHere || recoveryTokenPermissions(endpoints.acl, token, among) === undefined) return request
  return { signal, remoteAddress, internal: true }
}

/**
 * Wraps a handler in an ACL check, if ACLs are enabled.
 *
 * The handler runs immediately after the ACL check, so the agent's state cannot change in between. The check and the
 * handler therefore find the same service for the ID in the path. If there is no such service, the handler rejects the
 * request.
 */
export function withAclCheck(context: RouteContext, need: AclCheck, handler: RouteHandler): RouteHandler {
  const { acl, isClientAgent } = context.endpoints
  // A client agent may learn later that its servers enforce ACLs.
  if (!(acl.enabled || isClientAgent) || handler.kind === 'read') return handler
  if (handler.kind === 'stream') {
    const run: StreamHandler['run'] = async (request, response) => {
      need(await resolveRequestPermissions(context, request), request)
      // Do not start the stream if the client disconnected while the token was being resolved. The 'close' event has
      // already fired, so the stream would never be cleaned up.
      if (response.closed) return
      closeOnRevocation(context, need, request, response)
      await handler.run(request, response)
    }
    return { kind: 'stream', run }
  }
  const run: UncachedHandler['run'] = async (request) => {
    need(await resolveRequestPermissions(context, request), request)
    return handler.run(request)
  }
  return { kind: 'call', run }
}

/**
 * Like `withAclCheck()`, but first waits until this server has the store's latest ACL data. Use this function for
 * changes to the agent or its gossip pools, because such changes run no store transaction that would detect a recently
 * revoked token.
 */
export function withConsistentAclCheck(context: RouteContext, need: AclCheck, handler: UncachedHandler): RouteHandler {
  const done = uncachedHandler(async (request) => {
    const { acl } = context.endpoints
    const isRecovery = recoveryTokenPermissions(acl, request.token) !== undefined
    if (acl.enabled && !isRecovery) need(await context.endpoints.latestPermissionsOf(request.token), request)
    return handler.run(request)
  })
  return withAclCheck(context, need, done)
}

/** Closes a stream as soon as its token loses the permission. */
function closeOnRevocation(
  context: RouteContext,
  need: AclCheck,
  request: ApiRequest,
  response: StreamingResponse,
): void {
  let unwatch = () => {}
  const recheck = async () => {
    try {
      need(await resolveRequestPermissions(context, request), request)
      if (!response.closed) watch()
    } catch {
      response.destroy()
    }
  }
  const watch = () => {
    unwatch = context.endpoints.onPermissionsChange(request.token, () => void recheck())
  }
  watch()
  response.once('close', () => unwatch())
}

/** Like `withAclCheck()`, for blocking queries: the permission is checked again after the wait. */
export function withBlockingQueryAclCheck(
  context: RouteContext,
  need: AclCheck,
  handler: UncachedHandler,
): RouteHandler {
  const answered = uncachedHandler(async (request) => {
    const response = await handler.run(request)
    need(await resolveRequestPermissions(context, request), request)
    return response
  })
  return withAclCheck(context, need, answered)
}

export interface AgentAclChecks {
  readonly agentRead: AclCheck
  readonly agentWrite: AclCheck
  readonly nodeWrite: AclCheck
  readonly operatorRead: AclCheck
  readonly operatorWrite: AclCheck
  /**
   * Requires `service:write` on the service whose ID is in the path. If there is no such service, no permission is
   * required.
   */
  readonly serviceWrite: AclCheck
  readonly serviceRead: AclCheck
  /** Like `serviceRead`, for a response that merges config entries into a proxy's registration. */
  readonly serviceConfigRead: AclCheck
  readonly serviceReadByName: AclCheck
  /**
   * Requires write permission on the owner of the health check whose ID is in the path: the check's service, or the
   * node for a node check.
   */
  readonly checkWrite: AclCheck
}

export function agentAclChecks(agent: AgentBackend): AgentAclChecks {
  const node = agent.nodeName
  const nodeWrite: AclCheck = (permissions) => permissions.need(permissions.allows.nodeWrite(node), 'node:write', node)
  return {
    agentRead: (permissions) => permissions.need(permissions.allows.agentRead(node), 'agent:read', node),
    agentWrite: (permissions) => permissions.need(permissions.allows.agentWrite(node), 'agent:write', node),
    nodeWrite,
    operatorRead: (permissions) => permissions.need(permissions.allows.operatorRead(), 'operator:read'),
    operatorWrite: (permissions) => permissions.need(permissions.allows.operatorWrite(), 'operator:write'),
    serviceWrite: (permissions, { rest }) => {
      const service = agent.local.service(rest)
      if (service !== undefined) requireServiceWrite(permissions, service.Service)
    },
    serviceRead: (permissions, { rest }) => {
      const name = agent.local.service(rest)?.Service
      if (name !== undefined) permissions.need(permissions.allows.serviceRead(name), 'service:read', name)
    },
    serviceConfigRead: (permissions, { rest }) => {
      const service = agent.local.service(rest)
      if (service === undefined) return
      const { Kind, Service } = service
      if (Kind === '') permissions.need(permissions.allows.serviceRead(Service), 'service:read', Service)
      else permissions.needServiceConfig(Service)
    },
    serviceReadByName: (permissions, { rest }) =>
      permissions.need(permissions.allows.serviceRead(rest), 'service:read', rest),
    checkWrite: (permissions, request) => {
      const check = agent.local.check(request.rest)
      if (check === undefined) return
      if (check.ServiceName === '') nodeWrite(permissions, request)
      else requireServiceWrite(permissions, check.ServiceName)
    },
  }
}

/** Returns the header that marks results as filtered by ACLs. The header is omitted for anonymous requests. */
export function aclFilteredHeaders(permissions: AclPermissions, all: number, shown: number): HeaderList {
  return permissions.authenticated && shown < all ? ACL_FILTERED_HEADER : []
}
