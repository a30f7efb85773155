/**
 * `hanse catalog nodes`: prints a table of a datacenter's nodes, or of the nodes that run a service.
 */

import { nonNullList, serviceInstancesResource } from '#client'
import { Node } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command, Flags } from '../command.ts'

const ERROR_PREFIX = 'Error listing nodes'
const SHORT_ID_CHARACTERS = 8
const NODES = { path: '/v1/catalog/nodes', kind: nonNullList(Node) } as const
type ShownNode = Pick<Node, 'ID' | 'Node' | 'Address' | 'Datacenter' | 'TaggedAddresses' | 'Meta'>

/** Converts the -node-meta flags to the `key:value` form of the query parameter. */
export function nodeMetaQuery(flags: Flags): readonly string[] {
  return flags.pairs('node-meta').map(([key, value]) => `${key}:${value}`)
}

async function fetchNodes(agent: AgentApi, flags: Flags): Promise<readonly ShownNode[]> {
  const query = { near: flags.string('near'), 'node-meta': nodeMetaQuery(flags), filter: flags.string('filter') }
  const service = flags.string('service')
  if (service === undefined) return agent.get(ERROR_PREFIX, NODES, query)
  const instances = await agent.get(ERROR_PREFIX, serviceInstancesResource(service), query)
  // List a node only once, even if it runs several instances of the service.
  const nodes = new Map(instances.map((each) => [each.Node, { ...each, Meta: each.NodeMeta }] as const))
  return [...nodes.values()]
}

function standard(nodes: readonly ShownNode[]): string {
  const rows = nodes.map((node) => [node.Node, node.ID.slice(0, SHORT_ID_CHARACTERS), node.Address, node.Datacenter])
  return formatColumns([['Node', 'ID', 'Address', 'DC'], ...rows])
}

function pairs(map: Readonly<Record<string, string>> | null): string {
  const texts = Object.entries(map ?? {}).map(([key, value]) => `${key}=${value}`)
  return texts.sort().join(', ')
}

function detailed(nodes: readonly ShownNode[]): string {
  const rows = nodes.map((node) => [
    node.Node,
    node.ID,
    node.Address,
    node.Datacenter,
    pairs(node.TaggedAddresses),
    pairs(node.Meta),
  ])
  return formatColumns([['Node', 'ID', 'Address', 'DC', 'TaggedAddresses', 'Meta'], ...rows])
}

export const command: Command = {
  name: 'catalog nodes',
  flags: {
    ...API_FLAGS,
    detailed: { kind: 'bool', help: 'Show full IDs, tagged addresses and metadata' },
    near: {
      kind: 'string',
      value: 'node',
      help: 'Sort by round-trip time from this node; _agent selects the agent’s node',
    },
    'node-meta': {
      kind: 'list',
      value: 'key=value',
      help: 'List only nodes with this metadata; repeatable',
    },
    service: { kind: 'string', value: 'name', help: 'List only nodes that run this service' },
    filter: { kind: 'string', value: 'expression', help: 'Filter expression, for example Meta.zone == "z1"' },
  },
  run(context) {
    const { flags, print, warn } = context
    return withAgentApi(context, async (agent) => {
      const nodes = await fetchNodes(agent, flags)
      // Print the notice to standard error, because scripts treat empty standard output as "no nodes".
      if (nodes.length === 0) warn('No nodes match the given query - try expanding your search.')
      else print(flags.bool('detailed') ? detailed(nodes) : standard(nodes))
      return 0
    })
  },
}
