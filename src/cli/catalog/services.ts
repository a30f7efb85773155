/**
 * `hanse catalog services`: lists the services of a datacenter or of one node, optionally with their tags.
 */
import { joinLines } from '#base'

import { CATALOG_SERVICES_RESOURCE, encodePathSegment } from '#client'
import { NodeServices, pointer } from '#codec'
import { type AgentApi, withAgentApi } from '../agent-api.ts'
import { API_FLAGS } from '../api-flags.ts'
import { formatColumns } from '../columns.ts'
import type { Command, Flags } from '../command.ts'
import { NAMESPACE_FLAG, parseNamespaceFlag, stripNamespacePrefix } from '../namespaces.ts'
import { nodeMetaQuery } from './nodes.ts'

const ERROR_PREFIX = 'Error listing services'
const TAGS_GUTTER = 6
const OneNode = pointer(NodeServices)

type TagsByName = ReadonlyMap<string, ReadonlySet<string>>

async function ofDatacenter(agent: AgentApi, flags: Flags): Promise<TagsByName> {
  const query = { 'node-meta': nodeMetaQuery(flags) }
  const services = await agent.get(ERROR_PREFIX, CATALOG_SERVICES_RESOURCE, query)
  return new Map(Object.entries(services).map(([name, tags]) => [name, new Set(tags)]))
}

async function ofNode(agent: AgentApi, node: string): Promise<TagsByName> {
  const found = await agent.get(ERROR_PREFIX, { path: `/v1/catalog/node/${encodePathSegment(node)}`, kind: OneNode })
  const services = new Map<string, Set<string>>()
  for (const { Service, Tags } of Object.values(found?.Services ?? {})) {
    services.set(Service, new Set([...(services.get(Service) ?? []), ...(Tags ?? [])]))
  }
  return services
}

export const command: Command = {
  name: 'catalog services',
  flags: {
    ...API_FLAGS,
    ...NAMESPACE_FLAG,
    tags: { kind: 'bool', help: 'Show the tags of each service' },
    node: { kind: 'string', value: 'name or ID', help: 'List only services on this node' },
    'node-meta': {
      kind: 'list',
      value: 'key=value',
      help: 'List only services on nodes with this metadata; repeatable',
    },
  },
  run(context) {
    const { flags, print, warn } = context
    const namespace = parseNamespaceFlag(flags)
    return withAgentApi(context, async (agent) => {
      const node = flags.string('node')
      const all = node === undefined ? await ofDatacenter(agent, flags) : await ofNode(agent, node)
      const services = new Map(
        [...all].flatMap(([qualified, tags]) => {
          const name = stripNamespacePrefix(namespace, qualified)
          return name === undefined ? [] : [[name, tags] as const]
        }),
      )
      const names = [...services.keys()].sort()
      if (names.length === 0) {
        warn('No services match the given query - try expanding your search.')
        return 0
      }
      const rows = names.map((name) => [name, [...(services.get(name) ?? [])].sort().join(',')])
      print(flags.bool('tags') ? formatColumns(rows, TAGS_GUTTER) : joinLines(names))
      return 0
    })
  },
}
