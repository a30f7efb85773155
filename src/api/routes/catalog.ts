/**
 * /v1/catalog: registered nodes and services, regardless of their health.
 */
import {
  AssignServiceManualVIPsRequest,
  AssignServiceManualVIPsResponse,
  DatacentersRequest,
  DCSpecificRequest,
  DeregisterRequest,
  GatewayService,
  list,
  map,
  Node,
  type NodeService,
  NodeServiceList,
  NodeServices,
  NodeSpecificRequest,
  pointer,
  RegisterRequest,
  ServiceNode,
  ServiceSpecificRequest,
  string,
} from '#codec'
import { catalog, internal } from '#endpoints'
import { callWithCacheControl } from '../http/cache-control.ts'
import { parseNearParam, parseNodeMetaParams } from '../http/read-options.ts'
import { lazyJsonContent, lazyJsonListContent } from '../http/read-plan.ts'
import { decodeJsonBody, hasQueryFlag, MAX_JSON_BODY_BYTES } from '../http/request.ts'
import { jsonResponse } from '../http/response.ts'
import { type ReadPlanRequest, type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'
import {
  nodeWithWanAddress,
  serviceNodeWithWanAddress,
  serviceWithWanAddress,
  shouldTranslateWanAddresses,
} from '../wan-addresses.ts'
import { catalogSyncRoute } from './catalog-sync.ts'
import { gatewayApiRoute, routeBackendsRoute } from './gateway-api.ts'
import { kubernetesClustersRoute, kubernetesControllersRoute } from './kubernetes-clusters.ts'
import { kubernetesSecretsRoute } from './kubernetes-secrets.ts'
import { kubernetesServicesRoute, portProtocolsRoute, serviceLocationsRoute } from './kubernetes-services.ts'
import { multiClusterServicesRoute } from './multi-cluster-services.ts'
import { exceptionBypassesRoute, namespacePoliciesRoute } from './namespace-policies.ts'
import {
  type CommonReadArgs,
  createReadHandler,
  type RouteContext,
  requireNameInPath,
  requireServiceName,
} from './read-route.ts'

const CATALOG = { metaOnError: true, showsConsistency: true }
const tagLists = map(list(string))
const nodeServices = pointer(NodeServices)

export function catalogRoutes(context: RouteContext): Route[] {
  return [
    { pattern: '/v1/catalog/register', methods: { PUT: registerHandler(context) } },
    { pattern: '/v1/catalog/deregister', methods: { PUT: deregisterHandler(context) } },
    { pattern: '/v1/catalog/datacenters', methods: { GET: datacentersHandler(context) }, rejectsParams: 'nothing' },
    { pattern: '/v1/catalog/nodes', methods: { GET: nodesHandler(context) }, rejectsParams: 'partition' },
    { pattern: '/v1/catalog/services', methods: { GET: servicesHandler(context) } },
    { pattern: '/v1/catalog/service/', methods: { GET: serviceHandler(context, false) }, readsNamespace: true },
    { pattern: '/v1/catalog/connect/', methods: { GET: serviceHandler(context, true) }, readsNamespace: true },
    { pattern: '/v1/catalog/node/', methods: { GET: nodeHandler(context) } },
    { pattern: '/v1/catalog/node-services/', methods: { GET: nodeServicesHandler(context) } },
    { pattern: '/v1/catalog/gateway-services/', methods: { GET: gatewayServicesHandler(context) } },
    { pattern: '/v1/internal/service-virtual-ip', methods: { PUT: virtualIpHandler(context) } },
    kubernetesServicesRoute(context),
    portProtocolsRoute(context),
    serviceLocationsRoute(context),
    catalogSyncRoute(context),
    namespacePoliciesRoute(context),
    exceptionBypassesRoute(context),
    gatewayApiRoute(context),
    routeBackendsRoute(context),
    kubernetesClustersRoute(context),
    kubernetesControllersRoute(context),
    multiClusterServicesRoute(context),
    kubernetesSecretsRoute(context),
  ]
}

export function parseServiceQueryArgs(context: RouteContext, request: ReadPlanRequest, target: CommonReadArgs) {
  const { query } = request
  const tags = query.getAll('tag')
  return ServiceSpecificRequest.of({
    ...target,
    ServiceName: requireServiceName(request),
    ServiceTags: tags.length === 0 ? null : tags,
    TagFilter: tags.length > 0,
    NodeMetaFilters: parseNodeMetaParams(query),
    PeerName: query.get('peer') ?? '',
    Source: parseNearParam(query, target.Datacenter, context.agentNode),
    MergeCentralConfig: query.has('merge-central-config'),
  })
}

const BODY = { type: 'structs.RegisterRequest', path: 'RegisterRequest' }

function registerHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const body = decodeJsonBody(RegisterRequest, await request.body(MAX_JSON_BODY_BYTES), BODY)
    const args = { ...body, Datacenter: body.Datacenter || request.datacenter }
    await context.endpoints.call(catalog.register, args, request)
    return jsonResponse(true, request.pretty)
  })
}

function deregisterHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const names = { type: 'structs.DeregisterRequest', path: 'DeregisterRequest' }
    const body = decodeJsonBody(DeregisterRequest, await request.body(MAX_JSON_BODY_BYTES), names)
    const args = { ...body, Datacenter: body.Datacenter || request.datacenter }
    await context.endpoints.call(catalog.deregister, args, request)
    return jsonResponse(true, request.pretty)
  })
}

