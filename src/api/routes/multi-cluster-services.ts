/**
 * /v1/internal/multi-cluster-services: the exports that the controller publishes, and the imports that it reads.
 */
import { DCSpecificRequest, MultiClusterServices, ServiceExportsRequest } from '#codec'
import { catalog } from '#endpoints'
import { asJson } from '../http/read-plan.ts'
import { decodeBody } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { call, type Route } from '../http/route.ts'
import { type RouteContext, readRoute } from './read-route.ts'

const BODY = { type: 'structs.ServiceExportsRequest', path: 'ServiceExportsRequest' }
/** JSON needs up to six bytes for a character of an annotation, so one valid export can exceed the usual limit. */
const MAX_BODY_BYTES = 2 * 1024 * 1024

export function multiClusterServicesRoute(context: RouteContext): Route {
  const GET = readRoute(context, {
    operation: catalog.listMultiClusterServices,
    format: 'multi-cluster services',
    args: (_, target) => DCSpecificRequest.of(target),
    present: (reply) => asJson(() => MultiClusterServices.toJson(reply)),
  })
  const PUT = call(async (request) => {
    const body = decodeBody(ServiceExportsRequest, await request.body(MAX_BODY_BYTES), BODY)
    const args = { ...body, Datacenter: body.Datacenter || request.datacenter }
    await context.endpoints.call(catalog.applyServiceExports, args, request)
    return jsonResponse(true, request.pretty)
  })
  return { pattern: '/v1/internal/multi-cluster-services', methods: { GET, PUT } }
}
