/**
 * Records /v1/agent requests in the audit log. The agent authorizes them itself (agent-acl.ts), so the RPC dispatcher
 * never sees their tokens. Every write is recorded unless this file exempts it.
 */
import { type AuditLog, type AuditTarget, recoveryTokenPermissions, resolveAuditActor } from '#endpoints'
import type { ApiRequest } from '../http/request.ts'
import { type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'
import type { RouteContext } from './read-route.ts'

const PREFIX = '/v1/agent/'
const PRIVATE_KEY_ROUTE = '/v1/agent/connect/ca/leaf/'
/** A client may mistakenly put the token into this route's path, so the path is not logged. */
const TOKEN_ROUTE = '/v1/agent/token/'
/** Routes that applications call for every heartbeat or connection. Only their failures are recorded. */
const ROUTINE = /^\/v1\/agent\/(?:check\/(?:pass|warn|fail|update)\/|connect\/authorize)$/

const targets = new WeakMap<ApiRequest, AuditTarget>()

/** Adds identifiers that only the handler knows, such as a name in the body, to a request's audit line. */
export function setAuditTarget(request: ApiRequest, target: AuditTarget): void {
  targets.set(request, target)
}

/** Wraps the handlers of the audited /v1/agent routes, outside their ACL checks, so that denials are recorded too. */
export function withAgentAuditing(context: RouteContext, routes: readonly Route[]): readonly Route[] {
  const { audit } = context.endpoints
  if (audit === undefined) return routes
  return routes.map((route) => {
    const { pattern } = route
    if (!pattern.startsWith(PREFIX)) return route
    const methods = Object.entries(route.methods).map(([method, handler]) => {
      const isAudited = method !== 'GET' || pattern === PRIVATE_KEY_ROUTE
      return [method, isAudited ? audited(context, audit, pattern, handler) : handler] as const
    })
    return { ...route, methods: Object.fromEntries(methods) }
  })
}

function audited({ endpoints }: RouteContext, audit: AuditLog, pattern: string, handler: RouteHandler): RouteHandler {
  if (handler.kind !== 'call') throw new TypeError(`${pattern} is audited, so it cannot be cached or streamed`)
  const words = pattern.slice(PREFIX.length).split(/[/-]/)
  const operation = `Agent.${words.map((word) => word.charAt(0).toUpperCase() + word.slice(1)).join('')}`
  const isRoutine = ROUTINE.test(pattern)
  return uncachedHandler(async (request) => {
    const { token, remoteAddress: client, method, rest } = request
    const actor = () =>
      recoveryTokenPermissions(endpoints.acl, token)
        ? { internal: true as const }
        : resolveAuditActor(endpoints.permissionsOf(token, client))
    const entry = { operation, isWrite: method !== 'GET', client, actor }
    const target = () => ({ name: pattern === TOKEN_ROUTE ? '' : rest, ...targets.get(request) })
    const run = async () => handler.run(request)
    if (!isRoutine) return audit.record(entry, run, target)
    return run().catch((error: unknown) => {
      audit.note(entry, target(), error)
      throw error
    })
  })
}
