/**
 * /v1/coordinate: the network coordinates of nodes and datacenters.
 */
import {
  CoordinateUpdateRequest,
  DatacenterMap,
  DCSpecificRequest,
  NodeCoordinate,
  NodeSpecificRequest,
  QuerySource,
} from '#codec'
import { coordinate } from '#endpoints'
import { lazyJsonContent, lazyJsonListContent, type ReadResponseContent } from '../http/read-plan.ts'
import { decodeJsonBody, MAX_JSON_BODY_BYTES } from '../http/request.ts'
import { EMPTY_RESPONSE, jsonResponse } from '../http/response.ts'
import { type ReadPlanRequest, type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'
import { createReadHandler, type RouteContext, requireNameInPath } from './read-route.ts'

const UNKNOWN_NODE: ReadResponseContent = { kind: 'bare', status: 404, meta: false }

export function coordinateRoutes(context: RouteContext): Route[] {
  return [
    { pattern: '/v1/coordinate/datacenters', methods: { GET: datacentersHandler(context) }, rejectsParams: 'nothing' },
    { pattern: '/v1/coordinate/nodes', methods: { GET: nodesHandler(context) }, rejectsParams: 'partition' },
    { pattern: '/v1/coordinate/node/', methods: { GET: nodeHandler(context) }, rejectsParams: 'partition' },
    { pattern: '/v1/coordinate/update', methods: { PUT: updateHandler(context) }, rejectsParams: 'partition' },
  ]
}

function datacentersHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const maps = await context.endpoints.call(coordinate.listDatacenters, {}, request)
    return jsonResponse((maps ?? []).map(DatacenterMap.toJson), request.pretty)
  })
}

function inSegment(request: ReadPlanRequest) {
  const segment = request.query.get('segment')
  return (entry: { readonly Segment: string }) => segment === null || entry.Segment === segment
}

function nodesHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    operation: coordinate.listNodes,
    format: (request) => `coordinate nodes ${JSON.stringify(request.query.get('segment'))}`,
    args: ({ query }, target) =>
      DCSpecificRequest.of({ ...target, Source: QuerySource.of({ Segment: query.get('segment') ?? '' }) }),
    present: (reply, request) =>
      lazyJsonListContent(() => (reply.Coordinates ?? []).filter(inSegment(request)), NodeCoordinate.toJson),
  })
}

function nodeHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    operation: coordinate.node,
    format: (request) => `coordinate node ${JSON.stringify(request.query.get('segment'))}`,
    args: (request, target) =>
      NodeSpecificRequest.of({ ...target, Node: requireNameInPath(request, 'Missing node name') }),
    present: (reply, request) => {
      const found = (reply.Coordinates ?? []).filter(inSegment(request))
      return found.length === 0 ? UNKNOWN_NODE : lazyJsonContent(() => found.map(NodeCoordinate.toJson))
    },
  })
}

function updateHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const names = { type: 'structs.CoordinateUpdateRequest', path: 'CoordinateUpdateRequest' }
    const body = decodeJsonBody(CoordinateUpdateRequest, await request.body(MAX_JSON_BODY_BYTES), names)
    const args = { ...body, Datacenter: body.Datacenter || request.datacenter }
    await context.endpoints.call(coordinate.update, args, request)
    return EMPTY_RESPONSE
  })
}
