/**
 * /v1/health: instances with their checks, and checks by node, service and state.
 */
import {
  CheckServiceNode,
  ChecksInStateRequest,
  HealthCheck,
  NodeSpecificRequest,
  ServiceSpecificRequest,
} from '#codec'
import { health } from '#endpoints'
import { apiError } from '../errors.ts'
import { parseNearParam, parseNodeMetaParams } from '../http/read-options.ts'
import { lazyJsonListContent } from '../http/read-plan.ts'
import { parseBool } from '../http/request.ts'
import type { ReadPlanRequest, Route, RouteHandler } from '../http/route.ts'
import { instanceWithWanAddress, shouldTranslateWanAddresses } from '../wan-addresses.ts'
import { parseServiceQueryArgs, withNonNullTags } from './catalog.ts'
import { createReadHandler, type RouteContext, requireNameInPath, requireServiceName } from './read-route.ts'

const HEALTH = { showsConsistency: true }

export function healthRoutes(context: RouteContext): Route[] {
  return [
    { pattern: '/v1/health/node/', methods: { GET: nodeHandler(context) } },
    { pattern: '/v1/health/checks/', methods: { GET: checksHandler(context) }, readsNamespace: true },
    { pattern: '/v1/health/state/', methods: { GET: stateHandler(context) } },
    { pattern: '/v1/health/service/', methods: { GET: instancesHandler(context, {}) }, readsNamespace: true },
    {
      pattern: '/v1/health/connect/',
      methods: { GET: instancesHandler(context, { Connect: true }) },
      readsNamespace: true,
    },
    {
      pattern: '/v1/health/ingress/',
      methods: { GET: instancesHandler(context, { Ingress: true }) },
      readsNamespace: true,
    },
  ]
}

function checkList(checks: readonly ReturnType<typeof HealthCheck.of>[] | null) {
  return lazyJsonListContent(() => checks, HealthCheck.toJson)
}

function nodeHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    ...HEALTH,
    operation: health.nodeChecks,
    format: 'health node',
    args: (request, target) =>
      NodeSpecificRequest.of({
        ...target,
        Node: requireNameInPath(request, 'Missing node name'),
        PeerName: request.query.get('peer') ?? '',
      }),
    present: (reply) => checkList(reply.HealthChecks),
  })
}

function checksHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    ...HEALTH,
    operation: health.serviceChecks,
    format: 'health checks',
    args: (request, target) =>
      ServiceSpecificRequest.of({
        ...target,
        ServiceName: requireServiceName(request),
        NodeMetaFilters: parseNodeMetaParams(request.query),
        PeerName: request.query.get('peer') ?? '',
        Source: parseNearParam(request.query, target.Datacenter, context.agentNode),
      }),
    present: (reply) => checkList(reply.HealthChecks),
  })
}

function stateHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    ...HEALTH,
    operation: health.checksInState,
    format: 'health state',
    args: (request, target) =>
      ChecksInStateRequest.of({
        ...target,
        State: requireNameInPath(request, 'Missing check state'),
        NodeMetaFilters: parseNodeMetaParams(request.query),
        PeerName: request.query.get('peer') ?? '',
        Source: parseNearParam(request.query, target.Datacenter, context.agentNode),
      }),
    present: (reply) => checkList(reply.HealthChecks),
  })
}

/** Parses `?passing`, which is true if it has no value. @throws HanseError BAD_PARAMETER */
function onlyPassing(request: ReadPlanRequest): boolean {
  const text = request.query.get('passing')
  if (text === null) return false
  const value = text === '' ? true : parseBool(text)
  if (value === undefined) throw apiError('BAD_PARAMETER', { text: 'Invalid value for ?passing' })
  return value
}

/**
 * Replaces an instance's null tag and check lists with []. The federation state routes return the same records with
 * those lists still null.
 */
export function withEmptyListsForNull(instance: CheckServiceNode): CheckServiceNode {
  return { ...instance, Service: instance.Service && withNonNullTags(instance.Service), Checks: instance.Checks ?? [] }
}

/**
 * Lists a service's instances with their checks. The `?passing` filter is applied here instead of in the RPC operation,
 * because the servers of other datacenters may not support the filter.
 */
function instancesHandler(context: RouteContext, kind: { Connect?: boolean; Ingress?: boolean }): RouteHandler {
  return createReadHandler(context, {
    ...HEALTH,
    operation: health.serviceNodes,
    format: (request) => (onlyPassing(request) ? 'health passing' : 'health service'),
    args: (request, target) => {
      if (request.query.get('sg')) throw apiError('SAMENESS_UNSUPPORTED', {})
      return { ...parseServiceQueryArgs(context, request, target), ...kind }
    },
    present: (reply, request) => {
      const passing = onlyPassing(request)
      const translates = shouldTranslateWanAddresses(context, request.datacenter)
      const wanted = (nodes: readonly CheckServiceNode[]) =>
        passing ? nodes.filter((node) => node.Checks?.every((check) => check.Status === 'passing') ?? true) : nodes
      return lazyJsonListContent(
        () => wanted(reply.Nodes ?? []),
        (instance) =>
          CheckServiceNode.toJson(withEmptyListsForNull(translates ? instanceWithWanAddress(instance) : instance)),
      )
    },
  })
}
