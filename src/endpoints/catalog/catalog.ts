/**
 * Catalog.*: read operations for nodes and services. The write operations are in catalog-write.ts.
 */
import {
  DatacentersRequest,
  DCSpecificRequest,
  IndexedNodeServiceList,
  IndexedNodeServices,
  IndexedNodes,
  IndexedServiceList,
  IndexedServiceNodes,
  IndexedServices,
  list,
  type Node,
  type NodeService,
  NodeServiceList,
  NodeServices,
  NodeSpecificRequest,
  ServiceNode,
  ServiceSpecificRequest,
  string,
  Weights,
} from '#codec'
import type { ReadTx, ServiceInstance } from '#state'
import {
  aclReadCoverageForCatalog,
  aclReadCoverageForNode,
  aclReadCoverageForService,
  authorizeCentralConfig,
  canReadInstance,
} from '../acl-filters.ts'
import { withCentralConfig } from '../config/central-config.ts'
import { endpointError } from '../errors.ts'
import { nodeFilterFields, nodeServiceFilterFields, serviceNodeFilterFields } from '../filter-fields.ts'
import { defineCallOperation, type FilterAndSortContext } from '../operation.ts'
import { catalogOf, defineCatalogRead } from '../peering/imported-catalog.ts'
import { type AclFilteredReply, filterVisibleItems, type TokenAgnosticPermissions } from '../permissions.ts'
import { applyFilterExpression, createTagMatcher, matchesMetadataFilter, sortByNetworkDistance } from '../selection.ts'
import { linkedGatewayNames } from './gateway-links.ts'

export { listExceptionBypasses } from '../config/exception-bypasses.ts'
export { readCatalogSync } from './catalog-sync.ts'
export { deregister, register } from './catalog-write.ts'
export { listControllers, renewControllerLease } from './controller-leases.ts'
export { applyGatewayApi, listGatewayApi } from './gateway-api.ts'
export { gatewayServices } from './gateway-services.ts'
export { attachKubernetesCluster, listKubernetesClusters, removeKubernetesCluster } from './kubernetes-clusters.ts'
export { applyKubernetesServices, listKubernetesServices } from './kubernetes-services.ts'
export { applyServiceExports, getServiceImport, listMultiClusterServices } from './multi-cluster-services.ts'
export { applyNamespacePolicy, listNamespacePolicies } from './namespace-policies.ts'
export { listPortProtocols } from './port-protocols.ts'
export { listRouteBackends } from './route-backends.ts'
export { listServiceLocations } from './service-locations.ts'
export { virtualIpForService } from './virtual-ips.ts'
export { listImplicitUpstreams } from './virtual-upstreams.ts'

/** Lists all known datacenters, nearest first, including unreachable ones. */
export const listDatacenters = defineCallOperation({
  name: 'Catalog.ListDatacenters',
  args: DatacentersRequest,
  reply: list(string),
  scope: 'here',
  publicReason: 'returns only the names of the datacenters, and none of their data',
  run: async ({ router }) => [...router.datacenters()],
})

export const listNodes = defineCatalogRead({
  name: 'Catalog.ListNodes',
  args: DCSpecificRequest,
  reply: IndexedNodes,
  scope: 'datacenter',
  query: (tx, args) => IndexedNodes.of({ Nodes: catalogOf(tx, args.PeerName).nodes.all() }),
  filter(reply, permissions) {
    const { items: Nodes, filtered } = filterVisibleItems(reply.Nodes, ({ Node }) => permissions.allows.nodeRead(Node))
    return { reply: { ...reply, Nodes }, filtered }
  },
  select(reply, args, context) {
    const nodes = (reply.Nodes ?? []).filter(({ Meta }) => matchesMetadataFilter(args.NodeMetaFilters, Meta))
    const wanted = applyFilterExpression(nodes, args.Filter, nodeFilterFields)
    return { ...reply, Nodes: sortByNetworkDistance(wanted, args.Source, context, ({ Node }) => Node) }
  },
})

/** Lists service names, each with the tags of its instances. */
export const listServices = defineCatalogRead({
  name: 'Catalog.ListServices',
  args: DCSpecificRequest,
  reply: IndexedServices,
  scope: 'datacenter',
  query: (tx, { PeerName }) =>
    IndexedServices.of({ Services: Object.fromEntries(catalogOf(tx, PeerName).services.names()) }),
  filter(reply, { allows }) {
    const entries = Object.entries(reply.Services ?? {})
    const seen = entries.filter(([name]) => allows.serviceRead(name))
    return { reply: { ...reply, Services: Object.fromEntries(seen) }, filtered: seen.length < entries.length }
  },
  select(reply, args, context) {
    const anyNode = args.NodeMetaFilters === null || Object.keys(args.NodeMetaFilters).length === 0
    if (anyNode && args.Filter === '') return reply
    return { ...reply, Services: Object.fromEntries(namesWithTags(args, context)) }
  },
})

