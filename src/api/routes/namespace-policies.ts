/**
 * /v1/internal/namespace-policies: audit mode and port exceptions, as the Kubernetes controller publishes them.
 * /v1/internal/exception-bypasses: what those exceptions get around.
 */
import { DCSpecificRequest, ExceptionBypass, NamespacePolicy, NamespacePolicyRequest } from '#codec'
import { catalog } from '#endpoints'
import { lazyJsonListContent } from '../http/read-plan.ts'
import { decodeJsonBody, MAX_JSON_BODY_BYTES } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type Route, uncachedHandler } from '../http/route.ts'
import { clusterParameter, ofRequestedCluster } from './cluster-parameter.ts'
import { createReadHandler, type RouteContext } from './read-route.ts'

const BODY = { type: 'structs.NamespacePolicy', path: 'NamespacePolicy' }

export function namespacePoliciesRoute(context: RouteContext): Route {
  const GET = createReadHandler(context, {
    operation: catalog.listNamespacePolicies,
    format: (request) => `namespace policies ${clusterParameter(request)}`,
    args: (_, target) => DCSpecificRequest.of(target),
    present: (reply, request) =>
      lazyJsonListContent(() => ofRequestedCluster(reply.Policies, request), NamespacePolicy.toJson),
  })
  const PUT = uncachedHandler(async (request) => {
    const body = decodeJsonBody(NamespacePolicy, await request.body(MAX_JSON_BODY_BYTES), BODY)
    const Policy = { ...body, Cluster: clusterParameter(request) }
    const args = NamespacePolicyRequest.of({ Datacenter: request.datacenter, Policy })
    await context.endpoints.call(catalog.applyNamespacePolicy, args, request)
    return jsonResponse(true, request.pretty)
  })
  return { pattern: '/v1/internal/namespace-policies', methods: { GET, PUT } }
}

export function exceptionBypassesRoute(context: RouteContext): Route {
  const GET = createReadHandler(context, {
    operation: catalog.listExceptionBypasses,
    format: (request) => `exception bypasses ${clusterParameter(request)}`,
    args: (_, target) => DCSpecificRequest.of(target),
    present: (reply, request) =>
      lazyJsonListContent(() => ofRequestedCluster(reply.Bypasses, request), ExceptionBypass.toJson),
  })
  return { pattern: '/v1/internal/exception-bypasses', methods: { GET } }
}
