/**
 * Reduces any number of calls to a graph that a person can read: it groups services by namespace, and draws a limited
 * number of edges.
 */
import { DEFAULT_NAMESPACE } from '../intentions/namespaces.ts'
import { sumTrafficStats } from '../parts/traffic-figures.ts'
import type { TrafficStats } from '../server/traffic.ts'
import {
  type CallFilter,
  type CallParticipant,
  compareByKey,
  matchesNamespaceAndDatacenter,
  type ServicePairTraffic,
  severityRank,
  trafficVolume,
} from './calls.ts'

/** Maximum number of edges drawn. With more edges, lines cross too often to follow. */
const MAX_EDGES = 40
/**
 * Maximum number of edges drawn when every node is a namespace. The limit is lower because most namespaces call each
 * other, so their lines cross much more often.
 */
const MAX_OVERVIEW_EDGES = 24

/** A service, or the services of one namespace in one datacenter. */
export interface GraphNode {
  readonly key: string
  readonly datacenter: string
  readonly label: string
  readonly isGroup: boolean
  /** The service that this node represents. For a namespace node, any one service in the namespace. */
  readonly end: CallParticipant
  readonly services: ReadonlySet<string>
  /**
   * All inbound calls that match the page's filters, including calls within a namespace node and calls that are not
   * drawn.
   */
  readonly received: readonly ServicePairTraffic[]
}

/** The calls from one node to another. */
export interface GraphEdge {
  readonly key: string
  readonly from: GraphNode
  readonly to: GraphNode
  readonly calls: readonly ServicePairTraffic[]
  readonly figures: TrafficStats
}

/**
 * The traffic graph to draw. Nodes and edges are sorted by key, so that the layout stays stable when the metrics
 * change.
 */
export interface TrafficGraphData {
  readonly nodes: readonly GraphNode[]
  readonly edges: readonly GraphEdge[]
  /** The number of edges that are not drawn. */
  readonly omitted: number
}

/**
 * Builds the graph of the selected calls.
 *
 * @param grouping - `services`, `namespaces`, or `auto` to group only if there are too many calls
 * @param drawn - the keys of the edges currently displayed. These edges remain in the graph unless edges with a higher
 *   severity displace them.
 */
export function buildTrafficGraph(
  calls: readonly ServicePairTraffic[],
  filter: CallFilter,
  grouping: string,
  drawn: ReadonlySet<string>,
): TrafficGraphData {
  const { nodes, edges } = merge(calls, groupingRule(calls, filter, grouping))
  const isOverview = nodes.every(({ isGroup, end }) => isGroup || end.service === '')
  const kept = edges
    .toSorted(
      (left, right) =>
        severityRank(left.figures) - severityRank(right.figures) ||
        Number(drawn.has(right.key)) - Number(drawn.has(left.key)) ||
        trafficVolume(right.figures) - trafficVolume(left.figures),
    )
    .slice(0, isOverview ? MAX_OVERVIEW_EDGES : MAX_EDGES)
  const linked = new Set(kept.flatMap(({ from, to }) => [from, to]))
  // If a namespace's services call each other, draw the namespace's node even if it has no edges. If the graph shows
  // only namespaces, also draw unconnected nodes that have no internal calls, so that the user can click through to
  // their services.
  const alone = nodes
    .filter((node) => node.isGroup && !linked.has(node))
    .filter(({ received }) => isOverview || received.some(({ from, to }) => from.groupKey === to.groupKey))
    .map((node) => ({ node, rank: severityRank(sumTrafficStats(node.received.map(({ figures }) => figures))) }))
    .sort((left, right) => left.rank - right.rank)
    .slice(0, MAX_EDGES)
  return {
    nodes: [...linked, ...alone.map(({ node }) => node)].sort(compareByKey),
    edges: kept.sort(compareByKey),
    omitted: edges.length - kept.length,
  }
}

/**
 * Decides which services are collapsed into a namespace node. Services that the user selected, directly or by
 * namespace, are never collapsed.
 */
function groupingRule(
  calls: readonly ServicePairTraffic[],
  filter: CallFilter,
  grouping: string,
): (end: CallParticipant) => boolean {
  const isAskedFor = (end: CallParticipant) =>
    end.key === filter.focus ||
    end.groupKey === filter.source ||
    end.groupKey === filter.destination ||
    (filter.namespace !== '' && matchesNamespaceAndDatacenter(end, filter))
  const namespaces = new Set(calls.flatMap(({ from, to }) => [from.namespace, to.namespace]))
  const isGrouped = grouping === 'auto' ? calls.length > MAX_EDGES && namespaces.size > 1 : grouping === 'namespaces'
  return (end) => isGrouped && end.service !== '' && !isAskedFor(end)
}

function merge(
  calls: readonly ServicePairTraffic[],
  isGrouped: (end: CallParticipant) => boolean,
): Pick<TrafficGraphData, 'nodes' | 'edges'> {
  const nodes = new Map<string, GraphNode & { services: Set<string>; received: ServicePairTraffic[] }>()
  const nodeOf = (end: CallParticipant) => {
    const isGroup = isGrouped(end)
    const key = isGroup ? `${end.groupKey} group` : `${end.key} service`
    const label = isGroup ? (end.namespace ?? DEFAULT_NAMESPACE) : end.label
    const { datacenter } = end
    const node = nodes.get(key) ?? { key, datacenter, label, isGroup, end, services: new Set(), received: [] }
    nodes.set(key, node)
    node.services.add(end.service)
    return node
  }
  const edges = new Map<string, Omit<GraphEdge, 'figures'> & { calls: ServicePairTraffic[] }>()
  for (const call of calls) {
    const [from, to] = [nodeOf(call.from), nodeOf(call.to)]
    to.received.push(call)
    if (from === to && from.isGroup) continue
    const key = `${from.key}\n${to.key}`
    const edge = edges.get(key) ?? { key, from, to, calls: [] }
    edges.set(key, edge)
    edge.calls.push(call)
  }
  return {
    nodes: [...nodes.values()],
    edges: [...edges.values()].map((edge) => ({
      ...edge,
      figures: sumTrafficStats(edge.calls.map((call) => call.figures)),
    })),
  }
}