/** Returns the names and tags of the instances that pass ACL filtering and the request's filters. */
function namesWithTags(
  args: Pick<DCSpecificRequest, 'NodeMetaFilters' | 'Filter' | 'PeerName'>,
  { tx, permissions }: FilterAndSortContext,
): ReadonlyMap<string, readonly string[]> {
  const instances = catalogOf(tx, args.PeerName)
    .services.all()
    .filter(({ node, service }) => canReadInstance(permissions, node.Node, service.Service))
    .filter(({ node }) => matchesMetadataFilter(args.NodeMetaFilters, node.Meta))
  const tags = new Map<string, Set<string>>()
  for (const { ServiceName, ServiceTags } of applyFilterExpression(
    instances.map(serviceNodeOf),
    args.Filter,
    serviceNodeFilterFields,
  )) {
    const known = tags.get(ServiceName) ?? new Set()
    tags.set(ServiceName, known)
    for (const tag of ServiceTags ?? []) known.add(tag)
  }
  return new Map([...tags].map(([name, all]) => [name, [...all]]))
}

export const serviceList = defineCatalogRead({
  name: 'Catalog.ServiceList',
  args: DCSpecificRequest,
  reply: IndexedServiceList,
  scope: 'datacenter',
  query: (tx, { PeerName }) =>
    IndexedServiceList.of({ Services: [...catalogOf(tx, PeerName).services.names().keys()].map((Name) => ({ Name })) }),
  filter(reply, { allows }) {
    const { items: Services, filtered } = filterVisibleItems(reply.Services, ({ Name }) => allows.serviceRead(Name))
    return { reply: { ...reply, Services }, filtered }
  },
})

/** Lists the instances of a service, or its mesh-capable instances. */
export const serviceNodes = defineCatalogRead({
  name: 'Catalog.ServiceNodes',
  args: ServiceSpecificRequest,
  reply: IndexedServiceNodes,
  scope: 'datacenter',
  check(args) {
    if (args.ServiceName === '' && args.ServiceAddress === '') {
      throw endpointError('INVALID_REQUEST', { text: 'Must provide service name' })
    }
  },
  authorize: (args, permissions) => authorizeCentralConfig(args, permissions),
  query(tx, args) {
    const instances = instancesFor(tx, args)
    const shown =
      args.MergeCentralConfig && args.PeerName === ''
        ? instances.map(({ node, service }) => ({ node, service: withCentralConfig(tx, service) }))
        : instances
    return IndexedServiceNodes.of({ ServiceNodes: shown.map(serviceNodeOf) })
  },
  filter(reply, permissions, args) {
    const { items: ServiceNodes, filtered } = filterVisibleItems(
      reply.ServiceNodes,
      (one) =>
        canReadInstance(permissions, one.Node, one.ServiceName) &&
        (!(args.Connect || args.Ingress) || permissions.allows.serviceRead(args.ServiceName)),
    )
    return { reply: { ...reply, ServiceNodes }, filtered }
  },
  reach: (args, permissions) =>
    args.ServiceName === '' ? aclReadCoverageForCatalog(permissions) : aclReadCoverageForService(args, permissions),
  select(reply, args, context) {
    const hasTags = createTagMatcher(args)
    const instances = (reply.ServiceNodes ?? [])
      .filter(({ NodeMeta }) => matchesMetadataFilter(args.NodeMetaFilters, NodeMeta))
      .filter(({ ServiceTags }) => hasTags(ServiceTags))
      .filter((one) => args.ServiceAddress === '' || (one.ServiceAddress || one.Address) === args.ServiceAddress)
    const wanted = applyFilterExpression(instances, args.Filter, serviceNodeFilterFields)
    return { ...reply, ServiceNodes: sortByNetworkDistance(wanted, args.Source, context, ({ Node }) => Node) }
  },
})

function instancesFor(
  tx: ReadTx,
  args: Pick<ServiceSpecificRequest, 'Ingress' | 'PeerName' | 'ServiceName' | 'Connect'>,
): readonly ServiceInstance[] {
  const { services } = catalogOf(tx, args.PeerName)
  const before = (kind: 'ingress-gateway' | 'terminating-gateway') => {
    if (args.PeerName !== '') return []
    const gateways = linkedGatewayNames(tx, kind, args.ServiceName)
    return gateways.size === 0 ? [] : tx.services.ofKind(kind).filter(({ service }) => gateways.has(service.Service))
  }
  if (args.Ingress) return before('ingress-gateway')
  if (args.ServiceName === '') return services.all()
  if (!args.Connect) return services.named(args.ServiceName)
  return [...services.connectFor(args.ServiceName), ...before('terminating-gateway')]
}

