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
import { defineReadOperation } from '../operation.ts'
import { filterVisibleItems } from '../permissions.ts'
import { applyFilterExpression, matchesMetadataFilter, sortByNetworkDistance } from '../selection.ts'
import { canReadGatewayLink, listAllGatewayLinks } from './gateway-links.ts'

/**
 * Lists all instances, or the instances of one kind, with their checks. Other datacenters use this to discover mesh
 * gateways.
 */
export const serviceDump = defineReadOperation({
  name: 'Internal.ServiceDump',
  args: ServiceDumpRequest,
  reply: IndexedNodesWithGateways,
  scope: 'datacenter',
  query(tx, args) {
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
export const nodeDump = defineReadOperation({
  name: 'Internal.NodeDump',
  args: DCSpecificRequest,
  reply: IndexedNodeDump,
  scope: 'datacenter',
  query: (tx) => IndexedNodeDump.of({ Dump: tx.nodes.all().map((node) => infoOf(tx, node)) }),
  filter: filterNodeInfosByAcl,
  select(reply, args) {
    const nodes = (reply.Dump ?? []).filter(({ Meta }) => matchesMetadataFilter(args.NodeMetaFilters, Meta))
    return { ...reply, Dump: applyFilterExpression(nodes, args.Filter, nodeInfoFilterFields) }
  },
})

/** Reads a node with its services and checks. The reply is empty for an unknown node. */
export const nodeInfo = defineReadOperation({
  name: 'Internal.NodeInfo',
  args: NodeSpecificRequest,
  reply: IndexedNodeDump,
  scope: 'datacenter',
  check(args) {
    if (args.Node === '') throw endpointError('INVALID_REQUEST', { text: 'Must provide node' })
  },
  query(tx, args) {
    const node = tx.nodes.get(args.Node)
    return IndexedNodeDump.of({ Dump: node === undefined ? [] : [infoOf(tx, node)] })
  },
  filter: filterNodeInfosByAcl,
  reach: aclReadCoverageForNode,
})

function infoOf(tx: ReadTx, node: Node): NodeInfo {
  return NodeInfo.of({
    ID: node.ID,
    Node: node.Node,
    Partition: node.Partition,
    PeerName: node.PeerName,
    Address: node.Address,
    TaggedAddresses: node.TaggedAddresses,
    Meta: node.Meta,
    Services: tx.services.ofNode(node.Node),
    Checks: tx.checks.ofNode(node.Node),
  })
}