/** Assigns manual virtual IPs to a service. */
function virtualIpHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const names = { type: 'structs.AssignServiceManualVIPsRequest', path: 'AssignServiceManualVIPsRequest' }
    const body = decodeJsonBody(AssignServiceManualVIPsRequest, await request.body(MAX_JSON_BODY_BYTES), names)
    const args = { ...body, Datacenter: body.Datacenter || request.datacenter }
    const reply = await context.endpoints.call(internal.assignManualServiceVips, args, request)
    return jsonResponse(AssignServiceManualVIPsResponse.toJson(reply), request.pretty)
  })
}

function datacentersHandler(context: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const args = DatacentersRequest.of({
      UseCache: context.endpoints.isClientAgent && hasQueryFlag(request.query, 'cached'),
    })
    const { reply, headers } = await callWithCacheControl(request, args.UseCache, (options) =>
      context.endpoints.call(catalog.listDatacenters, args, options),
    )
    return jsonResponse(reply ?? [], request.pretty, headers)
  })
}

function nodesHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    ...CATALOG,
    operation: catalog.listNodes,
    format: 'catalog nodes',
    args: ({ query }, target) =>
      DCSpecificRequest.of({
        ...target,
        NodeMetaFilters: parseNodeMetaParams(query),
        PeerName: query.get('peer') ?? '',
        Source: parseNearParam(query, target.Datacenter, context.agentNode),
      }),
    present: ({ Nodes }, { datacenter }) =>
      lazyJsonListContent(
        () => Nodes,
        (node) => Node.toJson(shouldTranslateWanAddresses(context, datacenter) ? nodeWithWanAddress(node) : node),
      ),
  })
}

function servicesHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    ...CATALOG,
    operation: catalog.listServices,
    format: 'catalog services',
    args: ({ query }, target) =>
      DCSpecificRequest.of({
        ...target,
        NodeMetaFilters: parseNodeMetaParams(query),
        PeerName: query.get('peer') ?? '',
      }),
    present: (reply) =>
      lazyJsonContent(() =>
        tagLists.toJson(
          Object.fromEntries(Object.entries(reply.Services ?? {}).map(([name, tags]) => [name, tags ?? []])),
        ),
      ),
  })
}

function serviceHandler(context: RouteContext, connect: boolean): RouteHandler {
  return createReadHandler(context, {
    ...CATALOG,
    operation: catalog.serviceNodes,
    format: 'catalog service',
    args: (request, target) => ({ ...parseServiceQueryArgs(context, request, target), Connect: connect }),
    present: ({ ServiceNodes }, { datacenter }) =>
      lazyJsonListContent(
        () => ServiceNodes,
        (each) =>
          ServiceNode.toJson(shouldTranslateWanAddresses(context, datacenter) ? serviceNodeWithWanAddress(each) : each),
      ),
  })
}

function nodeArgs(request: ReadPlanRequest, target: CommonReadArgs) {
  return NodeSpecificRequest.of({
    ...target,
    Node: requireNameInPath(request, 'Missing node name'),
    PeerName: request.query.get('peer') ?? '',
    MergeCentralConfig: request.query.has('merge-central-config'),
  })
}

/** Returns the converters for a node and its services, which apply WAN address translation if enabled. */
function jsonConvertersFor(context: RouteContext, datacenter: string) {
  const translates = shouldTranslateWanAddresses(context, datacenter)
  return {
    node: (node: Node | null) => (translates ? node && nodeWithWanAddress(node) : node),
    service: (service: NodeService) => withNonNullTags(translates ? serviceWithWanAddress(service) : service),
  }
}

/** Replaces null tags with []. */
export function withNonNullTags(service: NodeService): NodeService {
  return service.Tags === null ? { ...service, Tags: [] } : service
}

function nodeHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    ...CATALOG,
    operation: catalog.nodeServices,
    format: 'catalog node',
    args: nodeArgs,
    present: ({ NodeServices: found }, { datacenter }) =>
      lazyJsonContent(() => {
        if (found === null) return null
        const shown = jsonConvertersFor(context, datacenter)
        const entries = Object.entries(found.Services ?? {}).map(([id, service]) => [id, shown.service(service)])
        return nodeServices.toJson({ Node: shown.node(found.Node), Services: Object.fromEntries(entries) })
      }),
  })
}

function nodeServicesHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    ...CATALOG,
    operation: catalog.nodeServiceList,
    format: 'catalog node-services',
    args: nodeArgs,
    present: ({ NodeServices: found }, { datacenter }) =>
      lazyJsonContent(() => {
        const shown = jsonConvertersFor(context, datacenter)
        const Services = found.Services?.map(shown.service) ?? null
        return NodeServiceList.toJson({ Node: shown.node(found.Node), Services })
      }),
  })
}

function gatewayServicesHandler(context: RouteContext): RouteHandler {
  return createReadHandler(context, {
    ...CATALOG,
    operation: catalog.gatewayServices,
    format: 'catalog gateway-services',
    args: (request, target) =>
      ServiceSpecificRequest.of({ ...target, ServiceName: requireNameInPath(request, 'Missing gateway name') }),
    present: (reply) => lazyJsonListContent(() => reply.Services, GatewayService.toJson),
  })
}