/** Flattens an instance and its node into a `ServiceNode`. */
function serviceNodeOf({ node, service }: ServiceInstance): ServiceNode {
  return ServiceNode.of({
    ID: node.ID,
    Node: node.Node,
    Address: node.Address,
    Datacenter: node.Datacenter,
    TaggedAddresses: node.TaggedAddresses,
    NodeMeta: node.Meta,
    ServiceKind: service.Kind,
    ServiceID: service.ID,
    ServiceName: service.Service,
    ServiceTags: service.Tags,
    ServiceAddress: service.Address,
    ServiceTaggedAddresses: service.TaggedAddresses,
    ServiceWeights: service.Weights ?? Weights.of(),
    ServiceMeta: service.Meta ?? {},
    ServicePort: service.Port,
    ServicePorts: service.Ports,
    ServiceSocketPath: service.SocketPath,
    ServiceEnableTagOverride: service.EnableTagOverride,
    ServiceProxy: service.Proxy,
    ServiceConnect: service.Connect,
    ServiceLocality: service.Locality,
    PeerName: service.PeerName,
    CreateIndex: service.CreateIndex,
    ModifyIndex: service.ModifyIndex,
  })
}

/** Returns a node's services keyed by service ID, or null for an unknown node. */
export const nodeServices = defineCatalogRead({
  name: 'Catalog.NodeServices',
  args: NodeSpecificRequest,
  reply: IndexedNodeServices,
  scope: 'datacenter',
  check: requireNode,
  query(tx, args) {
    const found = servicesOn(tx, args)
    if (found === undefined) return IndexedNodeServices.of()
    const Services = Object.fromEntries(found.services.map((service) => [service.ID, service]))
    return IndexedNodeServices.of({ NodeServices: NodeServices.of({ Node: found.node, Services }) })
  },
  filter(reply, permissions) {
    const found = reply.NodeServices
    if (found === null) return { reply, filtered: false }
    if (!permissions.allows.nodeRead(found.Node?.Node ?? ''))
      return { reply: { ...reply, NodeServices: null }, filtered: true }
    const entries = Object.entries(found.Services ?? {})
    const seen = entries.filter(([, { Service }]) => permissions.allows.serviceRead(Service))
    const NodeServices = { ...found, Services: Object.fromEntries(seen) }
    return { reply: { ...reply, NodeServices }, filtered: seen.length < entries.length }
  },
  reach: aclReadCoverageForNode,
  select(reply, { Filter }) {
    const found = reply.NodeServices
    if (found === null || Filter === '') return reply
    const wanted = applyFilterExpression(Object.values(found.Services ?? {}), Filter, nodeServiceFilterFields)
    const Services = Object.fromEntries(wanted.map((service) => [service.ID, service]))
    return { ...reply, NodeServices: { ...found, Services } }
  },
})

/** Returns a node's services as a list. */
export const nodeServiceList = defineCatalogRead({
  name: 'Catalog.NodeServiceList',
  args: NodeSpecificRequest,
  reply: IndexedNodeServiceList,
  scope: 'datacenter',
  check: requireNode,
  authorize: (args, permissions) => authorizeCentralConfig(args, permissions),
  query(tx, args, { bootstrapDefaults }) {
    const found = servicesOn(tx, args)
    if (found === undefined) return IndexedNodeServiceList.of()
    const Services =
      args.MergeCentralConfig && args.PeerName === ''
        ? found.services.map((service) => withCentralConfig(tx, service, bootstrapDefaults))
        : found.services
    return IndexedNodeServiceList.of({ NodeServices: NodeServiceList.of({ Node: found.node, Services }) })
  },
  filter: visibleServiceList,
  reach: aclReadCoverageForNode,
  select(reply, { Filter }) {
    const found = reply.NodeServices
    if (found.Services === null || Filter === '') return reply
    return {
      ...reply,
      NodeServices: { ...found, Services: applyFilterExpression(found.Services, Filter, nodeServiceFilterFields) },
    }
  },
})

function visibleServiceList(
  reply: IndexedNodeServiceList,
  permissions: TokenAgnosticPermissions,
): AclFilteredReply<IndexedNodeServiceList> {
  const found = reply.NodeServices
  if (found.Node === null) return { reply, filtered: false }
  if (!permissions.allows.nodeRead(found.Node.Node)) {
    return { reply: { ...reply, NodeServices: NodeServiceList.of() }, filtered: true }
  }
  const { items: Services, filtered } = filterVisibleItems(found.Services, ({ Service }) =>
    permissions.allows.serviceRead(Service),
  )
  return { reply: { ...reply, NodeServices: { ...found, Services } }, filtered }
}

function requireNode(args: NodeSpecificRequest): void {
  if (args.Node === '') throw endpointError('INVALID_REQUEST', { text: 'Must provide node' })
}

/** Looks up the node by name, then by ID. */
function servicesOn(
  tx: ReadTx,
  args: Pick<NodeSpecificRequest, 'Node' | 'PeerName'>,
): { node: Node; services: readonly NodeService[] } | undefined {
  const { nodes, services } = catalogOf(tx, args.PeerName)
  const node = nodes.get(args.Node) ?? nodes.byId(args.Node)
  return node && { node, services: services.ofNode(node.Node) }
}
