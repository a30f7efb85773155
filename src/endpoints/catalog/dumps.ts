/**
 * Internal.ServiceDump, NodeDump and NodeInfo: complete dumps of instances and nodes, used by gateways, replication and
 * the web interface.
 */
import {
  CheckServiceNode,
  DCSpecificRequest,
  IndexedNodeDump,
  IndexedNodesWithGateways,
  type Node,
  NodeInfo,
  NodeSpecificRequest,
  ServiceDumpRequest,
} from '#codec'
import type { ReadTx, ServiceInstance } from '#state'
import { aclReadCoverageForNode, filterInstancesByAcl, filterNodeInfosByAcl } from '../acl-filters.ts'
import { endpointError } from '../errors.ts'
import { checkServiceNodeFilterFields, nodeInfoFilterFields } from '../filter-fields.ts'
import { type CatalogView, catalogOf, defineCatalogRead } from '../peering/imported-catalog.ts'
import { filterVisibleItems } from '../permissions.ts'
import { applyFilterExpression, matchesMetadataFilter, sortByNetworkDistance } from '../selection.ts'
import { canReadGatewayLink, listAllGatewayLinks } from './gateway-links.ts'

/**
 * Lists all instances, or the instances of one kind, with their checks. Other datacenters use this to discover mesh
 * gateways.
 */
export const serviceDump = defineCatalogRead({
  name: 'Internal.ServiceDump',
  args: ServiceDumpRequest,
  reply: IndexedNodesWithGateways,
  scope: 'datacenter',
  query(tx, args) {
    if (args.PeerName !== '') {
      const all = catalogOf(tx, args.PeerName).allInstances()
      const Nodes = all.filter(({ Service }) => !args.UseServiceKind || Service?.Kind === args.ServiceKind)
      return IndexedNodesWithGateways.of({ Nodes, Gateways: [] })
    }
    const Nodes = args.UseServiceKind ? instancesOfKind(tx, args.ServiceKind) : tx.allInstances()
    return IndexedNodesWithGateways.of({ Nodes, Gateways: args.UseServiceKind ? [] : listAllGatewayLinks(tx) })
  },
  filter(reply, permissions) {
    const instances = filterInstancesByAcl(reply, permissions)
    const links = filterVisibleItems(reply.Gateways, (link) => canReadGatewayLink(permissions, link))
    const filtered = instances.filtered || links.filtered
    return { reply: filtered ? { ...instances.reply, Gateways: links.items } : reply, filtered }
  },
  select(reply, args, context) {
    const kept = applyFilterExpression(reply.Nodes ?? [], args.Filter, checkServiceNodeFilterFields)
    return { ...reply, Nodes: sortByNetworkDistance(kept, args.Source, context, (each) => each.Node?.Node ?? '') }
  },
})

/**
 * Returns the instances of one service kind. The kind "" selects ordinary services, which make up most of the catalog.
 * For ordinary services, the query therefore uses a single watch on all instances, which is cheaper than one watch per
 * instance.
 */
function instancesOfKind(tx: ReadTx, kind: string): readonly CheckServiceNode[] {
  if (kind === '') return tx.allInstances().filter(({ Service }) => Service?.Kind === '')
  return tx.services.ofKind(kind).map((instance) => checkedInstance(tx, instance))
}

function checkedInstance(tx: ReadTx, { node, service }: ServiceInstance): CheckServiceNode {
  return CheckServiceNode.of({ Node: node, Service: service, Checks: tx.checks.forInstance(node.Node, service.ID) })
}

/** Lists every node with its services and checks. */
export const nodeDump = defineCatalogRead({
  name: 'Internal.NodeDump',
  args: DCSpecificRequest,
  reply: IndexedNodeDump,
  scope: 'datacenter',
  query(tx, { PeerName }) {
    const catalog = catalogOf(tx, PeerName)
    return IndexedNodeDump.of({ Dump: catalog.nodes.all().map((node) => infoOf(catalog, node)) })
  },
  filter: filterNodeInfosByAcl,
  select(reply, args) {
    const nodes = (reply.Dump ?? []).filter(({ Meta }) => matchesMetadataFilter(args.NodeMetaFilters, Meta))
    return { ...reply, Dump: applyFilterExpression(nodes, args.Filter, nodeInfoFilterFields) }
  },
})

/** Reads a node with its services and checks. The reply is empty for an unknown node. */
export const nodeInfo = defineCatalogRead({
  name: 'Internal.NodeInfo',
  args: NodeSpecificRequest,
  reply: IndexedNodeDump,
  scope: 'datacenter',
  check(args) {
    if (args.Node === '') throw endpointError('INVALID_REQUEST', { text: 'Must provide node' })
  },
  query(tx, args) {
    const catalog = catalogOf(tx, args.PeerName)
    const node = catalog.nodes.get(args.Node)
    return IndexedNodeDump.of({ Dump: node === undefined ? [] : [infoOf(catalog, node)] })
  },
  filter: filterNodeInfosByAcl,
  reach: aclReadCoverageForNode,
})

function infoOf({ services, checks }: CatalogView, node: Node): NodeInfo {
  return NodeInfo.of({
    ID: node.ID,
    Node: node.Node,
    Partition: node.Partition,
    PeerName: node.PeerName,
    Address: node.Address,
    TaggedAddresses: node.TaggedAddresses,
    Meta: node.Meta,
    Services: services.ofNode(node.Node),
    Checks: checks.ofNode(node.Node),
  })
}
