/**
 * /v1/internal/ui/services, nodes, node, catalog-overview and gateway-services-nodes: the catalog views for Consul's
 * web interface and similar tools.
 */
import {
  CatalogSummary,
  type CheckServiceNode,
  DCSpecificRequest,
  type GatewayService,
  HealthCheck,
  type IndexedNodesWithGateways,
  type IndexedServiceDump,
  NodeInfo,
  NodeSpecificRequest,
  ServiceDumpRequest,
  ServiceSpecificRequest,
} from '#codec'
import { internal, logicalServiceName } from '#endpoints'
import { lazyJsonContent, lazyJsonListContent } from '../http/read-plan.ts'
import { jsonResponse } from '../http/response.ts'
import { type ReadPlanRequest, type Route, type RouteHandler, uncachedHandler } from '../http/route.ts'
import { createReadHandler, type RouteContext, requireNameInPath } from './read-route.ts'
import { SIDECAR_SERVICE_KIND, summarizeService } from './ui-summary.ts'

const peerOf = ({ query }: ReadPlanRequest): string => query.get('peer') ?? ''

/**
 * Returns the catalog routes for Consul's web interface.
 * @param domain - the DNS domain, used to build names such as `web.ingress.dc1.consul`
 */
export function uiCatalogRoutes(context: RouteContext, domain: string): Route[] {
  const services = createReadHandler(context, {
    operation: internal.serviceDump,
    format: 'ui services',
    args: (request, target) => ServiceDumpRequest.of({ ...target, PeerName: peerOf(request) }),
    present: (reply) => lazyJsonListContent(() => servicesOf(reply), summaryOf),
  })
  const nodes = createReadHandler(context, {
    operation: internal.nodeDump,
    format: 'ui nodes',
    args: (request, target) => DCSpecificRequest.of({ ...target, PeerName: peerOf(request) }),
    present: ({ Dump }) => lazyJsonListContent(() => Dump, nodeJson),
  })
  const node = createReadHandler(context, {
    operation: internal.nodeInfo,
    format: 'ui node',
    args: (request, target) =>
      NodeSpecificRequest.of({
        ...target,
        Node: requireNameInPath(request, 'Missing node name'),
        PeerName: peerOf(request),
      }),
    present({ Dump }) {
      const [found] = Dump ?? []
      return found === undefined ? { kind: 'bare', status: 404, meta: false } : lazyJsonContent(() => nodeJson(found))
    },
  })
  const behindGateway = createReadHandler(context, {
    operation: internal.gatewayServiceDump,
    format: 'ui gateway-services-nodes',
    args: (request, target) =>
      ServiceSpecificRequest.of({ ...target, ServiceName: requireNameInPath(request, 'Missing gateway name') }),
    present: ({ Dump }) => lazyJsonContent(() => summarizeGatewayServices(Dump ?? [], domain)),
  })
  const exported = createReadHandler(context, {
    operation: internal.exportedServicesForPeer,
    format: 'ui exported-services',
    metaOnError: true,
    args: (request, target) => ServiceDumpRequest.of({ ...target, PeerName: peerOf(request) }),
    present: ({ Services }, { datacenter }) =>
      lazyJsonListContent(
        () => Services,
        ({ Name }) => ({
          ...summaryOf({ name: Name, instances: [], sidecars: undefined, isLinked: false }),
          Datacenter: datacenter || context.endpoints.datacenter,
        }),
      ),
  })
  return [
    { pattern: '/v1/internal/ui/exported-services', methods: { GET: exported } },
    { pattern: '/v1/internal/ui/services', methods: { GET: services } },
    { pattern: '/v1/internal/ui/nodes', methods: { GET: nodes } },
    { pattern: '/v1/internal/ui/node/', methods: { GET: node } },
    { pattern: '/v1/internal/ui/catalog-overview', methods: { GET: overviewHandler(context) } },
    { pattern: '/v1/internal/ui/gateway-services-nodes/', methods: { GET: behindGateway } },
  ]
}

/** Converts a node with its services and checks. Empty check tags are null here, whereas other responses use []. */
function nodeJson(info: NodeInfo): object {
  const checks = info.Checks?.map((check) => {
    const ServiceTags = check.ServiceTags?.length ? check.ServiceTags : null
    return Object.assign({}, HealthCheck.toJson(check), { ServiceTags })
  })
  return Object.assign({}, NodeInfo.toJson(info), { Checks: checks ?? null })
}

function overviewHandler({ endpoints }: RouteContext): RouteHandler {
  return uncachedHandler(async (request) => {
    const args = DCSpecificRequest.of({ Datacenter: request.datacenter })
    return jsonResponse(
      CatalogSummary.toJson(await endpoints.call(internal.catalogOverview, args, request)),
      request.pretty,
    )
  })
}

interface GatheredService {
  readonly name: string
  readonly instances: readonly CheckServiceNode[]
  readonly sidecars: readonly CheckServiceNode[] | undefined
  readonly isLinked: boolean
}

function servicesOf({ Nodes, Gateways }: IndexedNodesWithGateways): readonly GatheredService[] {
  const all = Nodes ?? []
  const sidecars = Map.groupBy(
    all.filter(({ Service }) => Service?.Kind === SIDECAR_SERVICE_KIND),
    ({ Service }) => logicalServiceName(Service),
  )
  const linked = new Set(Gateways?.map(({ Service }) => Service.Name))
  const byName = [...Map.groupBy(all, ({ Service }) => Service?.Service ?? '')].sort(([one], [other]) =>
    one < other ? -1 : 1,
  )
  return byName.map(([name, instances]) => ({
    name,
    instances,
    sidecars: sidecars.get(name),
    isLinked: linked.has(name),
  }))
}

function summaryOf({ name, instances, sidecars, isLinked }: GatheredService): object {
  return {
    ...summarizeService(name, { instances, sidecars }),
    ConnectedWithProxy: sidecars !== undefined,
    ConnectedWithGateway: isLinked,
  }
}

/** Summarizes the services behind a gateway. A service appears once, even if the gateway serves it on several ports. */
function summarizeGatewayServices(dump: NonNullable<IndexedServiceDump['Dump']>, domain: string): readonly object[] {
  const byName = Map.groupBy(dump, ({ Service }) => Service?.Service ?? '')
  return [...byName].map(([name, found]) => {
    const instances = new Map(
      found.map((one): [string, CheckServiceNode] => [`${one.Node?.Node} ${one.Service?.ID}`, one]),
    )
    const datacenter = found[0]?.Node?.Datacenter ?? ''
    const ingress = found.flatMap(({ GatewayService: link }) =>
      link?.GatewayKind === 'ingress-gateway' ? addressesOf(link, `${name}.ingress.${datacenter}.${domain}`) : [],
    )
    return summarizeService(name, { instances: [...instances.values()], ingress: [...new Set(ingress)] })
  })
}

/**
 * Returns the addresses at which an ingress listener serves a service: the configured hosts or, if there are none, the
 * service's ingress DNS name.
 */
function addressesOf({ Hosts, Port }: GatewayService, dnsName: string): readonly string[] {
  const hosts = Hosts === null || Hosts.length === 0 ? [dnsName] : Hosts
  return hosts.map((host) => `${host}:${Port}`)
}
