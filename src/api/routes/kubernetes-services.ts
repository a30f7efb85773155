/**
 * /v1/internal/kubernetes-services, port-protocols and service-locations: the Services that the controllers publish.
 */

import {
  DCSpecificRequest,
  KubernetesService,
  KubernetesServicesRequest,
  PortProtocol,
  ServiceLocation,
  ServiceSpecificRequest,
} from '#codec'
import { catalog } from '#endpoints'
import { lazyJsonListContent } from '../http/read-plan.ts'
import { decodeJsonBody, MAX_JSON_BODY_BYTES } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'
import { clusterParameter, ofRequestedCluster } from './cluster-parameter.ts'
import { createReadHandler, type RouteContext } from './read-route.ts'

const BODY = { type: 'structs.KubernetesServicesRequest', path: 'KubernetesServicesRequest' }

export function kubernetesServicesRoute(context: RouteContext): Route {
  const GET = createReadHandler(context, {
    operation: catalog.listKubernetesServices,
    format: (request) => `kubernetes services ${clusterParameter(request)}`,
    args: (_, target) => DCSpecificRequest.of(target),
    present: (reply, request) =>
      lazyJsonListContent(() => ofRequestedCluster(reply.Services, request), KubernetesService.toJson),
  })
  const PUT = uncachedHandler(async (request) => {
    const body = decodeJsonBody(KubernetesServicesRequest, await request.body(MAX_JSON_BODY_BYTES), BODY)
    const args = { ...body, Datacenter: body.Datacenter || request.datacenter, Cluster: clusterParameter(request) }
    await context.endpoints.call(catalog.applyKubernetesServices, args, request)
    return jsonResponse(true, request.pretty)
  })
  return { pattern: '/v1/internal/kubernetes-services', methods: { GET, PUT } }
}

/** Lists the protocols of the Services' ports. `?service=` limits them to one service. */
export function portProtocolsRoute(context: RouteContext): Route {
  const GET = createReadHandler(context, {
    operation: catalog.listPortProtocols,
    format: 'port protocols',
    args: ({ query }, target) => ServiceSpecificRequest.of({ ...target, ServiceName: query.get('service') ?? '' }),
    present: (reply) => lazyJsonListContent(() => reply.Ports, PortProtocol.toJson),
  })
  return { pattern: '/v1/internal/port-protocols', methods: { GET } }
}

/** Lists the datacenters of each service. `?service=` selects one service. */
export function serviceLocationsRoute(context: RouteContext): Route {
  const GET = createReadHandler(context, {
    operation: catalog.listServiceLocations,
    format: 'service locations',
    args: ({ query }, target) => ServiceSpecificRequest.of({ ...target, ServiceName: query.get('service') ?? '' }),
    present: (reply) => lazyJsonListContent(() => reply.Services, ServiceLocation.toJson),
  })
  return { pattern: '/v1/internal/service-locations', methods: { GET } }
}
